/* Tells an option that Traefik has from a misspelt one, for messages. It knows the static and dynamic
 * configuration of Traefik 2.11 and 3.7. No I/O; any thread. */
#ifndef TRAEFIK_SPELLING_H
#define TRAEFIK_SPELLING_H

/* Returns the message for a key that no translation has read, such as "http.routers.a.parentRefs". */
const char *traefik_why_unread(const char *key);

#endif
