/* Chooses the page for test requests from the workers' reports. That is "/" of a host with bad requests.
 * If "/" works, it can be a page that has worked and now fails for many of the host's visitors. */
#include "outlier/internal.h"

#include <string.h>

enum {
	FAILURES_MIN = 5,
	LONE_FAILURES_MIN = 15, /* of one client, who may be retrying a job that has side effects */
	REQUESTS_PER_FAILURE = 10,
	REQUESTS_PER_WIDE_FAILURE = 100,
	REQUESTS_MAX = 400, /* older requests count less */
	CLEARED_MS = 30000,
};

/* --- reports --- */

/* Scanners ask for an IP address, and get a default page that outlives the application. */
static bool is_address(const char *host)
{
	return host[0] == '[' || host[strspn(host, "0123456789.:")] == '\0';
}

/* Hosts with bad requests replace only each other, so that a scanner's invented names cannot displace a
 * host that works. */
static void remember_host(struct outlier_group *g, const struct outlier_server *s,
	const struct outlier_page *root, enum outlier_sighting_kind kind, struct mono now)
{
	size_t first = kind == OUTLIER_SAW_SUCCESS ? 0 : OUTLIER_HOSTS / 2;
	struct outlier_host *at = NULL;

	for (size_t i = first; i < first + OUTLIER_HOSTS / 2; i++)
		if (!(s && outlier_host_awaits_verdict(g, s, i)) &&
			(!at || g->hosts[i].seen_at.us < at->seen_at.us))
			at = &g->hosts[i];
	for (struct outlier_host *h = g->hosts; h < g->hosts + OUTLIER_HOSTS; h++)
		at = h->page.host_id == root->host_id ? h : at;
	if (!at || (kind == OUTLIER_SAW_SUCCESS && is_address(root->host)))
		return;
	if (at->page.host_id != root->host_id)
		at->bad_at = (struct mono){0};
	at->page = *root;
	at->seen_at = now;
	at->bad_at = kind == OUTLIER_SAW_SUCCESS ? at->bad_at : now;
}

/* Behind a cached "/", all pages of a site may fail, and each have only a small share. */
static bool is_widespread(const struct outlier_suspect *p)
{
	return 2 * (p->failures + p->other_failures) >= p->requests;
}

static bool has_share(const struct outlier_suspect *p)
{
	uint64_t weight = is_widespread(p) ? REQUESTS_PER_WIDE_FAILURE : REQUESTS_PER_FAILURE;

	return p->last_at.us != 0 && weight * p->failures >= p->requests;
}

/* Reports are a sample, so a page that fails often soon gets the place of one that rarely does. */
static void note_failed_page(
	struct outlier_server *s, const struct outlier_sighting *sighting, struct mono now)
{
	uint32_t id = id_of(&sighting->page);
	struct outlier_suspect *p = &s->suspect;

	if (is_cleared(s, &sighting->page, now))
		return;
	if (p->last_at.us != 0 && id == id_of(&p->page)) {
		p->failures += sighting->weight;
		p->last_at = now;
		p->has_two_clients |= sighting->client != p->client;
	} else if (!has_share(p)) {
		*p = (struct outlier_suspect){
			sighting->page, .last_at = now, .failures = 1, .client = sighting->client};
	} else if (sighting->page.host_id == p->page.host_id) {
		p->other_failures += sighting->weight;
	}
}

void outlier_saw(struct outlier_group *g, struct outlier_server *s,
	const struct outlier_sighting *sighting, struct mono now)
{
	struct outlier_page root = sighting->page;

	root.path[0] = '\0';
	if (sighting->kind != OUTLIER_SAW_LATE)
		remember_host(g, s, &root, sighting->kind, now);
	if (!s || sighting->kind == OUTLIER_SAW_SUCCESS)
		return;
	if (sighting->kind == OUTLIER_SAW_FAILURE)
		s->failed_at = now;
	if (sighting->kind == OUTLIER_SAW_GIVING_UP)
		outlier_note_giving_up(s, sighting, now);
	if (!is_root(&sighting->page))
		note_failed_page(s, sighting, now);
	/* A request that is merely late says less about the host than one that was lost. */
	if (sighting->kind != OUTLIER_SAW_LATE ||
		(s->stall.wait.since.us == 0 && s->failed_at.us <= s->test.started.us))
		s->root = root;
}

