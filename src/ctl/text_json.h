/* Converts the responses of the reading commands that have no JSON form on the status socket. */
#ifndef CTL_TEXT_JSON_H
#define CTL_TEXT_JSON_H

#include <jansson.h>
#include <stdbool.h>

/* Returns whether text_json() can convert the response to `command`. */
bool text_json_converts(const char *command);

/* Returns a new reference to the JSON form of `response`, or NULL if memory runs out or the
 * response has an unexpected form. */
json_t *text_json(const char *command, const char *response);

#endif
