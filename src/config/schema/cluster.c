/* Reads the `cluster` group. */
#include "config/schema/groups.h"

#include "config/reader/placement.h"
#include "config/schema/acme.h"
#include "config/schema/address.h"
#include "config/schema/dns.h"
#include "config/shared/source.h"
#include "config/value.h"
#include "elect/elect.h"
#include "net/local_addr.h"
#include "paths/paths.h"
#include "seal/ring.h"
#include "vipaddr/vipaddr.h"

#include <errno.h>
#include <net/if.h>
#include <sodium.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { PEERS_MAX = 256, PREEMPT_DELAY_MS = 5000, FILE_NAME_MAX = 4095 };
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

static const struct config_word node_names_words[] = {
	{"hostname", NODE_NAMES_HOSTNAME},
	{"address", NODE_NAMES_ADDRESS},
	{0},
};

/* --- VIPs --- */

#define INTERFACE_EXPECTED "the name of an interface"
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
		config_warning_unlisted(r, s,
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
		.expected = "an address with a prefix length"},
	{.name = "interface",
		.type = CONFIG_OWN,
		.read = read_interface,
		CONFIG_MEMBER(config_vip, interface)},
	{.name = "group", .type = CONFIG_NAME, CONFIG_MEMBER(config_vip, group)},
	{.name = "prefer", .type = CONFIG_NAME, CONFIG_MEMBER(config_vip, prefer)},
	{.name = "preempt_delay", .type = CONFIG_OWN, .read = read_preempt_delay},
	{0},
};

/* Returns the running configuration's entry for the same address, or NULL. */
static const struct config_vip *running_vip(
	const struct config_reader *r, const struct config_vip *vip)
{
	for (size_t i = 0; r->running && i < r->running->cluster.n_vips; i++)
		if (addr_ip_eq(&r->running->cluster.vips[i].addr, &vip->addr))
			return &r->running->cluster.vips[i];
	return NULL;
}

/* Takes the interface from the routing table. A reload keeps it, even if the routes have changed. */
static void default_interface(
	struct config_reader *r, const config_setting_t *s, struct config_vip *vip)
{
	const struct config_vip *running = running_vip(r, vip);
	char name[IF_NAMESIZE] = "";
	struct vipaddr_ip ip;

	addr_to_ipv6(&vip->addr, ip.bytes);
	if (!running && !if_indextoname(vipaddr_interface_for(&ip), name))
		config_warning_unlisted(r, s,
			"there is no route to %s; the daemon needs one, or the VIP's interface",
			vip->text);
	vip->interface = arena_strdup(r->arena, running ? running->interface : name);
}

static void check_vip_reload(
	struct config_reader *r, const config_setting_t *s, const struct config_vip *vip)
{
	const struct config_vip *running = running_vip(r, vip);

	if (!running && if_nametoindex(vip->interface) == 0)
		config_error(r, s, "a reload cannot add %s without its interface", vip->text);
	else if (running &&
		 (running->bits != vip->bits || !text_eq(running->interface, vip->interface)))
		config_error(r, s,
			"the prefix length and the interface cannot be changed by a reload "
			"(currently %s on %s); restart, or remove the VIP first",
			running->text, running->interface);
}

static void read_vip(struct config_reader *r, const config_setting_t *s, void *to)
{
	const config_setting_t *delay = config_setting_get_member(s, "preempt_delay");
	struct config_vip *vip = to;

	*vip = (struct config_vip){.preempt = true, .preempt_delay_ms = PREEMPT_DELAY_MS};
	if (config_setting_type(s) == CONFIG_TYPE_STRING)
		read_vip_address(r, s, vip);
	else
		config_read_group(r, s, vip_keys, vip);
	if (vip->text && !vip->interface)
		default_interface(r, s, vip);
	if (vip->text && r->running)
		check_vip_reload(r, s, vip);
	if (delay && !vip->prefer)
		config_warning(r, delay, "has no effect without prefer");
}

/* --- the keys of `cluster` --- */

static void read_notify(struct config_reader *r, const config_setting_t *s, void *to)
{
	static const char expected[] = "an executable";
	const char *file = NULL;
	struct stat st;

	config_read_path(r, s, FILE_NAME_MAX, expected, &file);
	if (!file)
		return;
	config_need(r->errors, NEED_NOTIFY_PROGRAM, file);
	config_need(r->errors, NEED_SECRET, file);
	if (stat(file, &st) < 0 || access(file, X_OK) < 0)
		config_error_why(r, s, strerror(errno), expected);
	else if (!S_ISREG(st.st_mode))
		config_error_why(r, s, "it is not a file", expected);
	else
		memcpy(to, &file, sizeof(file));
}

