/* Lists the ways around a guard that were found when the configuration was loaded. */
#include "control/monitoring/problem_sources/sources.h"

#include "explain/doors/doors.h"

enum { LISTED_MAX = 10 };

PROBLEM_KIND(open_door, PROBLEM_NOTICE,
	"A request can [get around a guard](security.md#open-doors). The text has an example.",
	"Follow the fix in the text, or mark the route with `public = true`.");

void problems_of_open_doors(const struct config *c, struct problems *list)
{
	size_t n = 0;

	for (const struct open_door *d = c->open_doors; d; d = d->next) {
		struct problem p = problem_open_door;

		p.affects = d->host;
		if (++n <= LISTED_MAX)
			problems_add(list, &p, d->place, "open door: %s", d->text);
	}
	if (n > LISTED_MAX)
		problems_add(list, &problem_open_door, c->file,
			"%zu more open doors: `aegislb -c` lists them", n - LISTED_MAX);
}
