/* control/routing/member_servers/roster: whatever is read from the file is written and read back unchanged. */
#include "base/bug.h"
#include "control/routing/member_servers/roster.h"

#include <stdlib.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Takes ownership of `text`, and returns it as it would be saved. */
static char *rewrite(char *text)
{
	struct roster r = {0};

	BUG_ON(!text);
	roster_parse(&r, text);
	free(text);
	text = roster_format(&r);
	BUG_ON(!text);
	free(r.all);
	return text;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char *once = rewrite(strndup(size > 0 ? (const char *)data : "", size));
	char *twice = rewrite(strdup(once));

	BUG_ON(strcmp(once, twice) != 0);
	free(once);
	free(twice);
	return 0;
}
