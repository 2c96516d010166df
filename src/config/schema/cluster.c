#include "config/schema/cluster.h"

#include "config/schema/acme.h"
#include "config/schema/address.h"
#include "config/schema/dns.h"
#include "config/schema/track.h"
#include "config/value.h"
#include "seal/ring.h"

#include <errno.h>
#include <net/if.h>
#include <sodium.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { PEERS_MAX = 256, VIPS_MAX = 24, PREEMPT_DELAY_MS = 5000, FILE_NAME_MAX = 4095 };
enum { ALONE_DELAY_MS = 10000 };

static const struct config_word profile_words[] = {
	{"fast", PROFILE_FAST},
	{"default", PROFILE_DEFAULT},
	{"slow", PROFILE_SLOW},
	{0},
};

static const struct config_word quorum_words[] = {
	{"majority", QUORUM_MAJORITY},
	{"none", QUORUM_NONE},
	{0},
};

/* --- VIPs --- */

#define INTERFACE_EXPECTED "the name of an interface such as \"eth0\""
#define PREEMPT_EXPECTED "a duration such as \"5s\", or \"off\""

static void read_vip_address(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct addr_prefix p = {0};
	struct config_vip *vip = to;

	config_read_ip_in_network(r, s, &p);
	if (p.addr.family == AF_UNSPEC)
		return;
	vip->text = arena_strdup(r->config->arena, config_setting_get_string(s));
	vip->addr = p.addr;
	vip->bits = p.bits;
}

/* A missing interface is only a warning, because it may appear before the daemon starts. */
static void read_interface(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *name = config_read_text(r, s, IF_NAMESIZE - 1, INTERFACE_EXPECTED);

	if (!name)
		return;
	if (!name[0] || strpbrk(name, " /\t\n")) {
		config_error_found(r, s, INTERFACE_EXPECTED);
		return;
	}
	if (if_nametoindex(name) == 0)
		config_warning(r, s,
			"found \"%s\": this interface does not exist; the daemon cannot start "
			"without it",
			name);
	memcpy(to, &name, sizeof(name));
}

static void read_preempt_delay(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *text = config_setting_get_string(s);
	struct config_vip *vip = to;
	uint64_t ms;

	if (config_setting_type(s) == CONFIG_TYPE_INT && config_setting_get_int(s) == 0) {
		vip->preempt_delay_ms = 0;
		return;
	}
	vip->preempt = !text || strcasecmp(text, "off") != 0;
	if (!vip->preempt)
		return;
	if (!text || !config_duration(text, &ms) || ms > CONFIG_DAY_MS)
		config_error_found(r, s, PREEMPT_EXPECTED);
	else
		vip->preempt_delay_ms = ms;
}

static const struct config_key vip_keys[] = {
	{.name = "address",
		.type = CONFIG_OWN,
		.read = read_vip_address,
		.required = true,
		.expected = "an address with a prefix length such as \"10.10.10.100/24\""},
	{.name = "interface",
		.type = CONFIG_OWN,
		.read = read_interface,
		.required = true,
		.expected = INTERFACE_EXPECTED,
		CONFIG_MEMBER(config_vip, interface)},
	{.name = "prefer", .type = CONFIG_NAME, CONFIG_MEMBER(config_vip, prefer)},
	{.name = "preempt_delay", .type = CONFIG_OWN, .read = read_preempt_delay},
	{0},
};

static void read_vip(struct config_reader *r, const config_setting_t *s, void *to)
{
	const config_setting_t *delay = config_setting_get_member(s, "preempt_delay");
	struct config_vip *vip = to;

	*vip = (struct config_vip){.preempt = true,
		.preempt_delay_ms = PREEMPT_DELAY_MS,
		.line = (int)config_place_of(r, s).line};
	config_read_group(r, s, vip_keys, vip);
	if (delay && !vip->prefer)
		config_warning(r, delay, "has no effect without prefer");
}

/* --- the group --- */

static void read_alone_delay(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *text = config_setting_get_string(s);
	uint64_t ms = 0;

	if (!text || (strcasecmp(text, "off") != 0 &&
			     (!config_duration(text, &ms) || ms < 1000 || ms > CONFIG_DAY_MS)))
		config_error_found(r, s, "a duration from \"1s\" to \"1d\", or \"off\"");
	else
		memcpy(to, &ms, sizeof(ms));
}

static void read_notify(struct config_reader *r, const config_setting_t *s, void *to)
{
	static const char expected[] = "an executable such as \"/etc/aegislb/notify\"";
	const char *file = NULL;
	struct stat st;

	config_read_path(r, s, FILE_NAME_MAX, expected, &file);
	if (!file)
		return;
	if (stat(file, &st) < 0 || access(file, X_OK) < 0)
		config_error_why(r, s, strerror(errno), expected);
	else if (!S_ISREG(st.st_mode))
		config_error_why(r, s, "it is not a file", expected);
	else
		memcpy(to, &file, sizeof(file));
}

