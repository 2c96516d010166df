/* Parses the JSON of Docker's API. Labels can contain escapes that jansson rejects (NUL, unpaired
 * surrogates); both functions replace them with U+FFFD in the caller's buffer. Any thread. */
#ifndef KEEPER_DOCKER_JSON_H
#define KEEPER_DOCKER_JSON_H

#include <jansson.h>

/* Parses one document, such as an event. Returns a new reference, or NULL if it is invalid. */
json_t *docker_json_parse(char *text, size_t n);

/* Parses a container list. To bound memory, it parses one container at a time and drops the labels
 * and mounts that discovery does not use. The containers of Compose hooks are left out. Returns a new
 * array, or NULL if the list is invalid or exceeds the limits in doc/limits.md. */
json_t *docker_json_list(char *text, size_t n);

#endif
