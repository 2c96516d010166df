/* Reads the CSV of `show stat`, which costs both sides far less than its JSON form. */
#ifndef CTL_STAT_CSV_H
#define CTL_STAT_CSV_H

#include <jansson.h>

/* Returns a new array with an object for each row. It has the columns that the status summary uses,
 * except for blank cells. Overwrites `text`. Returns NULL if the text is malformed or ends within a row. */
json_t *stat_csv_read(char *text);

#endif
