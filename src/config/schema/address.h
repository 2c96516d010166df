/* Reads addresses and networks, and explains invalid ones. */
#ifndef CONFIG_SCHEMA_ADDRESS_H
#define CONFIG_SCHEMA_ADDRESS_H

#include "config/config.h"
#include "config/reader/keys.h"

/* Reads a listening address such as "*:443", ":443" or 443 into a struct config_bind. */
void config_read_bind(struct config_reader *r, const config_setting_t *s, void *to);

/* Reads a listening address into a struct addr. */
void config_read_bind_addr(struct config_reader *r, const config_setting_t *s, void *to);

/* Reads "HOST:PORT" or "http://HOST[:PORT]" into a struct config_server. */
void config_read_server_addr(struct config_reader *r, const config_setting_t *s, void *to);

/* Parses `text`, the value of `s`. It may be a URL with the given scheme, such as "http://". */
void config_read_url_addr(struct config_reader *r, const config_setting_t *s, const char *text,
	const char *scheme, unsigned default_port, struct addr *to, struct config_hostname *name);

/* Returns a cluster node's address or name with the default port added, or NULL for no string. */
enum { CONFIG_CLUSTER_PORT = 7946 };
const char *config_node_text(struct config_reader *r, const config_setting_t *s);

/* Reads another cluster node's address into a struct addr. */
void config_read_peer_addr(struct config_reader *r, const config_setting_t *s, void *to);

/* Reads this node's cluster address into a struct addr. */
#define CONFIG_NODE_EXPECTED "the address at which the other nodes reach this one"
void config_read_node_addr(struct config_reader *r, const config_setting_t *s, void *to);

/* Compares two addresses without their ports. An unset address equals nothing. */
bool config_same_ip(const struct addr *a, const struct addr *b);

/* Reads "10.0.0.0/8", "2001:db8::/32" or a single address into a struct addr_prefix. */
void config_read_prefix(struct config_reader *r, const config_setting_t *s, void *to);

/* A table row for a list of networks. The count goes to the member n_ARRAY. */
enum { CONFIG_PREFIXES_MAX = 1024 };
#define CONFIG_KEY_NETWORKS(key, struct_type, array, ...)                                          \
	{                                                                                          \
		.name = key, .type = CONFIG_LIST, .read = config_read_prefix,                      \
		.max = CONFIG_PREFIXES_MAX, .expected = "a list of networks",                      \
		CONFIG_ELEMENTS(struct_type, array, n_##array), __VA_ARGS__                        \
	}

/* Likewise for `allow` and `deny`, which may list a country. The member ARRAY_set gets a struct addr_set. */
enum { CONFIG_ACCESS_LIST_MAX = 200000 };
const void *config_index_networks(struct arena *a, const void *networks, size_t n);
#define CONFIG_KEY_ACCESS_LIST(key, struct_type, array, ...)                                       \
	{                                                                                          \
		.name = key, .type = CONFIG_LIST, .read = config_read_prefix,                      \
		.max = CONFIG_ACCESS_LIST_MAX, .index = config_index_networks,                     \
		.index_offset = offsetof(struct struct_type, array##_set),                         \
		.expected = "a list of networks", CONFIG_ELEMENTS(struct_type, array, n_##array),  \
		__VA_ARGS__                                                                        \
	}

/* Reads a list of networks and the word "cluster" into a struct config_listener. */
void config_read_accept_proxy(struct config_reader *r, const config_setting_t *s, void *to);

/* Reads a unicast address without a port into a struct addr. */
void config_read_ip(struct config_reader *r, const config_setting_t *s, void *to);

/* Reads a host address with a prefix length, such as "10.10.10.100/24", into a struct addr_prefix. */
void config_read_ip_in_network(struct config_reader *r, const config_setting_t *s, void *to);

#endif
