/* ctl/stat_csv: no text of a row can control a terminal. */
#include "base/bug.h"
#include "ctl/stat_csv.h"

#include <stdint.h>
#include <stdlib.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char *text = calloc(1, size + 1);
	json_t *rows;

	BUG_ON(!text);
	if (size > 0)
		memcpy(text, data, size);
	rows = stat_csv_read(text);
	for (size_t i = 0; i < json_array_size(rows); i++) {
		const char *name =
			json_string_value(json_object_get(json_array_get(rows, i), "pxname"));

		BUG_ON(name && strpbrk(name, "\033\r\n"));
	}
	json_decref(rows);
	free(text);
	return 0;
}
