/* ctl/users/text: the daemon finds an added user, and no longer finds a removed one. */
#include "base/bug.h"
#include "config/users.h"
#include "ctl/users/text.h"

#define HASH "$5$salt$Gcm6FsVtF/Qa77ZKD.iwsJlCVPY0XSMgLJL0Hnww/c1"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check(struct arena *a, struct span old, const char *hash)
{
	struct users_change change = {.name = "bob", .hash = hash};
	char why[USERS_WHY_MAX];
	struct users_line line;
	struct users *users;
	struct span text;
	size_t n = 0;

	if (users_text_change(a, old, &change, &text))
		return;
	users = users_parse_file(text, why);
	BUG_ON(users && (users_hash(users, span_str("bob")) != NULL) != (hash != NULL));
	users_drop(users);
	while (users_text_next(a, &text, &line))
		n += text_eq(line.name, "bob");
	BUG_ON(n != (hash != NULL));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct arena *a = arena_new();

	check(a, size > 0 ? span_of(data, size) : span_str(""), HASH);
	check(a, size > 0 ? span_of(data, size) : span_str(""), NULL);
	arena_free(a);
	return 0;
}