static void check_keys(
	struct config_reader *r, const config_setting_t *at, const char *file, const char *advice)
{
	char why[FILE_NAME_MAX + 256] = "cannot initialise libsodium";
	struct seal_ring *ring = sodium_init() >= 0 ? seal_ring_load(file, why, sizeof(why)) : NULL;

	config_need(r->errors, NEED_READ, file);
	if (!ring)
		config_error(r, at, "%s; %s", why, advice);
	seal_ring_free(ring);
}

static void read_keys(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char **file = to;

	*file = NULL;
	config_read_path(r, s, FILE_NAME_MAX, "a key file", file);
	if (*file)
		check_keys(r, s, *file,
			"expected a file with mode 0600 that holds the output of aegislb --genkey");
}

static const char *show_addr(const void *member, char buf[CONFIG_SHOW_MAX])
{
	const struct addr *a = member;

	if (a->family == AF_UNSPEC)
		return NULL;
	return a->port ? addr_format(a, buf) : addr_format_ip(a, buf);
}

static const char *show_advertise(const void *member, char buf[CONFIG_SHOW_MAX])
{
	const struct config_cluster *c =
		(const void *)((const char *)member - offsetof(struct config_cluster, advertise));

	return addr_eq(&c->advertise, &c->bind) ? NULL : show_addr(member, buf);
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
		.applied_by = CONFIG_BY_RESTART,
		CONFIG_MEMBER(config_cluster, name)},
	{.name = "bind",
		.type = CONFIG_OWN,
		.read = config_read_node_addr,
		.applied_by = CONFIG_BY_RESTART,
		.show = show_addr,
		CONFIG_MEMBER(config_cluster, bind)},
	{.name = "advertise",
		.type = CONFIG_OWN,
		.read = config_read_node_addr,
		.applied_by = CONFIG_BY_RESTART,
		.show = show_advertise,
		.hides_default = true,
		CONFIG_MEMBER(config_cluster, advertise)},
	{.name = "peers",
		.type = CONFIG_LIST,
		.read = config_read_peer,
		.max = PEERS_MAX,
		.expected = "a list of other nodes' addresses",
		CONFIG_ELEMENTS(config_cluster, peers, n_peers)},
	{.name = "public_addresses",
		.type = CONFIG_LIST,
		.read = config_read_ip,
		.max = CONFIG_PUBLIC_ADDRESSES_MAX,
		.expected = "a list of the addresses at which visitors reach this node",
		CONFIG_ELEMENTS(config_cluster, public_addresses, n_public_addresses)},
	{.name = "keys",
		.type = CONFIG_OWN,
		.read = read_keys,
		.applied_by = CONFIG_BY_RESTART,
		CONFIG_MEMBER(config_cluster, keys)},
	CONFIG_KEY_OWN("tls_keys", config_cluster, tls_keys, config_read_tls_keys),
	CONFIG_KEY_ADMIN_KEYS,
	CONFIG_KEY_CHOICE(
		"profile", config_cluster, profile, profile_words, .applied_by = CONFIG_BY_RESTART),
	CONFIG_KEY_CHOICE(
		"quorum", config_cluster, quorum, quorum_words, .applied_by = CONFIG_BY_RESTART),
	CONFIG_KEY_OWN("gateway", config_cluster, gateway, config_read_ip,
		.applied_by = CONFIG_BY_RESTART, .show = show_addr),
	CONFIG_KEY_DURATION("alone_delay", config_cluster, alone_delay_ms, 1000, CONFIG_DAY_MS,
		.can_be_off = true, .expected = "a duration from \"1s\" to \"1d\", or \"off\""),
	{.name = "vips",
		.type = CONFIG_LIST,
		.read = read_vip,
		.max = ELECT_VIPS_MAX,
		.expected = "a list of VIPs",
		.applied_by = CONFIG_BY_RESTART,
		.show = show_vips,
		CONFIG_ELEMENTS(config_cluster, vips, n_vips)},
	CONFIG_KEY("spread_vips", CONFIG_FLAG, config_cluster, spread_vips,
		.applied_by = CONFIG_BY_RESTART),
	CONFIG_KEY("forward", CONFIG_FLAG, config_cluster, forward),
	{.name = "track",
		.type = CONFIG_LIST,
		.read = config_read_track,
		.max = CONFIG_TRACKS_MAX,
		.expected = "a list of commands",
		CONFIG_ELEMENTS(config_cluster, tracks, n_tracks),
		.secret = SECRET_ARGUMENTS},
	CONFIG_KEY_CHOICE("node_names", config_cluster, node_names, node_names_words),
	CONFIG_KEY_OWN("notify_command", config_cluster, notify_command, config_read_notify_command,
		.secret = SECRET_ARGUMENTS),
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

