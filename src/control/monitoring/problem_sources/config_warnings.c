/* Lists the warnings of `aegislb -c` that apply to the running configuration, and that no other problem reports.
 * Most were stored when it was loaded. Those that can end without a reload are tested again here. */
#include "control/monitoring/problem_sources/sources.h"

#include "base/redact.h"
#include "config/advice/advice.h"
#include "config/middleware/settings.h"
#include "config/reader/errors.h"
#include "config/users.h"
#include "control/backends/servers/servers.h"
#include "control/security/certs/certificates.h"
#include "net/local_addr.h"
#include "tls/certs.h"

#include <stdio.h>

/* Each test lists the machine's interfaces, which is slow beside many containers. */
enum { SOURCE_TESTS_MAX = 32 };

PROBLEM_KIND(config_warning, PROBLEM_NOTICE,
	"The running configuration has a setting that is valid, but probably does not do what you "
	"intended.",
	"Change the line that the text names, and reload. `aegislb -c` prints all warnings.",
	.no_alert = true);
PROBLEM_KIND(error_page_unreadable, PROBLEM_WARNING,
	"A file of `error_pages` could not be read, so visitors get the original errors.",
	"Create the file, or correct its path, and reload.");

struct listing {
	const struct config *config;
	struct problems *list;
	size_t n; /* including those beyond CONFIG_LISTED_MAX */
};

/* More people can read the status page than the log, so a quoted value is masked if it is a known secret. */
static void add(struct listing *l, const char *subject, const char *text)
{
	char masked[PROBLEM_TEXT_SIZE];

	if (++l->n > CONFIG_LISTED_MAX)
		return;
	snprintf(masked, sizeof(masked), "%s", text);
	redact_known(&l->config->secrets, masked);
	problems_add(l->list, &problem_config_warning, subject, "%s", masked);
}

/* Returns a bit for each enum cert_kind among the certificate files. */
static unsigned key_types(const struct certs *certs)
{
	unsigned types = 0;

	for (size_t i = 0; certs && i < certs_count(certs); i++)
		if (certs_at(certs, i)->origin == CERT_FILE)
			types |= 1u << certs_at(certs, i)->kind;
	return types;
}

static bool have_key_types_changed(const struct subsystems *deps)
{
	const struct config *c = deps->process->config;

	for (size_t i = 0; i < c->n_listeners; i++)
		if (c->listeners[i].tls &&
			key_types(c->listeners[i].tls->certs) !=
				key_types(certificates_of(deps->certificates, i)))
			return true;
	return false;
}

static void add_stored(struct listing *l, const struct subsystems *deps)
{
	const struct config_listed_warnings *all = l->config->warnings;

	for (size_t i = 0; i < all->n && i < CONFIG_LISTED_MAX; i++) {
		const struct config_listed_warning *w = &all->first[i];

		if (w->severity != CONFIG_WARNING_OF_KEY_TYPE || !have_key_types_changed(deps))
			add(l, w->place, w->text);
	}
}

/* A file that does not load is the problem users_unloadable. */
static void add_user_files(struct listing *l, const struct snapshot_auth *files)
{
	for (size_t i = 0; files && i < files->n; i++)
		if (users_warning(files->all[i]) && !users_problem(files->all[i]))
			add(l, users_path(files->all[i]), users_warning(files->all[i]));
}

static void add_missing_sources(struct listing *l)
{
	char ip[ADDR_TEXT_MAX], text[ADDR_TEXT_MAX + 128];
	size_t n_tests = 0;

	for (size_t i = 0; i < l->config->n_backends; i++) {
		const struct config_backend *b = &l->config->backends[i];

		for (size_t k = 0; k < b->source.n && n_tests++ < SOURCE_TESTS_MAX; k++) {
			const struct addr *source = &b->source.all[k];

			if (config_is_shared_ip(l->config, source) || addr_is_local(source))
				continue;
			snprintf(text, sizeof(text),
				"the source address %s is skipped, because no local interface has "
				"it: correct `source`, or add the address",
				addr_format_ip(source, ip));
			add(l, b->name, text);
		}
	}
}

/* Many sites can share a file, so only the first is named. */
static void report_error_pages(const struct config *c, struct problems *list)
{
	for (const struct config_middleware *m = c->middleware; m; m = m->next)
		for (size_t i = 0; i < m->n_error_pages; i++)
			if (m->error_pages[i].unreadable)
				return problems_add(list, &problem_error_page_unreadable, NULL,
					"the error page %s is not used (%s): create it, or correct "
					"error_pages, and reload",
					m->error_pages[i].file, m->error_pages[i].unreadable);
}

static size_t beyond_limit(size_t n)
{
	return n > CONFIG_LISTED_MAX ? n - CONFIG_LISTED_MAX : 0;
}

void problems_of_config_warnings(const struct subsystems *deps, struct problems *list)
{
	struct listing l = {.config = deps->process->config, .list = list};
	size_t n_more;

	report_error_pages(l.config, list);
	if (list->for_alerts)
		return;
	add_stored(&l, deps);
	add_user_files(&l, servers_snapshot(deps->servers)->auth);
	add_missing_sources(&l);
	n_more = beyond_limit(l.n) + beyond_limit(l.config->warnings->n);
	if (n_more > 0)
		problems_add(list, &problem_config_warning, l.config->file,
			"%zu more warning%s: `aegislb -c` prints all of them", n_more,
			n_more == 1 ? "" : "s");
}
