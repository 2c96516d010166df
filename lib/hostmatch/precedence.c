#include "hostmatch/precedence.h"

#include <string.h>

bool precedence_host_covers(const char *a, const char *b)
{
	size_t n = strlen(a), m = strlen(b);

	return n == 0 || strcmp(a, b) == 0 ||
	       (a[0] == '*' && m >= n && strcmp(a + 1, b + m - n + 1) == 0);
}

int precedence_compare(struct precedence a, struct precedence b)
{
	size_t n = strlen(a.path), m = strlen(b.path);

	if (n != m)
		return n > m ? -1 : 1;
	return a.reach != b.reach ? (int)a.reach - (int)b.reach : b.has_match - a.has_match;
}
