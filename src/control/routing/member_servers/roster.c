#include "control/routing/member_servers/roster.h"

#include "config/value.h"
#include "paths/guarded.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

enum { FILE_MAX = 1 << 22, STEP = 64 };

static const char head[] = "aegislb members 1\n";
static const char *const kinds[ROSTER_KINDS] = {"node", "balancer", "vip", "listener", "signer",
	"address", "receiver", "port", "absent", "public"};

void roster_add(struct roster *r, enum roster_kind kind, const char *node, const char *listener,
	const struct addr *addr)
{
	struct roster_entry *e;

	if (!config_name(node) || !config_name(listener) || addr->family == AF_UNSPEC)
		return;
	if (r->n % STEP == 0) {
		e = reallocarray(r->all, r->n + STEP, sizeof(*e));
		r->failed = r->failed || !e;
		if (!e)
			return;
		r->all = e;
	}
	e = &r->all[r->n++];
	*e = (struct roster_entry){.kind = kind, .addr = *addr};
	e->addr.port += e->addr.port == 0;
	snprintf(e->node, sizeof(e->node), "%s", node);
	snprintf(e->listener, sizeof(e->listener), "%s", listener);
}

bool roster_has(const struct roster *r, enum roster_kind kind, const char *node)
{
	for (size_t i = 0; i < r->n; i++)
		if (r->all[i].kind == kind && (!node || strcmp(r->all[i].node, node) == 0))
			return true;
	return false;
}

void roster_copy(struct roster *r, const struct roster *from, enum roster_kind kind,
	const char *node, const char *listener)
{
	for (const struct roster_entry *e = from->all; e && e < from->all + from->n; e++)
		if (e->kind == kind && strcmp(e->node, node) == 0 &&
			strcmp(e->listener, listener) == 0)
			roster_add(r, kind, node, listener, &e->addr);
}

char *roster_format(const struct roster *r)
{
	char *text = malloc(sizeof(head) + r->n * (16 + 2 * ROSTER_NAME_SIZE + ADDR_TEXT_MAX));
	char *out = text ? stpcpy(text, head) : NULL, buf[ADDR_TEXT_MAX];

	for (size_t i = 0; out && i < r->n; i++)
		out += sprintf(out, "%s %s %s %s\n", kinds[r->all[i].kind], r->all[i].node,
			r->all[i].listener, addr_format(&r->all[i].addr, buf));
	return text;
}

void roster_parse(struct roster *r, char *text)
{
	char kind[16], node[ROSTER_NAME_SIZE], listener[ROSTER_NAME_SIZE], address[ADDR_TEXT_MAX];
	struct addr a;

	if (strncmp(text, head, strlen(head)) != 0)
		return;
	while (text) {
		if (sscanf(strsep(&text, "\n"), "%15s %63s %63s %63s", kind, node, listener,
			    address) != 4 ||
			!addr_parse(address, false, &a))
			continue;
		for (int k = 0; k < ROSTER_KINDS; k++)
			if (strcmp(kind, kinds[k]) == 0)
				roster_add(r, k, node, listener, &a);
	}
}

struct roster roster_load(const char *state_dir, const char *user)
{
	struct roster r = {0};
	char path[PATH_MAX];
	struct textfile f;

	snprintf(path, sizeof(path), "%s/" ROSTER_FILE, state_dir);
	if (guarded_read_state(path, user, FILE_MAX, &f) == 0)
		roster_parse(&r, f.text);
	textfile_release(&f);
	return r;
}
