/* Lists the files that a revision needs and this node lacks. */
#ifndef CONFIG_SHARED_MISSING_FILES_H
#define CONFIG_SHARED_MISSING_FILES_H

#include "config/reader/reader.h"

/* After a failed load, puts one error with all these files first, if there are several. Only the
 * first error reaches the list of problems and the other nodes. */
void config_shared_list_missing_files(struct config_reader *r, const config_setting_t *root);

#endif
