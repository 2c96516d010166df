/* lib/url/url: the parts of any text add up to it. A resolved URL fits a request line, resolves to itself, and is
 * shown without its query. */
#include "config-build.h"

#include "base/bug.h"
#include "url/url.h"

#include <stdio.h>
#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_parts(const char *text)
{
	struct url_parts u = url_split(text);
	size_t start = u.scheme.n > 0 ? u.scheme.n + strlen("://") : 0;

	BUG_ON(u.after_scheme != text + start || u.rest != u.after_scheme + u.authority.n);
	BUG_ON(strcspn(u.after_scheme, "/?#") != u.authority.n || memchr(u.host.p, '@', u.host.n));
	BUG_ON(u.host.p < u.authority.p || span_end(u.host) > span_end(u.authority));
	BUG_ON(u.port > 0 && *span_end(u.host) != ':');
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const struct url base = {true, 443, "a.test", "/b/c?d"};
	char origin[URL_ORIGIN_SIZE], text[URL_ORIGIN_SIZE + URL_TARGET_SIZE];
	char *terminated = strndup(size > 0 ? (const char *)data : "", size);
	struct url url, again;

	if (terminated)
		check_parts(terminated);
	free(terminated);
	if (!url_resolve(&base, span_of(data, size), &url))
		return 0;
	BUG_ON(url.target[0] != '/' || url.port == 0);
	snprintf(text, sizeof(text), "%s%s", url_origin(&url, origin), url.target);
	for (const char *c = text; *c; c++)
		BUG_ON(*c <= ' ' || *c > '~');
	BUG_ON(url_resolve(NULL, span_str(text), &again) && !url_eq(&url, &again));
	BUG_ON(strpbrk(url_redacted(&url, text, sizeof(text)), "?#@;"));
	return 0;
}