static void read_keys(struct config_reader *r, const config_setting_t *s, void *to)
{
	static const char expected[] = "a key file such as \"/etc/aegislb/cluster.key\"";
	const char *file = NULL;
	char why[FILE_NAME_MAX + 256] = "cannot initialise libsodium";
	struct seal_ring *ring = NULL;

	config_read_path(r, s, FILE_NAME_MAX, expected, &file);
	if (!file)
		return;
	if (sodium_init() >= 0)
		ring = seal_ring_load(file, why, sizeof(why));
	if (ring)
		memcpy(to, &file, sizeof(file));
	else
		config_error(r, s,
			"%s; expected a file with mode 0600 that holds the output of aegislb "
			"--genkey",
			why);
	seal_ring_free(ring);
}

static const char *show_addr(const void *member, char buf[CONFIG_SHOW_MAX])
{
	const struct addr *a = member;

	if (a->family == AF_UNSPEC)
		return NULL;
	return a->port ? addr_format(a, buf) : addr_format_ip(a, buf);
}

/* Writes one line per VIP. The format is part of the upgrade handoff. */
static const char *show_vips(const void *member, char buf[CONFIG_SHOW_MAX])
{
	const struct config_cluster *c =
		(const void *)((const char *)member - offsetof(struct config_cluster, vips));
	size_t n = 0;

	buf[0] = '\0';
	for (size_t i = 0; i < c->n_vips && n < CONFIG_SHOW_MAX; i++) {
		const struct config_vip *v = &c->vips[i];

		n += (size_t)snprintf(buf + n, CONFIG_SHOW_MAX - n, "vip %s %s %s %d %llu\n",
			v->text, v->interface, v->prefer ? v->prefer : "nothing", v->preempt,
			(unsigned long long)v->preempt_delay_ms);
	}
	return buf;
}

const struct config_key config_cluster_keys[] = {
	{.name = "name",
		.type = CONFIG_NAME,
		.required = true,
		.expected = "the cluster's name such as \"aegis\", the same on all its nodes",
		.applied_by = CONFIG_BY_RESTART,
		CONFIG_MEMBER(config_cluster, name)},
	{.name = "bind",
		.type = CONFIG_OWN,
		.read = config_read_node_addr,
		.required = true,
		.expected = CONFIG_NODE_EXPECTED,
		.applied_by = CONFIG_BY_RESTART,
		.show = show_addr,
		CONFIG_MEMBER(config_cluster, bind)},
	{.name = "peers",
		.type = CONFIG_LIST,
		.read = config_read_peer,
		.max = PEERS_MAX,
		.expected = "a list of other nodes' addresses such as [\"10.10.10.11:7946\"]",
		CONFIG_ELEMENTS(config_cluster, peers, n_peers)},
	{.name = "keys",
		.type = CONFIG_OWN,
		.read = read_keys,
		.required = true,
		.expected =
			"a key file such as \"/etc/aegislb/cluster.key\", made by aegislb --genkey",
		.applied_by = CONFIG_BY_RESTART,
		CONFIG_MEMBER(config_cluster, keys)},
	CONFIG_KEY_OWN("tls_keys", config_cluster, tls_keys, config_read_tls_keys),
	CONFIG_KEY_CHOICE(
		"profile", config_cluster, profile, profile_words, .applied_by = CONFIG_BY_RESTART),
	CONFIG_KEY_CHOICE(
		"quorum", config_cluster, quorum, quorum_words, .applied_by = CONFIG_BY_RESTART),
	CONFIG_KEY_OWN("gateway", config_cluster, gateway, config_read_ip,
		.applied_by = CONFIG_BY_RESTART, .show = show_addr),
	CONFIG_KEY_OWN("alone_delay", config_cluster, alone_delay_ms, read_alone_delay),
	{.name = "vips",
		.type = CONFIG_LIST,
		.needs_brackets = true,
		.read = read_vip,
		.max = VIPS_MAX,
		.expected = "a list of VIPs such as ( { address = \"10.10.10.100/24\"; interface = "
			    "\"eth0\"; } )",
		.applied_by = CONFIG_BY_RESTART,
		.show = show_vips,
		CONFIG_ELEMENTS(config_cluster, vips, n_vips)},
	CONFIG_KEY("spread_vips", CONFIG_FLAG, config_cluster, spread_vips,
		.applied_by = CONFIG_BY_RESTART),
	{.name = "track",
		.type = CONFIG_LIST,
		.read = config_read_track,
		.max = CONFIG_TRACKS_MAX,
		.expected = "a list of commands such as ( { command = \"pidof nginx\"; } )",
		CONFIG_ELEMENTS(config_cluster, tracks, n_tracks)},
	CONFIG_KEY_OWN("notify", config_cluster, notify, read_notify),
	{0},
};

