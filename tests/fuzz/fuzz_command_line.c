/* Splitting a command line yields NUL-terminated words inside the input, and never lengthens it. */
#include "base/bug.h"
#include "control/core/command_line.h"

#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void last_check_text(const char *text, size_t n, const char *const *args, unsigned count)
{
	BUG_ON(count > COMMAND_ARGS_MAX + 1);
	count -= count > COMMAND_ARGS_MAX;
	for (unsigned i = 0; i <= COMMAND_ARGS_MAX; i++) {
		BUG_ON(i >= count && args[i][0] != '\0');
		BUG_ON(i < count && (args[i] < text || args[i] + strlen(args[i]) > text + n));
		BUG_ON(i > 0 && i < count && args[i] <= args[i - 1]);
	}
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const char *args[COMMAND_ARGS_MAX + 1];

	for (size_t at = 0; at < size;) {
		size_t n = command_line_first(span_of(data + at, size - at));
		/* exactly the documented size, so that ASan sees an overrun */
		char *text = malloc(n + 1);

		BUG_ON(n > size - at || !text);
		memcpy(text, data + at, n);
		last_check_text(text, n, args, command_line_split(text, n, args));
		free(text);
		at += n + 1;
	}
	return 0;
}
