/* Lists the ways around an access rule that were found when the configuration was loaded. */
#include "control/monitoring/problem_sources/sources.h"

#include "control/core/json.h"
#include "explain/access/audit.h"

enum { LISTED_MAX = 10 };

PROBLEM_KIND(open_door, PROBLEM_NOTICE,
	"A request can [get around an access rule](security.md#unprotected-routes). The text has "
	"an example.",
	"Follow the fix in the text, or mark the route with `public = true`.");

PROBLEM_KIND(guard_overridden, PROBLEM_WARNING,
	"A site or route replaces a container's router, and "
	"[ignores an access rule in its labels](docker.md#routes-in-the-file).",
	"Copy the label's settings to the site and reload, remove the label, or mark the site with "
	"`public = true`.");

/* Lists each host once, because the subject identifies the alert. */
static void list_overrides(const struct config *c, struct problems *list)
{
	json_t *seen = json_object();

	for (const struct audit_finding *d = c->findings; d; d = d->next) {
		if (d->kind != FINDING_OVERRIDE || json_object_get(seen, d->host))
			continue;
		json_object_set_new(seen, d->host, json_null());
		problems_add(list, &problem_guard_overridden, d->host,
			"unprotected route at %s: %s", d->place, d->text);
	}
	json_decref(seen);
}

void problems_of_unprotected_routes(const struct config *c, struct problems *list)
{
	size_t n = 0;

	list_overrides(c, list);
	for (const struct audit_finding *d = c->findings; d; d = d->next) {
		struct problem p = problem_open_door;

		p.affects = d->host;
		if (d->kind == FINDING_UNPROTECTED && ++n <= LISTED_MAX)
			problems_add(list, &p, d->place, "unprotected route: %s", d->text);
	}
	if (n > LISTED_MAX)
		problems_add(list, &problem_open_door, c->file,
			"%zu more unprotected routes: `aegislb -c` lists them", n - LISTED_MAX);
}