/* --- consistency checks --- */

static const char *family_word(const struct addr *a)
{
	return a->family == AF_INET ? "an IPv4" : "an IPv6";
}

/* Addresses are announced to other nodes, where an interface scope has no meaning. */
static void check_scope(struct config_reader *r, const config_setting_t *at, const struct addr *a)
{
	char text[ADDR_TEXT_MAX];

	if (addr_is_link_local(a))
		config_error(r, at,
			"found \"%s\", a link-local address; expected a routable address",
			addr_format(a, text));
}

/* One socket serves all peers, so they must share its address family. */
static void check_peers(
	struct config_reader *r, const config_setting_t *s, const struct config_cluster *c)
{
	const config_setting_t *peers = config_setting_get_member(s, "peers");
	char text[ADDR_TEXT_MAX];

	for (size_t i = 0; i < c->n_peers; i++) {
		const config_setting_t *at = config_element(peers, i);
		const struct addr *a = &c->peers[i];

		check_scope(r, at, a);
		if (a->family == AF_UNSPEC || c->bind.family == AF_UNSPEC)
			continue;
		if (a->family != c->bind.family)
			config_error(r, at, "found \"%s\"; expected %s address, like cluster.bind",
				addr_format(a, text), family_word(&c->bind));
		for (size_t j = 0; j < i; j++)
			if (addr_eq(a, &c->peers[j]))
				config_warning(r, at,
					"found \"%s\", which peers[%zu] already lists",
					addr_format(a, text), j);
	}
}

static void check_vip(struct config_reader *r, const config_setting_t *at,
	const struct config_cluster *c, size_t i)
{
	const struct config_vip *vip = &c->vips[i];

	if (config_same_ip(&vip->addr, &c->bind))
		config_error(r, at,
			"found \"%s\", which is cluster.bind; expected a VIP that is not a node's "
			"own address",
			vip->text);
	for (size_t j = 0; j < c->n_peers; j++)
		if (config_same_ip(&vip->addr, &c->peers[j])) {
			config_error(r, at,
				"found \"%s\", which is peers[%zu]; expected a VIP that is not a "
				"node's own address",
				vip->text, j);
			break;
		}
	for (size_t j = 0; j < i; j++)
		if (config_same_ip(&vip->addr, &c->vips[j].addr)) {
			config_error(r, at,
				"found \"%s\", which vips[%zu] already uses; VIPs must be unique",
				vip->text, j);
			break;
		}
}

static void check_vips(
	struct config_reader *r, const config_setting_t *s, const struct config_cluster *c)
{
	const config_setting_t *vips = config_setting_get_member(s, "vips");

	for (size_t i = 0; i < c->n_vips; i++) {
		const config_setting_t *e = config_setting_get_elem(vips, (unsigned)i);
		const config_setting_t *at = config_setting_get_member(e, "address");

		if (c->vips[i].text)
			check_vip(r, at, c, i);
	}
}

static void set_times(struct config_cluster *c)
{
	static const struct {
		uint32_t beat_ms, silent_ms;
	} times[] = {
		[PROFILE_FAST] = {25, 300},
		[PROFILE_DEFAULT] = {50, 600},
		[PROFILE_SLOW] = {200, 3000},
	};

	c->beat_ms = times[c->profile].beat_ms;
	c->silent_ms = times[c->profile].silent_ms;
}

void config_read_cluster(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_cluster *c = to;

	*c = (struct config_cluster){.profile = PROFILE_DEFAULT,
		.quorum = QUORUM_MAJORITY,
		.alone_delay_ms = ALONE_DELAY_MS};
	config_read_group(r, s, config_cluster_keys, c);
	if (config_setting_type(s) != CONFIG_TYPE_GROUP)
		return;
	check_scope(r, config_setting_get_member(s, "bind"), &c->bind);
	c->peer_hosts = config_peer_hosts(r, config_setting_get_member(s, "peers"), c->n_peers);
	check_peers(r, s, c);
	check_vips(r, s, c);
	if (c->n_tracks > 0 && c->n_vips == 0)
		config_error(r, config_setting_get_member(s, "track"), "needs cluster.vips");
	if (c->spread_vips && c->n_vips < 2)
		config_warning(r, config_setting_get_member(s, "spread_vips"),
			"has no effect with fewer than two VIPs");
	set_times(c);
}
