/* Reads the keys of an HTTP route that select requests and divide them between backends. */
#ifndef CONFIG_ROUTING_KEYS_H
#define CONFIG_ROUTING_KEYS_H

#include "config/reader/keys.h"

/* Each fills a struct config_route. */
config_read_fn config_read_route_path, config_read_route_prefix, config_read_route_match,
	config_read_route_priority, config_read_route_split;

enum { CONFIG_ROUTE_NODES_MAX = 16 };

/* Reads one name of `nodes`. */
config_read_fn config_read_route_node;

/* Rows for the table of a route's keys. path_prefix must be read before match. */
#define CONFIG_ROUTING_KEYS                                                                        \
	{.name = "path", .type = CONFIG_OWN, .read = config_read_route_path},                      \
		CONFIG_KEY("exact", CONFIG_FLAG, config_route, exact),                             \
		{.name = "path_prefix", .type = CONFIG_OWN, .read = config_read_route_prefix},     \
		{.name = "match", .type = CONFIG_OWN, .read = config_read_route_match},            \
		{.name = "nodes",                                                                  \
			.type = CONFIG_LIST,                                                       \
			.read = config_read_route_node,                                            \
			.min = 1,                                                                  \
			.max = CONFIG_ROUTE_NODES_MAX,                                             \
			.expected = "a list of node names",                                        \
			CONFIG_ELEMENTS(config_route, nodes, n_nodes)},                            \
		{.name = "priority", .type = CONFIG_OWN, .read = config_read_route_priority},      \
	{                                                                                          \
		.name = "split", .type = CONFIG_OWN, .read = config_read_route_split,              \
		.file_only = true                                                                  \
	}

#endif