/* --- the suspect --- */

void outlier_pages_step(const struct outlier_group *g, struct outlier_server *s)
{
	struct outlier_suspect *p = &s->suspect;

	if (!is_within(g, p->last_at, FORGET_MS)) {
		p->last_at = (struct mono){0};
		return;
	}
	/* The first step may have requests from long before the failure. */
	p->requests +=
		p->requests == 0 ? 1 : s->added[OUTLIER_BY_HOST + p->page.host_id % OUTLIER_HOSTS];
	if (p->requests > REQUESTS_MAX && p->failures > 2 * LONE_FAILURES_MIN) {
		p->requests /= 2;
		p->failures /= 2;
		p->other_failures /= 2;
	}
}

static bool is_suspected(const struct outlier_server *s)
{
	const struct outlier_suspect *p = &s->suspect;

	if (!has_share(p))
		return false;
	if (!p->has_two_clients)
		return p->failures >= LONE_FAILURES_MIN;
	return p->failures >= FAILURES_MIN ||
	       (is_widespread(p) && p->failures + p->other_failures >= LONE_FAILURES_MIN);
}

/* Other clients need no such test, because their requests show how the siblings do. */
const struct outlier_page *outlier_choose_page(
	const struct outlier_group *g, const struct outlier_server *s)
{
	return has_bound_clients(g) && is_suspected(s) && s->test.result == OUTLIER_TEST_PASSED &&
			       s->test.page == id_of(&s->root) && !is_stalled(s) &&
			       is_within(g, s->test.started, 2 * RETEST_MS)
		       ? &s->suspect.page
		       : &s->root;
}

bool outlier_page_matters(const struct outlier_group *g, const struct outlier_server *s)
{
	return is_root(&g->page) || (is_suspected(s) && id_of(&s->suspect.page) == id_of(&g->page));
}

void outlier_clear_page(const struct outlier_group *g, struct outlier_server *s, struct mono now)
{
	s->cleared_page = id_of(&g->page);
	s->cleared_until = mono_add_ms(now, is_root(&g->page) ? RETEST_MS : CLEARED_MS);
	if (id_of(&s->suspect.page) == s->cleared_page)
		s->suspect.last_at = (struct mono){0};
}

/* --- the sibling's status --- */

/* Tests whether "/", which has never worked, may be all that fails. */
static bool serves_other_pages(const struct outlier_server *s)
{
	return s->tests_failed > 0 && has_served_in_series(s) && s->suspect.last_at.us == 0;
}

/* A copy that is not deployed responds too: with 403, 404, a welcome page or a redirect to its installer. */
bool outlier_status_fits(
	const struct outlier_group *g, const struct outlier_server *s, unsigned status)
{
	unsigned history = g->page.history, kinds = history & OUTLIER_KINDS;

	if (!is_root(&g->page))
		return status / 100 == 2;
	/* Visitors may log in with a header that tests lack. If nothing works, they have nothing to lose. */
	if (status / 100 == 4 && outlier_kind_of(status) != OUTLIER_GAVE_NOTHING &&
		(has_lasted(g, s->failing_since, MAINTENANCE_MS) ||
			has_lasted(g, s->silence.since, MAINTENANCE_MS)))
		return true;
	if (status == 0 || (kinds == 0 && !(history & OUTLIER_HAS_WORKED)))
		return status < 400 || !serves_other_pages(s);
	/* If only visitors with cookies have asked, a test request may be asked to log in. */
	if (history & OUTLIER_HAS_WORKED)
		kinds = OUTLIER_GAVE_PAGE |
			(kinds ? kinds : OUTLIER_GAVE_REDIRECT | OUTLIER_GAVE_REFUSAL);
	return kinds & outlier_kind_of(status);
}
