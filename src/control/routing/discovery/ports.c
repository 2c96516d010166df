#include "control/routing/discovery/ports.h"

#include "control/core/json.h"

#include <stdio.h>

enum { PORTS_SHOWN = 8 };

static uint16_t tcp_port(const json_t *entry, const char *key)
{
	json_int_t port = json_integer_value(json_object_get(entry, key));
	bool is_tcp = strcmp(json_text_of(entry, "Type"), "tcp") == 0;

	return is_tcp && port > 0 && port <= UINT16_MAX ? (uint16_t)port : 0;
}

uint16_t ports_next_exposed(const json_t *container, uint16_t port)
{
	const json_t *ports = json_object_get(container, "Ports");
	uint16_t lowest = 0;

	for (size_t i = 0; i < json_array_size(ports); i++) {
		uint16_t own = tcp_port(json_array_get(ports, i), "PrivatePort");

		if (own > port && (lowest == 0 || own < lowest))
			lowest = own;
	}
	return lowest;
}

uint16_t ports_published_as(const json_t *container, uint16_t port)
{
	const json_t *ports = json_object_get(container, "Ports");

	for (size_t i = 0; port != 0 && i < json_array_size(ports); i++)
		if (tcp_port(json_array_get(ports, i), "PublicPort") == port)
			return tcp_port(json_array_get(ports, i), "PrivatePort");
	return 0;
}

static bool find_published(
	const json_t *container, uint16_t port, bool only_public, struct addr *ret)
{
	const json_t *ports = json_object_get(container, "Ports");

	for (size_t i = 0; i < json_array_size(ports); i++) {
		const json_t *entry = json_array_get(ports, i);
		struct addr a;

		if (!tcp_port(entry, "PublicPort") ||
			(port && tcp_port(entry, "PrivatePort") != port))
			continue;
		if (!addr_parse_ip(json_text_of(entry, "IP"), &a))
			addr_parse_ip("0.0.0.0", &a);
		if (only_public && addr_is_private(&a))
			continue;
		a.port = tcp_port(entry, "PublicPort");
		*ret = a;
		return true;
	}
	return false;
}

bool ports_find_published(const json_t *container, uint16_t port, struct addr *ret)
{
	return find_published(container, port, false, ret);
}

bool ports_find_public(const json_t *container, uint16_t port, struct addr *ret)
{
	return find_published(container, port, true, ret);
}

static struct failure_clue list_exposed(const json_t *container, const char *name)
{
	char text[PORTS_SHOWN * sizeof(", 65535") + sizeof(", ...")] = "";
	uint16_t port = ports_next_exposed(container, 0);
	size_t n = 0;

	for (unsigned i = 0; port != 0 && i < PORTS_SHOWN; i++) {
		n += (size_t)snprintf(text + n, sizeof(text) - n, "%s%u", i ? ", " : "", port);
		port = ports_next_exposed(container, port);
	}
	if (port != 0)
		snprintf(text + n, sizeof(text) - n, ", ...");
	return failure_clue(name, text);
}

struct failure_clue ports_clue(const json_t *container, uint16_t label)
{
	uint16_t own = ports_published_as(container, label);
	uint16_t lowest = ports_next_exposed(container, 0);
	char text[sizeof("65535")];

	if (own != 0 && own != label) {
		snprintf(text, sizeof(text), "%u", own);
		return failure_clue(CLUE_PUBLISHED_PORT, text);
	}
	if (label == 0 && ports_next_exposed(container, lowest) != 0)
		return list_exposed(container, CLUE_SEVERAL_PORTS);
	if (label != 0 && lowest != 0 && ports_next_exposed(container, label - 1) != label)
		return list_exposed(container, CLUE_UNEXPOSED_PORT);
	return failure_clue(CLUE_CONTAINER, "");
}
