/* Checks the host names that may resolve only in a container. */
#include "config-build.h"

#include "ctl/import/traefik/document.h"
#include "ctl/import/traefik/internal.h"
#include "net/addr.h"

#include <ifaddrs.h>
#include <netdb.h>

static bool names_docker_host(const char *name)
{
	return text_eq(name, "host.docker.internal") || text_eq(name, "host.containers.internal");
}

/* Gives up for good after a failure of DNS, which can take seconds for each name. */
static bool resolves(struct traefik *t, const char *name)
{
	struct addrinfo *found;
	int error = t->im->no_files || t->lacks_dns ? EAI_NONAME
						    : getaddrinfo(name, NULL, NULL, &found);

	t->lacks_dns |= error == EAI_AGAIN;
	if (error == 0)
		freeaddrinfo(found);
	return error == 0;
}

bool names_fail_here(struct traefik *t, const char *name)
{
	if (node_child(node_child(t->root, DOCUMENT_SERVICES), name) ||
		node_child(node_child(t->root, DOCUMENT_EXTRA_HOSTS), name))
		return true;
	if (strcasecmp(name, "localhost") == 0 ||
		(strpbrk(name, ".:") && !names_docker_host(name) &&
			!text_ends(name, ".docker.internal")))
		return false;
	return !resolves(t, name);
}

/* Returns what Docker gives to "host-gateway": the address of its default bridge. */
static const char *bridge_address(struct traefik *t)
{
	char text[ADDR_TEXT_MAX];
	const char *found = NULL;
	struct ifaddrs *all;

	if (t->im->no_files || getifaddrs(&all) < 0)
		return NULL;
	for (const struct ifaddrs *i = all; i && !found; i = i->ifa_next)
		if (i->ifa_addr && i->ifa_addr->sa_family == AF_INET &&
			text_eq(i->ifa_name, "docker0")) {
			struct addr a = addr_from_sockaddr(i->ifa_addr);

			found = arena_strdup(t->arena, addr_format_ip(&a, text));
		}
	freeifaddrs(all);
	return found;
}

const char *names_address(struct traefik *t, const char *name)
{
	const struct node *entry = node_child(node_child(t->root, DOCUMENT_EXTRA_HOSTS), name);
	struct addr addr;

	if (entry && addr_parse(arena_printf(t->arena, "%s:1", entry->text), false, &addr))
		return entry->text;
	if (entry ? text_eq(entry->text, "host-gateway") : text_eq(name, "host.docker.internal"))
		return bridge_address(t);
	return NULL;
}
