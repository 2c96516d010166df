#include "ctl/import/ports.h"

#include "url/url.h"

#include <stdlib.h>
#include <string.h>

struct ports {
	bool is_taken[UINT16_MAX + 1];
};

void ports_reserve(struct ports *p, const char *address)
{
	const char *colon = strrchr(address, ':');
	unsigned long first, last;
	char *end;

	if (!colon)
		return;
	first = strtoul(colon + 1, &end, 10);
	last = *end == '-' ? strtoul(end + 1, NULL, 10) : first;
	for (unsigned long port = first; port <= last && port <= UINT16_MAX; port++)
		p->is_taken[port] = true;
}

/* Tests whether an address or a URL names loopback. */
static bool is_local(const char *text)
{
	const char *host = url_split(text).after_scheme;

	return strncmp(host, "127.", strlen("127.")) == 0 ||
	       strncmp(host, "localhost:", strlen("localhost:")) == 0;
}

static void collect(struct ports *p, const struct conf *c, bool is_bind)
{
	is_bind |= c->key && strcmp(c->key, "bind") == 0;
	if (c->text && (is_bind || is_local(c->text)))
		ports_reserve(p, c->text);
	for (const struct conf *child = c->first; child; child = child->next)
		collect(p, child, is_bind);
}

struct ports *ports_of(const struct conf *root)
{
	struct ports *p = arena_array(root->arena, 1, sizeof(*p));

	collect(p, root, false);
	return p;
}

bool ports_has(const struct ports *p, unsigned port)
{
	return port <= UINT16_MAX && p->is_taken[port];
}

unsigned ports_take(struct ports *p, unsigned wanted)
{
	for (unsigned port = wanted; port <= UINT16_MAX; port++)
		if (!p->is_taken[port]) {
			p->is_taken[port] = true;
			return port;
		}
	return wanted;
}

void ports_bind_status(struct conf *root, unsigned wanted)
{
	struct conf *http = conf_find(conf_find(root, "status"), "http");

	if (http && !conf_find(http, "bind"))
		conf_append(http, "bind",
			arena_printf(
				root->arena, "127.0.0.1:%u", ports_take(ports_of(root), wanted)));
}
