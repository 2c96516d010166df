/* A node whose only server is ejected, and the nodes that take turns as its partner. */
#include "outlier/outlier.h"

#include <criterion/criterion.h>

enum { STEP_MS = 100 };

static struct outlier_server server, *servers[] = {&server};
static struct outlier_group group;
static struct mono now = {UINT64_C(1000000000)};
static bool has_server[2];
static size_t n_siblings, partner;
static struct outlier_query query;

static void test(struct outlier_group *g, struct outlier_server *s)
{
	outlier_tested(g, s, (struct outlier_test){.result = OUTLIER_TEST_FAILED}, g->now);
}

static void changed(struct outlier_group *g, struct outlier_server *s, const char *event)
{
	(void)g;
	(void)s;
	(void)event;
}

static void ask(struct outlier_group *g, struct outlier_query *q)
{
	(void)g;
	query = *q;
}

static void deliver_reply(void)
{
	static const struct outlier_hooks none;
	struct outlier_server healthy = {0}, *members[] = {&healthy};
	struct outlier_group other = {.hooks = &none, .servers = members, .n = has_server[partner]};
	struct outlier_reply reply;

	outlier_step(&other, now);
	reply = outlier_respond(&other, 1, &query);
	outlier_replied(&group, &reply, now);
}

/* Returns whether the ejection lasts that long. The node learns of its siblings only from replies. */
static bool stays_ejected(unsigned ms)
{
	for (; ms > 0 && server.status.state == OUTLIER_EJECTED; ms -= STEP_MS) {
		now = mono_add_ms(now, STEP_MS);
		if (outlier_needs_other_partner(&group)) {
			partner = (partner + 1) % n_siblings;
			outlier_forget_partner(&group);
		}
		outlier_step(&group, now);
		if (query.stamp == now.us)
			deliver_reply();
	}
	return server.status.state == OUTLIER_EJECTED;
}

static void eject(size_t siblings)
{
	static const struct outlier_hooks hooks = {.test = test, .changed = changed, .ask = ask};

	group = (struct outlier_group){.hooks = &hooks,
		.servers = servers,
		.n = 1,
		.may_test = true,
		.may_eject = true,
		.has_partner = true,
		.spreads = true};
	n_siblings = siblings;
	has_server[0] = has_server[1] = true;
	server.status.cause = OUTLIER_ERRORS;
	outlier_resume(&group, &server, true, now);
	cr_assert(stays_ejected(4000));
	cr_assert_eq(partner, 0, "a healthy partner is kept");
}

Test(partner, another_node_replaces_one_that_has_lost_its_server)
{
	eject(2);
	has_server[0] = false;
	cr_assert(stays_ejected(5000));
	cr_assert_eq(partner, 1);
}

Test(partner, the_ejection_ends_when_the_only_sibling_has_lost_its_server)
{
	eject(1);
	has_server[0] = false;
	cr_assert_not(stays_ejected(500));
}

Test(partner, the_ejection_ends_when_all_siblings_have_lost_their_servers)
{
	eject(2);
	has_server[0] = has_server[1] = false;
	cr_assert_not(stays_ejected(500));
}
