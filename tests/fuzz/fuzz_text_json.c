/* ctl/text_json: any response converts without a crash, and a listing always gives an array. */
#include "base/bug.h"
#include "ctl/text_json.h"

#include <stdint.h>
#include <stdlib.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const char *const listings[] = {"diagnose a", "show backend", "show activity",
		"show tickets", "show servers state", "show sess", "show errors"};
	char *response = calloc(1, size + 1);

	BUG_ON(!response);
	if (size > 0)
		memcpy(response, data, size);
	for (size_t i = 0; i < sizeof(listings) / sizeof(listings[0]); i++) {
		json_t *json = text_json(listings[i], response);

		BUG_ON(!json_is_array(json));
		json_decref(json);
	}
	json_decref(text_json("get weight a/b", response));
	free(response);
	return 0;
}
