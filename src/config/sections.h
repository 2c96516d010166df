/* Lists the sections of a configuration with a digest of each, so that two nodes can name the
 * sections in which they differ. A section is a host with its routes, a listener, a backend, a named
 * middleware, or a key of `cluster`. The list covers the same settings as config_digest(), but does
 * not depend on the order of the sections. doc/internals/protocol.md has the format. */
#ifndef CONFIG_SECTIONS_H
#define CONFIG_SECTIONS_H

#include "base/span.h"
#include "config/reader/reader.h"

/* Starts the name of a host's section. Nodes exchange these names, so it is the same in every release. */
#define CONFIG_SECTION_HOST "host "

/* Returns the list in r->arena. The configuration must have no errors. */
struct span config_sections(struct config_reader *r, const config_setting_t *root);

/* Returns the digest of a whole list, which is never 0. Returns 0 for a list that is malformed or
 * has an unknown version. */
uint64_t config_sections_digest(struct span list);

/* `is_in` says which of the two lists have the section. `name` is printable ASCII. */
typedef void config_section_cb(void *arg, struct span name, const bool is_in[2]);

/* Calls `differs` for each section that is not the same in both lists, in the order of the names.
 * Both lists must have a digest. */
void config_sections_compare(struct span a, struct span b, config_section_cb *differs, void *arg);

#endif
