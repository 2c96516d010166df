/* Traefik takes its static configuration from only one source: the first file that it finds, or else
 * its flags, or else its TRAEFIK_ variables. This module finds that source, and removes the others. */
#ifndef CTL_IMPORT_TRAEFIK_STATIC_SOURCE_H
#define CTL_IMPORT_TRAEFIK_STATIC_SOURCE_H

#include "ctl/import/traefik/document.h"

/* Leaves static settings in the tree of only one of the `n` documents, and reports the rest. A static
 * file that Compose mounts is appended if it is missing, so the array needs room for one more.
 * Returns false, after a report, if Traefik may use another source than the chosen one. */
bool static_source_choose(struct import *im, struct document *documents, size_t *n);

#endif
