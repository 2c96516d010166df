/* Finds the files of Traefik's container on this machine. A volume is an entry of DOCUMENT_VOLUMES. */
#ifndef CTL_IMPORT_TRAEFIK_VOLUMES_H
#define CTL_IMPORT_TRAEFIK_VOLUMES_H

#include "ctl/import/traefik/node.h"

/* Returns a path as seen from the absolute `folder`, without repeated slashes and "./". */
const char *volume_absolute(struct import *im, const char *folder, const char *path);

/* Returns the innermost volume that holds an absolute path of the container, or NULL. */
const struct node *volume_of(const struct node *root, const char *path);

bool volume_is_bind_mount(const struct node *volume);

/* Returns the absolute path on this machine of a file in a bind mount. Symbolic links stay, because
 * certbot renews a certificate by changing one. */
const char *volume_host_path(struct import *im, const struct node *volume, const char *path);

#endif
