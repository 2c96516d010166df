#include "data/http/sticky_cookies.h"

#include "http/cookie.h"

static size_t list_named(const struct http_head *head, struct span bytes, const char *wanted,
	struct span ret[STICKY_COOKIES_MAX])
{
	size_t n = 0;

	for (unsigned i = 0; i < head->n_fields; i++) {
		struct span list = http_part(bytes, head->fields[i].value), name, value;

		while (head->fields[i].id == HTTP_COOKIE && n < STICKY_COOKIES_MAX &&
			http_next_cookie(&list, &name, &value))
			if (value.n == STICKY_TEXT_LEN &&
				(!wanted || span_eq(name, span_str(wanted))))
				ret[n++] = value;
	}
	return n;
}

size_t sticky_cookies_list(const struct http_head *head, struct span bytes,
	const struct config_backend *b, struct span ret[STICKY_COOKIES_MAX])
{
	size_t n = list_named(head, bytes, b ? b->sticky.cookie : NULL, ret);

	/* A browser keeps the cookie with a former name beside the one that replaces it. */
	for (size_t i = 0; n == 0 && b && i < b->n_aliases && b->aliases[i].cookie; i++)
		n = list_named(head, bytes, b->aliases[i].cookie, ret);
	return n;
}

bool sticky_cookies_open(const struct sticky *secrets, const struct config_backend *b,
	struct span value, struct sticky_contents *ret)
{
	for (size_t i = 0; secrets && i <= b->n_aliases; i++)
		if (sticky_open(secrets, span_str(i == 0 ? b->name : b->aliases[i - 1].name), value,
			    ret))
			return true;
	return false;
}
