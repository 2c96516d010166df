#define CARES_NO_DEPRECATED /* c-ares 1.18 lacks the replacements */

#include "control/backends/dns/lookup.h"

#include "base/fnv.h"
#include "base/hostname.h"
#include "base/mono.h"
#include "base/span.h"
#include "control/core/thread.h"

#include <ares.h>
#include <arpa/nameser.h>
#include <ctype.h>
#include <netdb.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>
#include <unistd.h>

enum { TRIES = 2, SOCKETS_MAX = 2 * CONFIG_NAMESERVERS_MAX, ANY_PORT = 9 };

enum {
	DOCKER_TTL_S = 600, /* of its own records */
	VERIFY_NAME_MS = 50,
	VERIFY_OWNER_MS = 100,
};

struct dns_lookup {
	struct thread_job job;

	/* Copies for the thread, which may outlive the originals. */
	struct dns_request request;
	struct config_dns conf;
	struct dns_answer previous;
	struct addr nameservers[CONFIG_NAMESERVERS_MAX];
	const char *search[CONFIG_SEARCH_MAX];

	/* owner: the thread, while it runs */
	ares_channel channel;
	int family;
	struct pollfd sockets[SOCKETS_MAX];
	unsigned pending; /* queries */
	bool is_bare;	  /* the name was found without a search domain */
	struct dns_result result;
	char strings[]; /* the name and the search domains */
};

/* The address query for a host name, or for one SRV target. */
struct host_query {
	struct dns_lookup *lookup;
	struct dns_record record; /* without the IP address */
	int family;
	char name[];
};

/* --- results --- */

static bool is_negative(int status)
{
	return status == ARES_ENOTFOUND || status == ARES_ENODATA;
}

static const char *error_text(int status)
{
	switch (status) {
	case ARES_ENOTFOUND:
		return "no such name";
	case ARES_ENODATA:
		return "no usable address";
	case ARES_ETIMEOUT:
		return "DNS timeout";
	case ARES_ECONNREFUSED: /* c-ares 1.18 reports all three as this one */
	case ARES_EREFUSED:
	case ARES_ESERVFAIL:
		return "nameservers unreachable or failing";
	default:
		return ares_strerror(status);
	}
}

static void note_error(struct dns_lookup *l, int status)
{
	if (l->result.transient)
		return;
	l->result.error = error_text(status);
	l->result.transient = !is_negative(status);
}

static void fail(struct dns_lookup *l, int status)
{
	note_error(l, status);
	if (!is_negative(status))
		l->result.answer = *l->request.previous;
}

static void limit_ttl(struct dns_lookup *l, int ttl_s)
{
	uint32_t ttl = ttl_s > 0 ? (uint32_t)ttl_s : 0;

	if (ttl < l->result.ttl_s)
		l->result.ttl_s = ttl;
}

static bool is_record_of(const struct host_query *q, const struct dns_record *r, int family)
{
	return r->target == q->record.target && r->addr.port == q->record.addr.port &&
	       (family == AF_UNSPEC || r->addr.family == family);
}

static bool has_family(const struct host_query *q, const struct dns_answer *a, int family)
{
	for (size_t i = 0; i < a->n; i++)
		if (is_record_of(q, &a->records[i], family))
			return true;
	return false;
}

static void keep_previous(const struct host_query *q, int family)
{
	const struct dns_answer *previous = q->lookup->request.previous;

	for (size_t i = 0; i < previous->n; i++) {
		const struct dns_record *r = &previous->records[i];

		if (is_record_of(q, r, family))
			dns_answer_add(&q->lookup->result.answer, r);
	}
}

/* Filtering nameservers return 0.0.0.0 or ::, which would connect to this host. */
static bool is_unicast(const struct addr *a)
{
	return a->family == AF_INET ? a->ip[0] > 0 && a->ip[0] < 224
				    : !addr_is_any(a) && a->ip[0] != 0xff;
}