static void check_advertise(
	struct config_reader *r, const config_setting_t *at, const struct config_cluster *c)
{
	char text[ADDR_TEXT_MAX];

	if (c->advertise.family == AF_UNSPEC || c->bind.family == AF_UNSPEC)
		return;
	addr_format(&c->advertise, text);
	check_scope(r, at, &c->advertise);
	if (c->advertise.family != c->bind.family)
		config_error(r, at, "found \"%s\"; expected %s address, like cluster.bind", text,
			family_word(&c->bind));
	for (size_t i = 0; i < c->n_vips; i++)
		if (config_same_ip(&c->advertise, &c->vips[i].addr))
			config_error(r, at,
				"found \"%s\", which is a VIP; expected an address that always "
				"leads to this node",
				text);
}

static uint32_t election_key(const struct config_vip *vip)
{
	return elect_vip_key(vip->addr.ip, vip->addr.family == AF_INET);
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
		if (c->vips[j].text && election_key(vip) == election_key(&c->vips[j])) {
			config_error(r, at,
				"found \"%s\", which vips[%zu] already uses; VIPs must be unique",
				vip->text, j);
			break;
		}
}

/* A group has one preferred owner, so one member's `prefer` applies to all. */
static void check_group(struct config_reader *r, const config_setting_t *at,
	const struct config_cluster *c, size_t i)
{
	const struct config_vip *vip = &c->vips[i];

	for (const struct config_vip *o = c->vips; vip->group && vip->prefer && o < vip; o++)
		if (text_eq(o->group, vip->group) && o->prefer &&
			(!text_eq(o->prefer, vip->prefer) || o->preempt != vip->preempt ||
				o->preempt_delay_ms != vip->preempt_delay_ms)) {
			config_error(r, at,
				"prefer and preempt_delay differ from those of %s in the same "
				"group; set them on one VIP only",
				o->text ? o->text : "a VIP");
			return;
		}
}

static void check_vips(
	struct config_reader *r, const config_setting_t *s, const struct config_cluster *c)
{
	const config_setting_t *vips = config_setting_get_member(s, "vips");

	for (size_t i = 0; i < c->n_vips; i++) {
		const config_setting_t *e = config_element(vips, i);
		const config_setting_t *at = config_setting_get_member(e, "address");

		if (c->vips[i].text)
			check_vip(r, at ? at : e, c, i);
		check_group(r, e, c, i);
	}
}

static void check_public_addresses(
	struct config_reader *r, const config_setting_t *s, const struct config_cluster *c)
{
	const config_setting_t *list = config_setting_get_member(s, "public_addresses");
	char text[ADDR_TEXT_MAX];

	for (size_t i = 0; i < c->n_public_addresses; i++) {
		const config_setting_t *at = config_element(list, i);
		const struct addr *a = &c->public_addresses[i];

		if (a->family == AF_UNSPEC)
			continue;
		check_scope(r, at, a);
		if (addr_ip_among(a, c->public_addresses, i))
			config_error(r, at, "found \"%s\" twice", addr_format_ip(a, text));
		for (size_t k = 0; k < c->n_vips; k++)
			if (config_same_ip(a, &c->vips[k].addr))
				config_error(r, at,
					"found \"%s\", which is a VIP; expected an address that "
					"always leads to this node",
					addr_format_ip(a, text));
	}
}

/* --- defaults --- */

/* Finds this node's address: its own entry in `peers`, or else the source address of the route to
 * a peer, of the route to the first VIP's network, or of the default route. */
static bool find_bind(const struct config_cluster *c, struct addr *ret)
{
	struct addr_prefix to = {.addr.family = c->n_vips > 0 ? c->vips[0].addr.family : AF_INET};
	const struct config_vip *vip = c->vips;
	bool has_address = false;

	for (const struct addr *p = c->peers; p < c->peers + c->n_peers; p++)
		if (p->family != AF_UNSPEC && addr_is_local(p)) {
			*ret = *p;
			return true;
		}
	for (const struct addr *p = c->peers; p < c->peers + c->n_peers; p++) {
		has_address = has_address || p->family != AF_UNSPEC;
		if (p->family != AF_UNSPEC && addr_source_for(&(struct addr_prefix){*p, 128}, ret))
			return true;
	}
	if (c->n_vips > 0 && vip->bits < (vip->addr.family == AF_INET ? 32 : 128))
		to = (struct addr_prefix){vip->addr, vip->bits};
	return !has_address && addr_source_for(&to, ret);
}

