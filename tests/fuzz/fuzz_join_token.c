/* ctl/cluster/token: an accepted token survives encoding, and its addresses and name cannot break out of
 * their quotes in a configuration file. The input is tried as a token, and as fields separated by NULs, which
 * get past the checksum. */
#include "base/bug.h"
#include "ctl/cluster/token.h"

#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check(const char *text)
{
	static char encoded[TOKEN_TEXT_SIZE];
	static struct token t, again;

	if (token_decode_pasted(text, &t))
		return;
	BUG_ON(strpbrk(t.fields[TOKEN_PEERS], "\"\\\n$") ||
		strpbrk(t.fields[TOKEN_VIPS], "\"\\\n$") ||
		strpbrk(t.fields[TOKEN_SHARED], "\"\\\n$") ||
		strpbrk(t.fields[TOKEN_PROFILE], "\"\\\n$"));
	BUG_ON(strpbrk(t.fields[TOKEN_PRIVATE_HOSTS], "\033\r\n"));
	BUG_ON(strpbrk(t.fields[TOKEN_HOSTS], "\033\r\n") || t.fields[TOKEN_PUBLIC][0] ||
		t.fields[TOKEN_ADVERTISE][0]);
	BUG_ON(token_decode(token_encode(&t, encoded), &again));
	for (int i = 0; i < TOKEN_FIELDS; i++)
		BUG_ON(strcmp(t.fields[i], again.fields[i]) != 0);
	encoded[strlen(encoded) - 1] = '\0';
	BUG_ON(!token_decode(encoded, &again));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static char encoded[TOKEN_TEXT_SIZE];
	static struct token t;
	char *text = calloc(1, size + TOKEN_FIELDS), *p = text;

	BUG_ON(!text || sodium_init() < 0);
	if (size > 0)
		memcpy(text, data, size);
	check(text);
	for (int i = 0; i < TOKEN_FIELDS; i++, p += strlen(p) + 1)
		snprintf(t.fields[i], TOKEN_FIELD_SIZE, "%s", p);
	check(token_encode(&t, encoded));
	free(text);
	return 0;
}
