/* Keeps imported routes from inheriting access rules, because neither HAProxy nor Traefik has inheritance
 * (doc/internals/importers.md#public-routes). This predicts config/access/inheritance.h. */
#ifndef CTL_IMPORT_PUBLIC_ROUTES_H
#define CTL_IMPORT_PUBLIC_ROUTES_H

#include "ctl/import/import.h"

/* Sets `public` on each HTTP route of im->conf that would inherit a rule, and reports it. Of two routes that match
 * a request, the earlier one in its listener's list must be the one that gets it. */
void public_routes_mark(struct import *im);

#endif