/* Connecting a UDP socket consults the routing table and sends nothing. */
static bool has_route(struct addr a)
{
	int fd = socket(a.family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	struct sockaddr_storage sa;
	socklen_t size;
	bool ok;

	if (fd < 0)
		return false;
	a.port = ANY_PORT;
	size = addr_to_sockaddr(&a, &sa);
	ok = connect(fd, (struct sockaddr *)&sa, size) == 0;
	close(fd);
	return ok;
}

/* Adds the addresses of one family. Returns whether there were any. */
static bool add_family(
	const struct host_query *q, const struct ares_addrinfo *info, int family, bool needs_route)
{
	bool found = false;

	for (const struct ares_addrinfo_node *n = info->nodes; n; n = n->ai_next) {
		struct dns_record r = q->record;

		r.addr = addr_from_sockaddr(n->ai_addr);
		r.addr.port = q->record.addr.port;
		if (r.addr.family != family || !is_unicast(&r.addr) ||
			(needs_route && !has_route(r.addr)))
			continue;
		dns_answer_add(&q->lookup->result.answer, &r);
		limit_ttl(q->lookup, n->ai_ttl);
		found = q->lookup->result.is_confirmed = true;
	}
	return found;
}

static void add_addresses(
	const struct host_query *q, const struct ares_addrinfo *info, int timeouts)
{
	bool ipv4 = add_family(q, info, AF_INET, false);
	bool ipv6 = add_family(q, info, AF_INET6, ipv4);

	q->lookup->is_bare = info->name && strcasecmp(info->name, q->name) == 0;
	for (const struct ares_addrinfo_cname *c = info->cnames; c; c = c->next)
		limit_ttl(q->lookup, c->ttl);
	/* c-ares reports success even if one of the A and AAAA queries timed out. */
	if (timeouts > 0 && ipv4 != ipv6 && q->lookup->family == AF_UNSPEC)
		keep_previous(q, ipv4 ? AF_INET6 : AF_INET);
}

/* --- queries --- */

static void query_host(struct dns_lookup *l, const char *name, struct dns_record record, int family,
	ares_addrinfo_callback done)
{
	struct ares_addrinfo_hints hints = {
		.ai_flags = ARES_AI_NOSORT, .ai_family = family, .ai_socktype = SOCK_STREAM};
	size_t size = strlen(name) + 1;
	struct host_query *q = malloc(sizeof(*q) + size);

	if (!q) {
		fail(l, ARES_ENOMEM);
		return;
	}
	*q = (struct host_query){.lookup = l, .record = record, .family = family};
	memcpy(q->name, name, size);
	l->pending++;
	ares_getaddrinfo(l->channel, name, NULL, &hints, done, q);
}

static void end_query(struct host_query *q, struct ares_addrinfo *info)
{
	q->lookup->pending--;
	if (info)
		ares_freeaddrinfo(info);
	free(q);
}

static void on_lost_family(void *arg, int status, int timeouts, struct ares_addrinfo *info)
{
	struct host_query *q = arg;

	(void)timeouts;
	if (status == ARES_SUCCESS) {
		add_family(q, info, q->family, q->family == AF_INET6);
	} else if (!is_negative(status)) {
		note_error(q->lookup, status);
		keep_previous(q, q->family);
	}
	end_query(q, info);
}

/* c-ares reports one status for A and AAAA, which can hide a SERVFAIL for either. A family that
 * seems to be gone is therefore queried alone, under the name that the search found. */
static void query_lost_families(const struct host_query *q, const struct ares_addrinfo *info)
{
	static const int families[] = {AF_INET, AF_INET6};
	struct dns_lookup *l = q->lookup;
	char absolute[HOSTNAME_SIZE + 1];
	const char *name = q->name;

	if (info && info->name) {
		snprintf(absolute, sizeof(absolute), "%s.", info->name);
		name = absolute;
	}
	for (size_t i = 0; i < sizeof(families) / sizeof(families[0]); i++)
		if (has_family(q, l->request.previous, families[i]) &&
			!has_family(q, &l->result.answer, families[i]))
			query_host(l, name, q->record, families[i], on_lost_family);
}

static void on_host(void *arg, int status, int timeouts, struct ares_addrinfo *info)
{
	struct host_query *q = arg;

	if (status == ARES_SUCCESS) {
		add_addresses(q, info, timeouts);
	} else {
		/* A negative response for one family can hide the other's timeout. */
		if (status == ARES_ENODATA && timeouts > 0)
			status = ARES_ETIMEOUT;
		note_error(q->lookup, status);
		if (!is_negative(status))
			keep_previous(q, AF_UNSPEC);
	}
	if (q->family == AF_UNSPEC)
		query_lost_families(q, info);
	end_query(q, info);
}

static void query_target(struct dns_lookup *l, const struct ares_srv_reply *srv)
{
	struct dns_record r = {
		.addr.port = srv->port, .priority = srv->priority, .weight = srv->weight};
	char absolute[HOSTNAME_SIZE + 1];

	if (!srv->host[0] || srv->port == 0) /* the service is not offered */
		return;
	for (const char *p = srv->host; *p; p++)
		r.target = fnv32_byte(r.target, (uint8_t)tolower((unsigned char)*p));
	snprintf(absolute, sizeof(absolute), "%s.", srv->host);
	query_host(l, absolute, r, l->family, on_host);
}

static void on_srv(void *arg, int status, int timeouts, unsigned char *message, int size)
{
	struct ares_srv_reply *all = NULL;
	struct dns_lookup *l = arg;

	(void)timeouts;
	l->pending--;
	if (status == ARES_SUCCESS)
		status = ares_parse_srv_reply(message, size, &all);
	if (status != ARES_SUCCESS) {
		fail(l, status);
		return;
	}
	limit_ttl(l, (int)dns_message_ttl(span_of(message, (size_t)size)));
	for (const struct ares_srv_reply *srv = all; srv; srv = srv->next)
		query_target(l, srv);
	ares_free_data(all);
}

/* --- the owner of a previous address --- */

static bool asks_docker(const struct dns_lookup *l)
{
	static const uint8_t embedded_dns[] = {127, 0, 0, 11};
	struct ares_addr_port_node *first = NULL;
	bool is_docker = ares_get_servers_ports(l->channel, &first) == ARES_SUCCESS && first &&
			 first->family == AF_INET &&
			 memcmp(&first->addr, embedded_dns, sizeof(embedded_dns)) == 0;

	ares_free_data(first);
	return is_docker;
}

static void on_owner(void *arg, int status, int timeouts, unsigned char *message, int size)
{
	static const struct in_addr unused;
	struct dns_lookup *l = arg;
	size_t n = strlen(l->request.name);
	struct hostent *owner;

	(void)timeouts;
	l->pending--;
	if (status != ARES_SUCCESS || ares_parse_ptr_reply(message, size, &unused, sizeof(unused),
					      AF_INET, &owner) != ARES_SUCCESS)
		return;
	if (strcspn(owner->h_name, ".") != n || strncasecmp(owner->h_name, l->request.name, n) != 0)
		l->result.is_reassigned = true;
	ares_free_hostent(owner);
}

/* ares_gethostbyaddr() would also accept an alias from /etc/hosts. */
static void query_owner(struct dns_lookup *l, const struct addr *a)
{
	char name[HOSTNAME_SIZE];

	if (a->family == AF_INET)
		snprintf(name, sizeof(name), "%d.%d.%d.%d.in-addr.arpa", a->ip[3], a->ip[2],
			a->ip[1], a->ip[0]);
	else
		for (size_t i = 0; i < 16; i++)
			snprintf(name + 4 * i, sizeof(name) - 4 * i, "%x.%x.%s",
				a->ip[15 - i] % 16U, a->ip[15 - i] / 16U,
				i == 15 ? "ip6.arpa" : "");
	l->pending++;
	ares_query(l->channel, name, ns_c_in, ns_t_ptr, on_owner, l);
}

/* --- the thread --- */

/* If a socket cannot be watched, its queries time out. */
static void on_socket_state(void *arg, ares_socket_t fd, int readable, int writable)
{
	int events = (readable ? POLLIN : 0) | (writable ? POLLOUT : 0);
	struct dns_lookup *l = arg;
	struct pollfd *slot = NULL;

	for (struct pollfd *p = l->sockets; p < l->sockets + SOCKETS_MAX; p++) {
		if (p->fd == fd)
			*p = (struct pollfd){.fd = -1};
		if (p->fd < 0)
			slot = p;
	}
	if (events && slot)
		*slot = (struct pollfd){.fd = fd, .events = (short)events};
}

/* Waits for one socket or for a timeout, and lets c-ares handle it. */
static void process(struct dns_lookup *l, uint64_t max_us)
{
	struct timeval wait, longest = {0, (suseconds_t)MIN(max_us, 999999)};
	const struct timeval *t = ares_timeout(l->channel, &longest, &wait);
	struct pollfd ready = {0};

	if (poll(l->sockets, SOCKETS_MAX, (int)(t->tv_sec * 1000 + (t->tv_usec + 999) / 1000)) > 0)
		for (size_t i = 0; i < SOCKETS_MAX && !ready.revents; i++)
			ready = l->sockets[i];
	ares_process_fd(l->channel, ready.revents & ~POLLOUT ? ready.fd : ARES_SOCKET_BAD,
		ready.revents & POLLOUT ? ready.fd : ARES_SOCKET_BAD);
}

static int set_nameservers(struct dns_lookup *l, const struct config_dns *conf)
{
	struct ares_addr_port_node nodes[CONFIG_NAMESERVERS_MAX];

	for (size_t i = 0; i < conf->n_nameservers; i++) {
		const struct addr *a = &conf->nameservers[i];

		nodes[i] = (struct ares_addr_port_node){
			.next = i + 1 < conf->n_nameservers ? &nodes[i + 1] : NULL,
			.family = a->family,
			.udp_port = a->port,
			.tcp_port = a->port};
		memcpy(&nodes[i].addr, a->ip, sizeof(a->ip));
	}
	return ares_set_servers_ports(l->channel, nodes);
}

static int open_channel(struct dns_lookup *l, const struct config_dns *conf)
{
	char hosts_then_dns[] = "fb";
	struct ares_options options = {.timeout = (int)conf->timeout_ms,
		.tries = TRIES,
		.lookups = hosts_then_dns,
		.domains = (char **)(uintptr_t)conf->search,
		.ndomains = (int)conf->n_search,
		.sock_state_cb = on_socket_state,
		.sock_state_cb_data = l};
	int status = ares_init_options(&l->channel, &options,
		ARES_OPT_TIMEOUTMS | ARES_OPT_TRIES | ARES_OPT_LOOKUPS | ARES_OPT_SOCK_STATE_CB |
			(conf->n_search > 0 ? ARES_OPT_DOMAINS : 0));

	return status == ARES_SUCCESS && conf->n_nameservers > 0 ? set_nameservers(l, conf)
								 : status;
}

/* Newer versions of c-ares do not reveal the search domains that they have read. */
static bool system_searches(const char *domain)
{
	FILE *file = fopen("/etc/resolv.conf", "re");
	bool found = false;
	char line[2048];

	if (!file)
		return false;
	while (!found && fgets(line, sizeof(line), file))
		found = text_starts(line, "search") && strstr(line, domain);
	fclose(file);
	return found;
}

/* Podman's nameserver has no fixed address. */
static bool asks_podman(const struct config_dns *conf)
{
	static const char domain[] = "dns.podman";

	for (size_t i = 0; i < conf->n_search; i++)
		if (text_eq(conf->search[i], domain))
			return true;
	return system_searches(domain);
}

/* Podman leaves out dns.podman if the container has search domains of its own, and netavark 1.15.0
 * never adds it. This file says nothing about the nameserver, so it is no reason to drop an address. */
static bool runs_in_podman(void)
{
	return access("/run/.containerenv", F_OK) == 0;
}

bool dns_asks_engine(const struct config_dns *conf)
{
	struct dns_lookup l = {0};
	bool is_docker = open_channel(&l, conf) == ARES_SUCCESS && asks_docker(&l);

	if (l.channel)
		ares_destroy(l.channel);
	return is_docker || asks_podman(conf);
}

/* Docker forwards the name of a stopped container, so the failure looks like a DNS outage. It still
 * responds to the reverse query for a running container. On a LAN, that response could be a cached
 * second name of the same machine. */
static void check_owners(struct dns_lookup *l)
{
	if (!asks_docker(l))
		return;
	for (size_t i = 0; i < l->previous.n; i++)
		query_owner(l, &l->previous.records[i].addr);
	while (l->pending > 0 && !l->result.is_reassigned)
		process(l, UINT64_MAX);
}

/* --- verifying an address --- */

static void on_verified_name(void *arg, int status, int timeouts, struct ares_addrinfo *info)
{
	struct dns_lookup *l = arg;

	(void)timeouts;
	l->pending--;
	if (status == ARES_SUCCESS) {
		for (const struct ares_addrinfo_node *n = info->nodes; n; n = n->ai_next) {
			struct addr a = addr_from_sockaddr(n->ai_addr);

			l->result.is_confirmed |= addr_ip_eq(&a, &l->previous.records[0].addr);
		}
		l->result.is_reassigned |= !l->result.is_confirmed;
	}
	if (info)
		ares_freeaddrinfo(info);
}

/* Waits for the queries, until the address is confirmed or, with `ends_early`, found to be reassigned. */
static void await_verdict(struct dns_lookup *l, uint64_t ms, bool ends_early)
{
	struct mono end = mono_add_ms(mono_now(), ms);

	while (l->pending > 0 && !l->result.is_confirmed &&
		!(ends_early && l->result.is_reassigned) && !mono_reached(mono_now(), end))
		process(l, mono_diff_us(mono_now(), end));
}

/* The query for a stopped container's name may hang at another nameserver, so the owner's need not wait for it.
 * An owner with another name proves nothing while the first query may merely be slow, because Compose makes a
 * service's name only an alias. The final dot keeps the search domains, and so other nameservers, out of it. */
static void verify(struct dns_lookup *l)
{
	const struct addr *a = &l->previous.records[0].addr;
	const struct ares_addrinfo_hints hints = {
		.ai_flags = ARES_AI_NOSORT, .ai_family = a->family, .ai_socktype = SOCK_STREAM};
	char absolute[HOSTNAME_SIZE + 1];

	snprintf(absolute, sizeof(absolute), "%s.", l->request.name);
	l->pending++;
	ares_getaddrinfo(l->channel, absolute, NULL, &hints, on_verified_name, l);
	await_verdict(l, VERIFY_NAME_MS, true);
	if (l->result.is_confirmed || l->result.is_reassigned)
		return;
	query_owner(l, a);
	await_verdict(l, VERIFY_OWNER_MS, true);
	await_verdict(l, VERIFY_NAME_MS, false);
	l->result.is_reassigned &= !l->result.is_confirmed;
}

static void run_verification(void *arg)
{
	struct dns_lookup *l = arg;

	if (open_channel(l, &l->conf) == ARES_SUCCESS)
		verify(l);
	if (l->channel)
		ares_destroy(l->channel);
}

/* --- resolving a name --- */

static void run(void *arg)
{
	struct dns_lookup *l = arg;
	int status = open_channel(l, &l->conf);

	if (status != ARES_SUCCESS) {
		fail(l, status);
	} else if (config_is_srv(l->request.name)) {
		l->pending++;
		ares_search(l->channel, l->request.name, ns_c_in, ns_t_srv, on_srv, l);
	} else {
		query_host(l, l->request.name, (struct dns_record){0}, l->family, on_host);
	}
	while (l->pending > 0)
		process(l, UINT64_MAX);
	if (status == ARES_SUCCESS && dns_is_short(l->request.name)) {
		l->result.is_from_engine = asks_docker(l) || asks_podman(&l->conf);
		l->result.may_be_container = l->result.is_from_engine || runs_in_podman();
		l->result.is_container =
			asks_docker(l) && l->is_bare && l->result.ttl_s == DOCKER_TTL_S;
		if (!l->result.is_confirmed)
			check_owners(l);
	}
	if (l->channel)
		ares_destroy(l->channel);
	if (l->result.answer.n > 0 && !l->result.transient)
		l->result.error = NULL; /* some SRV targets may not exist */
	else if (!l->result.error)
		note_error(l, ARES_ENODATA);
}

/* --- for control --- */

static void on_done(void *arg)
{
	struct dns_lookup *l = arg;

	l->request.done(l->request.arg, &l->result);
}

static struct dns_lookup *copy_input(
	const struct dns_request *request, const struct config_dns *conf)
{
	size_t bytes = strlen(request->name) + 1;
	struct dns_lookup *l;
	char *to;

	for (size_t i = 0; i < conf->n_search; i++)
		bytes += strlen(conf->search[i]) + 1;
	l = calloc(1, sizeof(*l) + bytes);
	if (!l)
		return NULL;
	l->request = *request;
	l->previous = *request->previous;
	l->request.previous = &l->previous;
	l->request.name = l->strings;
	to = stpcpy(l->strings, request->name) + 1;
	l->conf = *conf;
	l->conf.nameservers = l->nameservers;
	l->conf.search = l->search;
	for (size_t i = 0; i < conf->n_nameservers; i++)
		l->nameservers[i] = conf->nameservers[i];
	for (size_t i = 0; i < conf->n_search; i++) {
		l->search[i] = to;
		to = stpcpy(to, conf->search[i]) + 1;
	}
	return l;
}

static struct dns_lookup *start(
	const struct dns_request *request, const struct config_dns *conf, void (*job)(void *arg))
{
	static const int families[] = {[DNS_FAMILY_ANY] = AF_UNSPEC,
		[DNS_FAMILY_IPV4] = AF_INET,
		[DNS_FAMILY_IPV6] = AF_INET6};
	struct dns_lookup *l = copy_input(request, conf);

	if (!l)
		return NULL;
	l->family = families[conf->family];
	l->result.ttl_s = UINT32_MAX;
	for (size_t i = 0; i < SOCKETS_MAX; i++)
		l->sockets[i].fd = -1;
	if (thread_job_init(&l->job, request->base, job, on_done, l) &&
		thread_job_start(&l->job) == 0)
		return l;
	dns_lookup_free(l);
	return NULL;
}

struct dns_lookup *dns_lookup_start(
	const struct dns_request *request, const struct config_dns *conf)
{
	return start(request, conf, run);
}

struct dns_lookup *dns_lookup_verify(
	const struct dns_request *request, const struct config_dns *conf)
{
	return start(request, conf, run_verification);
}

void dns_lookup_free(struct dns_lookup *l)
{
	if (l && !thread_job_abandon(&l->job, free))
		free(l);
}
