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

/* Its presence means that Compose gives Traefik Cloudflare's Global API Key, and no token. */
#define DOCUMENT_GLOBAL_KEY "global key"
/* Its presence means that Traefik may use another static configuration than the imported one. */
#define DOCUMENT_UNCERTAIN "uncertain source"

struct document {
	struct import_file file;
	struct node *root;	    /* empty after an error */
	const struct node *service; /* Traefik's, in a Compose file; otherwise NULL */
};

/* Parses one file, and reports its errors. */
struct document document_parse(struct import *im, const struct import_file *file);

/* Returns the merged files, or NULL after reporting an error. */
struct node *document_read(struct import *im, const struct import_file *files, size_t n);

/* Finds the Traefik service in a Compose file, and returns a tree with its labels, ports and
 * surroundings. Returns NULL with s->error. */
struct node *document_from_compose(struct import *im, struct node_source *s,
	const struct node *services, const struct node **ret_service);

/* Converts the flags or the TRAEFIK_ variables of that service to a static configuration. `key` is
 * "command" or "environment". */
struct node *compose_settings(struct import *im, const struct node *service, const char *key);

enum { COMPOSE_FOLDERS = 4 };

/* Lists the container's folders in which Traefik looks for its static file, in Traefik's order. The
 * last one is the working directory. */
void compose_config_folders(
	struct import *im, const struct node *service, const char *ret[COMPOSE_FOLDERS]);

#endif
