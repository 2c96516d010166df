/* Reads Traefik's files into one tree. */
#ifndef CTL_IMPORT_TRAEFIK_DOCUMENT_H
#define CTL_IMPORT_TRAEFIK_DOCUMENT_H

#include "ctl/import/traefik/node.h"

/* The key of a map with the labels of Traefik's own container, without "traefik.". */
#define DOCUMENT_OWN_LABELS "own labels"
/* More of its Compose file: maps of the other services' names, of its volumes (target -> source, if known) and of
 * its extra_hosts (name -> address), and the path in CF_DNS_API_TOKEN_FILE. */
#define DOCUMENT_SERVICES "other services"
#define DOCUMENT_VOLUMES "own volumes"
#define DOCUMENT_EXTRA_HOSTS "extra hosts"
#define DOCUMENT_TOKEN_FILE "token file"

/* Returns the merged files, or NULL after reporting an error. */
struct node *document_read(struct import *im, const struct import_file *files, size_t n);

/* Converts the flags and TRAEFIK_ variables of the Traefik service in a Compose file to a static
 * configuration, and copies its labels. Returns NULL with s->error. */
struct node *document_from_compose(
	struct import *im, struct node_source *s, const struct node *services);

#endif