/* A missing route is only a warning, because it may appear before the daemon starts. */
static void default_bind(
	struct config_reader *r, const config_setting_t *s, struct config_cluster *c)
{
	if (r->running && r->running->cluster.name)
		c->bind = r->running->cluster.bind;
	else if (!find_bind(c, &c->bind))
		config_warning_unlisted(r, s,
			"there is no route to the peers; the daemon needs one, or cluster.bind");
	else if (c->bind.port == 0)
		c->bind.port = CONFIG_CLUSTER_PORT;
}

/* A list of peers that all nodes share may name this one by either of its addresses. */
static void apply_advertise(
	struct config_reader *r, const config_setting_t *s, struct config_cluster *c)
{
	const config_setting_t *at = config_setting_get_member(s, "advertise");
	struct addr *peers;

	if (!at) {
		c->advertise = c->bind;
		return;
	}
	check_advertise(r, at, c);
	peers = arena_array(r->arena, c->n_peers, sizeof(*peers));
	for (size_t i = 0; i < c->n_peers; i++)
		peers[i] = addr_eq(&c->peers[i], &c->bind) ? c->advertise : c->peers[i];
	c->peers = peers;
}

/* Names the node after its address, so that one file can say which machine is preferred. */
static void name_by_address(
	struct config_reader *r, const config_setting_t *s, struct config_cluster *c)
{
	struct config_vip *vips = arena_array(r->arena, c->n_vips, sizeof(*vips));
	char ip[ADDR_TEXT_MAX];

	if (c->bind.family != AF_UNSPEC && !config_lookup(s->config, "node"))
		r->config->node = arena_strdup(r->arena, addr_format_ip(&c->bind, ip));
	for (size_t i = 0; i < c->n_vips; i++) {
		vips[i] = c->vips[i];
		if (text_eq(vips[i].prefer, "self"))
			vips[i].prefer = r->config->node;
	}
	c->vips = vips;
}

/* A node that finds its own address expects the others, present and future, in the same network.
 * That of a rented machine has the provider's other customers instead. */
static void default_firewall(struct config_reader *r, const struct config_cluster *c)
{
	struct addr_prefix *network = arena_alloc(r->arena, sizeof(*network));

	if (!r->running && c->n_public_addresses == 0 && addr_local_network(&c->bind, network)) {
		r->config->firewall.members = network;
		r->config->firewall.n_members = 1;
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
	const config_setting_t *bind = config_setting_get_member(s, "bind");
	struct config_cluster *c = to;

	*c = (struct config_cluster){.name = "aegislb",
		.keys = PATHS_CLUSTER_DIR "/cluster.key",
		.profile = PROFILE_DEFAULT,
		.quorum = QUORUM_MAJORITY,
		.forward = true,
		.alone_delay_ms = ALONE_DELAY_MS};
	config_read_group(r, s, config_cluster_keys, c);
	if (config_setting_type(s) != CONFIG_TYPE_GROUP)
		return;
	if (!config_setting_get_member(s, "keys"))
		check_keys(r, s, c->keys,
			"run \"aegisctl cluster init\" or \"aegisctl cluster join\" to create it");
	if (bind) {
		check_scope(r, bind, &c->bind);
	} else {
		default_bind(r, s, c);
		default_firewall(r, c);
	}
	if (c->node_names == NODE_NAMES_ADDRESS)
		name_by_address(r, s, c);
	if (c->notify && c->notify_command)
		config_error(r, config_setting_get_member(s, "notify_command"),
			"conflicts with notify; call the program from the command");
	c->peer_hosts = config_peer_hosts(r, config_setting_get_member(s, "peers"), c->n_peers);
	check_peers(r, s, c);
	apply_advertise(r, s, c);
	check_vips(r, s, c);
	check_public_addresses(r, s, c);
	if (c->n_tracks > 0 && c->n_vips == 0)
		config_error_needs(r, CONFIG_ERROR, config_setting_get_member(s, "track"),
			"cluster.vips", "needs cluster.vips");
	if (c->spread_vips && c->n_vips < 2)
		config_warning(r, config_setting_get_member(s, "spread_vips"),
			"has no effect with fewer than two VIPs");
	set_times(c);
}
