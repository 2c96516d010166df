#include "config-build.h"

#include "config/load.h"

#include "config/access/prepare.h"
#include "config/check.h"
#include "config/digest.h"
#include "config/discovered/discovery.h"
#include "config/forms/short_forms.h"
#include "config/lease.h"
#include "config/middleware/group.h"
#include "config/middleware/status_actions.h"
#include "config/print.h"
#include "config/reader/errors.h"
#include "config/reader/keys.h"
#include "config/reader/parse.h"
#include "config/reader/text.h"
#include "config/restart.h"
#include "config/routing/local_hosts.h"
#include "config/routing/nodes.h"
#include "config/schema/acme.h"
#include "config/schema/address.h"
#include "config/schema/backend.h"
#include "config/schema/dns.h"
#include "config/schema/groups.h"
#include "config/schema/listener.h"
#include "config/secrets.h"
#include "config/sections.h"
#include "config/shared/fallback.h"
#include "config/shared/local_keys.h"
#include "config/shared/missing_files.h"
#include "config/shared/source.h"
#include "config/site_host.h"
#include "config/value.h"
#include "net/fdpass.h"
#include "paths/paths.h"
#include "sandbox/protocol.h"
#include "tls/certs.h"
#include "tls/client.h"
#include "tls/traefik_store.h"

#include <errno.h>
#include <grp.h>
#include <libgen.h>
#include <pwd.h>
#include <sched.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

enum {
	FILE_NAME_MAX = 4095,
	LISTENERS_MAX = 256,
	/* An upgrade hands over the sockets of an address, one for each worker, in one message. */
	WORKERS_MAX = FDPASS_FDS_MAX,
	CONNECTIONS_MAX = 100000000,
	SOCKET_NAME_MAX = sizeof(((struct sockaddr_un *)0)->sun_path) - 1,
};

/* --- log --- */

static const struct config_word level_words[] = {
	{"debug", LOG_LEVEL_DEBUG},
	{"info", LOG_LEVEL_INFO},
	{"notice", LOG_LEVEL_NOTICE},
	{"warning", LOG_LEVEL_WARNING},
	{"error", LOG_LEVEL_ERROR},
	{0},
};

static const struct config_word format_words[] = {
	{"text", LOG_FORMAT_TEXT},
	{"json", LOG_FORMAT_JSON},
	{0},
};

static const struct config_word access_format_words[] = {
	{"text", ACCESS_FORMAT_TEXT},
	{"json", ACCESS_FORMAT_JSON},
	{"combined", ACCESS_FORMAT_COMBINED},
	{0},
};

#define LOG_EXPECTED "\"stderr\", \"syslog\" or a path"

/* Returns why the path cannot be a log file, or NULL. */
static const char *why_no_log(const char *file)
{
	char folder[FILE_NAME_MAX + 1];
	struct stat st;

	if (file[strlen(file) - 1] == '/')
		return "it is a directory";
	if (stat(file, &st) == 0) {
		if (S_ISSOCK(st.st_mode) && paths_standard_stream(file) < 0)
			return "it is a socket (for /dev/log, write \"syslog\")";
		return S_ISDIR(st.st_mode) ? "it is a directory" : NULL;
	}
	if (errno != ENOENT)
		return strerror(errno);
	snprintf(folder, sizeof(folder), "%s", file);
	if (stat(dirname(folder), &st) < 0)
		return "its directory does not exist";
	return NULL;
}

/* A path needs a slash or a dot, so that a misspelt keyword does not become a file. */
static void read_log_file(
	struct config_reader *r, const config_setting_t *s, void *to, bool allow_off)
{
	static const struct config_word words[] = {{"off", 0}, {"stderr", 0}, {"syslog", 0}, {0}};
	const char *expected = allow_off ? "\"off\", " LOG_EXPECTED : LOG_EXPECTED;
	const char *text = config_setting_get_string(s), *path = NULL, *running = NULL, *why;
	const struct config_word *word = config_find_word(words + !allow_off, text);

	if (word)
		memcpy(to, &word->name, sizeof(word->name));
	else if (text && strpbrk(text, "/.") && (text[0] == '/' || !strchr(text, ':')))
		config_read_path(r, s, FILE_NAME_MAX, expected, &path);
	else
		config_error_found(r, s, expected);
	if (!path)
		return;
	config_need(r->errors, NEED_LOG, path);
	if (r->running)
		running = allow_off ? r->running->log.access : r->running->log.target;
	/* An unchanged log is open already, so it never blocks a reload. */
	why = r->is_survey || text_eq(path, running) ? NULL : why_no_log(path);
	if (why)
		config_error_why(r, s, why, "a writable log file");
	else
		memcpy(to, &path, sizeof(path));
}

static void read_log_target(struct config_reader *r, const config_setting_t *s, void *to)
{
	read_log_file(r, s, to, false);
}

static void read_log_access(struct config_reader *r, const config_setting_t *s, void *to)
{
	read_log_file(r, s, to, true);
}

static const struct config_key log_keys[] = {
	CONFIG_KEY_OWN("target", config_log, target, read_log_target, .print = config_show_string),
	CONFIG_KEY_CHOICE("level", config_log, level, level_words),
	CONFIG_KEY_CHOICE("format", config_log, format, format_words),
	CONFIG_KEY_OWN("access", config_log, access, read_log_access, .print = config_show_string),
	CONFIG_KEY_CHOICE("access_format", config_log, access_format, access_format_words,
		.hides_default = true),
	{0},
};

/* --- limits --- */

static const struct config_key limits_keys[] = {
	CONFIG_KEY_NUMBER("connections", config_limits, connections, 1, CONNECTIONS_MAX,
		.hides_default = true),
	CONFIG_KEY_NUMBER("connections_per_source", config_limits, connections_per_source, 0,
		CONNECTIONS_MAX, .can_be_off = true),
	CONFIG_KEY_NUMBER("mirrored_connections", config_limits, mirrored_connections, 1, 1 << 20,
		.applied_by = CONFIG_BY_RESTART),
	CONFIG_KEY_SIZE("memory", config_limits, memory_bytes, CONFIG_MEMORY_MIN, CONFIG_MEMORY_MAX,
		.can_be_off = true, .off = CONFIG_MEMORY_OFF),
	CONFIG_KEY_DURATION("graceful_stop", config_limits, graceful_stop_ms, 0, CONFIG_DAY_MS),
	{0},
};

/* --- status --- */

static void read_socket_mode(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *text = config_setting_get_string(s);

	if (!text || !config_file_mode(text, to))
		config_error_found(r, s, "octal digits in quotes");
}

static const char *show_socket_mode(const void *member, char buf[CONFIG_SHOW_MAX])
{
	snprintf(buf, CONFIG_SHOW_MAX, "%04o", *(const unsigned *)member);
	return buf;
}

static const struct config_key status_http_keys[] = {
	{.name = "bind",
		.type = CONFIG_LIST,
		.read = config_read_bind_addr,
		.required = true,
		.min = 1,
		.max = 16,
		.expected = "a list of addresses",
		CONFIG_ELEMENTS(config_status, http_binds, n_http_binds)},
	CONFIG_KEY_NETWORKS("allow", config_status, http_allow),
	CONFIG_KEY_OWN("actions", config_status, actions, config_read_status_actions),
	{0},
};

/* Fills the struct config_status. By default only loopback clients are allowed. */
static void read_status_http(struct config_reader *r, const config_setting_t *s, void *to)
{
	static const struct addr_prefix loopback[] = {
		{{.family = AF_INET, .ip = {127}}, 8},
		{{.family = AF_INET6, .ip = {[15] = 1}}, 128},
	};
	struct config_status *status = to;

	status->http_allow = loopback;
	status->n_http_allow = 2;
	config_read_group(r, s, status_http_keys, status);
}

static const struct config_key status_keys[] = {
	CONFIG_KEY("socket", CONFIG_PATH, config_status, socket, .max = SOCKET_NAME_MAX,
		.applied_by = CONFIG_BY_UPGRADE, .expected = "a socket path"),
	CONFIG_KEY_OWN("socket_mode", config_status, socket_mode, read_socket_mode,
		.applied_by = CONFIG_BY_UPGRADE, .show = show_socket_mode,
		.print = show_socket_mode),
	{.name = "http", .type = CONFIG_OWN, .read = read_status_http},
	{0},
};

/* --- top level --- */

/* A reload cannot change the account, and the sandbox denies the files and sockets of NSS. */
static bool looks_up_accounts(const struct config_reader *r)
{
	return !r->running && !r->is_survey;
}

static void read_user(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *name = config_read_text(r, s, 255, "the name of a user");

	if (name && looks_up_accounts(r) && !getpwnam(name))
		config_error_why(r, s, "this system has no such user", "the name of a user");
	else if (name)
		memcpy(to, &name, sizeof(name));
}

static void read_group_name(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *name = config_read_text(r, s, 255, "the name of a group");

	if (name && looks_up_accounts(r) && !getgrnam(name))
		config_error_why(r, s, "this system has no such group", "the name of a group");
	else if (name)
		memcpy(to, &name, sizeof(name));
}

/* Backends come before listeners, whose routes name them, and redis before their limits. */
const struct config_key config_keys[] = {
	CONFIG_KEY("node", CONFIG_NAME, config, node, .applied_by = CONFIG_BY_RESTART),
	CONFIG_KEY_NUMBER(
		"workers", config, workers, 0, WORKERS_MAX, .applied_by = CONFIG_BY_RESTART),
	CONFIG_KEY_OWN("user", config, user, read_user, .applied_by = CONFIG_BY_ROOT_UPGRADE),
	CONFIG_KEY_OWN(
		"group", config, group, read_group_name, .applied_by = CONFIG_BY_ROOT_UPGRADE),
	CONFIG_KEY_PATH(
		"state_dir", config, state_dir, "a directory", .applied_by = CONFIG_BY_UPGRADE),
	CONFIG_KEY("sandbox", CONFIG_FLAG, config, sandbox, .applied_by = CONFIG_BY_UPGRADE),
	CONFIG_KEY_OWN("shared", config, shared, config_read_shared,
		.applied_by = CONFIG_BY_RESTART, .show = config_show_shared),
	CONFIG_KEY_GROUP("log", config, log, log_keys, .is_implied = true),
	CONFIG_KEY_GROUP("limits", config, limits, limits_keys, .is_implied = true),
	CONFIG_KEY_GROUP("status", config, status, status_keys, .is_implied = true),
	CONFIG_KEY_OWN("dns", config, dns, config_read_dns, .is_implied = true),
	CONFIG_KEY_OWN("alerts", config, alerts, config_read_alerts),
	{.name = "backends",
		.type = CONFIG_LIST,
		.needs_brackets = true,
		.read = config_read_backend, /* check.c decides whether it is required */
		.max = CONFIG_BACKENDS_MAX,
		.counted = "sites, paths and backends with their own `servers` or `files`; list "
			   "several hosts in one site, or let sites share a `backend`",
		.expected = CONFIG_BACKENDS_EXPECTED,
		CONFIG_ELEMENTS(config, backends, n_backends)},
	CONFIG_KEY_OWN("redis", config, redis, config_read_redis),
	{.name = "middleware", .type = CONFIG_OWN, .read = config_read_named_middleware},
	{.name = "listeners",
		.type = CONFIG_LIST,
		.needs_brackets = true,
		.read = config_read_listener,
		.max = LISTENERS_MAX,
		.counted = "listeners, which includes those that `sites` adds for ports 80 and 443",
		.expected = CONFIG_LISTENERS_EXPECTED,
		CONFIG_ELEMENTS(config, listeners, n_listeners)},
	CONFIG_KEY_SHORT("sites"),
	CONFIG_KEY_OWN("acme", config, acme, config_read_acme),
	CONFIG_KEY_OWN("cluster", config, cluster, config_read_cluster, .keys = config_cluster_keys,
		.applied_by = CONFIG_BY_RESTART),
	CONFIG_KEY_OWN("dns_failover", config, dns_failover, config_read_dns_failover),
	CONFIG_KEY_OWN("anycast", config, anycast, config_read_anycast, .keys = config_anycast_keys,
		.applied_by = CONFIG_BY_ROOT_UPGRADE),
	CONFIG_KEY_OWN("firewall", config, firewall, config_read_firewall),
	CONFIG_KEY_OWN("discovery", config, discovery, config_read_discovery),
	{0},
};

static unsigned usable_cpus(void)
{
	cpu_set_t set;
	int n = sched_getaffinity(0, sizeof(set), &set) == 0 ? CPU_COUNT(&set) : 1;

	return n < WORKERS_MAX ? (unsigned)n : WORKERS_MAX;
}

static const char *host_name(struct arena *a)
{
	char name[256] = "";

	gethostname(name, sizeof(name) - 1);
	return arena_strdup(a, name[0] ? name : "localhost");
}

static struct config *config_new(struct arena *arena, const char *file)
{
	struct config *c = arena_alloc(arena, sizeof(*c));

	*c = (struct config){
		.arena = arena,
		.file = arena_strdup(arena, file),
		.node = host_name(arena),
		.sandbox = true,
		.state_dir = PATHS_SYSTEM_STATE_DIR,
		.log = {.target = "stderr",
			.level = LOG_LEVEL_INFO,
			.format = LOG_FORMAT_TEXT,
			.access = "off"},
		.limits = {.connections = CONFIG_DEFAULT_CONNECTIONS,
			.mirrored_connections = 32768,
			.graceful_stop_ms = 30000},
		.status = {.socket = PATHS_SYSTEM_SOCKET, .socket_mode = 0660},
		.dns = CONFIG_DNS_DEFAULTS,
		.firewall = config_firewall_defaults,
	};
	return c;
}

/* Returns "FILE:LINE" of a setting, or of the start of the file if it is absent. */
static const char *place_of(struct config_reader *r, const config_t *parsed, const char *path)
{
	const config_setting_t *s = config_lookup(parsed, path);
	struct config_place at = config_place_of(r, s ? s : config_root_setting(parsed));

	return arena_printf(r->arena, "%s:%u", at.file, at.line);
}

/* Lowers the default connection limit to fit the hard descriptor limit, to which the daemon raises its own. */
static void fit_connections(struct config_limits *limits, unsigned descriptors_each, uint32_t least)
{
	struct rlimit files;
	rlim_t fit;

	if (getrlimit(RLIMIT_NOFILE, &files) < 0)
		return;
	fit = (files.rlim_max - MIN(files.rlim_max, CONFIG_SPARE_DESCRIPTORS)) / descriptors_each;
	limits->connections = (uint32_t)MIN(limits->connections, MAX(fit, least));
}

/* Sets the defaults for an ordinary user. A file that sets `user` describes a system service, and
 * its defaults must be the same before and after the daemon drops its privileges. */
static void set_user_defaults(struct config *c, const config_t *parsed)
{
	if (c->user || config_lookup(parsed, "user"))
		return;
	if (paths_user_state_dir())
		c->state_dir = paths_user_state_dir();
	if (paths_user_socket() && !config_lookup(parsed, "status.socket")) {
		c->status.socket = paths_user_socket();
		fit_connections(&c->limits, 2, 1);
	}
}

static void read_parsed(struct config_reader *r, const config_t *parsed)
{
	const config_setting_t *root = config_root_setting(parsed);
	struct config *c = r->config;

	c->limits.has_default_connections = !config_lookup(parsed, "limits.connections");
	/* An idle client needs one descriptor. Counting two would keep visitors out while half are free. */
	fit_connections(&c->limits, 1, CONFIG_FEW_CONNECTIONS);
	config_refuse_masks(r, root);
	config_expand_short_forms(r, config_root_setting(parsed));
	config_declare_discovered(r, config_root_setting(parsed));
	config_read_group(r, root, config_keys, c);
	if (r->is_survey)
		return;
	config_check(r, root);
	if (r->errors->n_errors == 0)
		config_find_site_hosts(r, root);
	if (r->errors->n_errors == 0)
		config_middleware_add_backends(r, root);
	if (c->shared)
		config_shared_find_account(r);
	if (config_lookup(parsed, "log.access_format") && text_eq(c->log.access, "off"))
		config_warning(r, config_lookup(parsed, "log.access_format"),
			"has no effect without log.access");
	c->user_place = place_of(r, parsed, "user");
	c->socket_place = place_of(r, parsed, "status.socket");
	if (r->errors->n_errors == 0)
		c->digest = config_digest(c, root);
	if (r->errors->n_errors == 0 && c->cluster.name)
		c->sections = config_sections(r, root);
	if (c->workers == 0)
		c->workers = usable_cpus();
	if (r->running && r->errors->n_errors == 0)
		config_check_reload(r, root);
	if (r->errors->n_errors == 0)
		config_add_discovered(r, root);
	if (r->errors->n_errors == 0)
		access_prepare(r);
	if (r->errors->n_errors == 0)
		config_link_local_hosts(r, root);
	if (r->errors->n_errors == 0)
		config_acme_plan(r, root);
	if (r->errors->n_errors == 0)
		config_apply_nodes(r, root);
	if (r->errors->n_errors == 0)
		config_collect_secrets(r, root);
	if (r->print_to && r->errors->n_errors == 0)
		config_print_tree(r, root, r->print_to);
}

/* Everything that must be released if an arena runs out of memory. */
struct loading {
	const char *file;
	struct config_reader *reader;
	struct config_text *text;
	struct config_shared_source shared;
	config_t parsed;
};

static void read_config(void *arg)
{
	struct loading *l = arg;
	struct config_reader *r = l->reader;

	r->config = config_new(r->arena, l->file);
	r->errors->listed = arena_alloc(r->arena, sizeof(*r->errors->listed));
	r->config->warnings = r->errors->listed;
	if (!r->text || !config_parse(r->text, &l->parsed, r->errors))
		return;
	if (config_lookup(&l->parsed, "shared") && !config_shared_begin(r, &l->shared, &l->parsed))
		return;
	set_user_defaults(r->config, &l->parsed);
	if (r->config->shared && !config_shared_add_revision(r, &l->shared, &l->parsed))
		return;
	read_parsed(r, &l->parsed);
	if (r->errors->n_errors > 0 && l->shared.revision)
		config_shared_list_missing_files(r, config_root_setting(&l->parsed));
}

/* What to load. Of `reader`, set only the members that describe the running node, or the output. */
struct request {
	const char *file;
	struct config_text *text; /* the local text; NULL: read the file */
	struct config_reader reader;
	struct config_shared_source shared;
	bool has_shared;     /* a result: the file has `shared` */
	bool lacks_revision; /* a result: it has, and there was no revision */
	bool has_changed;    /* a result: the keeper has read another text */
};

static struct config *load_once(struct request *q, struct config_report *report)
{
	struct config_needs needs = {0};
	struct config_errors errors = {.needs = &needs};
	struct config_reader r = q->reader;
	struct loading l = {.file = q->file, .reader = &r, .shared = q->shared};
	bool is_surveyed;

	r.errors = &errors;
	if (r.lease)
		needs.variables = r.lease->variables;
	r.text = l.text = q->text ? config_text_use(q->text) : config_text_read(q->file, &errors);
	l.shared.text = &l.text;
	r.arena = arena_try_new();
	r.scratch = r.backend_names.arena = r.valid_ca_files.arena = arena_try_new();
	if (!r.arena || !r.scratch)
		config_errors_out_of_memory(&errors);
	else
		config_try(&r, read_config, &l);
	q->has_shared = r.config && r.config->shared;
	q->lacks_revision = q->has_shared && !l.shared.revision;
	q->has_changed = r.lease && !r.certs && !config_lease_is_for(r.lease, l.text);
	if (q->has_changed && errors.n_errors == 0)
		config_errors_add(&errors, CONFIG_ERROR, (struct config_place){.file = q->file},
			"changed while it was being read");
	is_surveyed = r.is_survey && !errors.out_of_memory;
	config_shared_source_release(&l.shared);
	config_parsed_release(&l.parsed);
	arena_free(r.scratch);
	config_errors_report(&errors, report);
	if (!r.config) {
		textbuf_release(&needs.list);
		config_text_free(l.text);
		arena_free(r.arena);
		return NULL;
	}
	r.config->text = l.text;
	r.config->needs = span_of(needs.list.buf, needs.list.len);
	r.config->lease = config_lease_use(r.lease);
	if (report->n_errors == 0 || is_surveyed)
		return r.config;
	config_free(r.config);
	return NULL;
}

static struct config *refuse_without_lease(const char *file, struct config_report *report)
{
	struct config_errors errors = {0};

	config_errors_add(&errors, CONFIG_ERROR, (struct config_place){.file = file},
		"cannot be read: %s", strerror(errno));
	config_errors_report(&errors, report);
	return NULL;
}

/* On a running node, the keeper reads the configuration first, and so allows what it names. */
static struct config *load(struct request *q, struct config_report *report)
{
	enum { ATTEMPTS = 5 };
	struct config_lease *running = q->reader.running ? q->reader.running->lease : NULL;

	q->reader.lease = running;
	if (!running || q->reader.certs) /* discovered services name nothing on the host */
		return load_once(q, report);
	for (int attempt = 1;; attempt++) {
		struct config *c;

		q->reader.lease = config_lease_new(
			q->text ? running->id : KEEPER_LEASE_FROM_FILE, q->shared.bytes);
		if (!q->reader.lease)
			return refuse_without_lease(q->file, report);
		c = load_once(q, report);
		config_lease_drop(q->reader.lease);
		if (c || !q->has_changed || attempt == ATTEMPTS)
			return c;
		config_report_release(report);
	}
}

struct config *config_survey(const char *file, struct config_text *local, struct span revision)
{
	struct request q = {.file = file,
		.text = local,
		.reader = {.is_survey = true, .must_serve = true},
		.shared = {.from = REVISION_FROM_RUNNING, .bytes = revision}};
	struct config_report report;
	struct config *c = load_once(&q, &report);

	config_report_release(&report);
	return c;
}

/* Loads only the node's own settings if the local file refers to a revision that is missing. */
static struct config *load_or_wait(struct request *q, struct config_report *report)
{
	struct config *c = load(q, report);
	struct config_report next;

	if (c || !q->lacks_revision || !config_errors_need_revision(report))
		return c;
	q->shared.is_waiting = true;
	c = load(q, &next);
	if (c)
		config_report_forgive(report, &next,
			"this node serves nothing until a revision completes the file");
	else
		config_report_release(&next);
	return c;
}

static struct config_shared_source running_revision(const struct config *c)
{
	if (!c || !c->shared)
		return (struct config_shared_source){
			.from = c ? REVISION_FROM_RUNNING : REVISION_FROM_STATE_DIR};
	return (struct config_shared_source){.from = REVISION_FROM_RUNNING,
		.bytes = c->shared->saved,
		.problem = c->shared->problem};
}

static bool is_waiting(const struct config *c)
{
	return c->shared && c->shared->is_waiting;
}

/* Describes a repetition of the load that made `c`. */
static struct request request_again(const struct config *c, struct config_reader reader)
{
	struct request q = {.file = c->file,
		.text = config_text_local(c->text),
		.reader = reader,
		.shared = running_revision(c)};

	q.shared.is_waiting = is_waiting(c);
	return q;
}

struct config *config_load_next(const char *file, const struct config *running,
	struct certs *const *served, const char *discovered, struct config_report *report)
{
	struct request q = {.file = file,
		.reader = {.running = running, .served = served, .discovered = discovered},
		.shared = running_revision(running)};

	/* A mistake in the file must not take away the listeners of a node that serves. */
	return !running || is_waiting(running) ? load_or_wait(&q, report) : load(&q, report);
}

struct config *config_load_revision(const struct config *running, struct span revision,
	bool same_file, struct certs *const *served, const char *discovered,
	struct config_report *report)
{
	struct request q = {.file = running->file,
		.text = same_file ? config_text_local(running->text) : NULL,
		.reader = {.running = running, .served = served, .discovered = discovered},
		.shared = {.from = REVISION_FROM_CALLER, .bytes = revision}};

	return load_or_wait(&q, report);
}

struct config *config_load_accepted_revision(const struct config *running, struct span revision,
	struct certs *const *served, const char *discovered, struct config_report *report)
{
	struct request q = {.file = running->file,
		.text = config_text_local(running->text),
		.reader = {.running = running,
			.served = served,
			.discovered = discovered,
			.must_serve = true},
		.shared = {.from = REVISION_FROM_CALLER, .bytes = revision}};

	return load_or_wait(&q, report);
}

struct config *config_load_again(const struct config *running, struct certs *const *certs,
	const char *discovered, struct config_report *report)
{
	struct request q = request_again(
		running, (struct config_reader){
				 .running = running, .certs = certs, .discovered = discovered});

	return load(&q, report);
}

struct config *config_load(const char *file, struct config_report *report)
{
	return config_load_next(file, NULL, NULL, NULL, report);
}

struct config *config_load_for_upgrade(const char *file, struct config_report *report)
{
	struct request q = {
		.file = file, .reader.must_serve = true, .shared.from = REVISION_FROM_STATE_DIR};

	return load_or_wait(&q, report);
}

/* With `may_wait`, the local file may refer to settings of the revision. */
static struct config *load_without_revision(
	const char *file, const char *problem, bool may_wait, struct config_report *report)
{
	struct request q = {.file = file,
		.reader.must_serve = true,
		.shared = {.from = REVISION_FROM_RUNNING, .problem = problem}};
	struct config_report next;
	struct config *c = may_wait ? load_or_wait(&q, &next) : load(&q, &next);

	if (c)
		config_report_forgive(report, &next, "starting without the stored revision");
	else
		config_report_release(&next);
	return c;
}

struct config *config_load_without_revision(
	const char *file, const char *problem, struct config_report *report)
{
	return load_without_revision(file, problem, true, report);
}

struct config *config_load_for_start(const char *file, struct config_report *report)
{
	struct request q = {
		.file = file, .reader.must_serve = true, .shared.from = REVISION_FROM_STATE_DIR};
	struct config *c = load_or_wait(&q, report);
	const char *problem;

	if (c || !q.has_shared || report->n_errors == 0)
		return c;
	/* An error in the local file is the revision's fault only if that file is valid alone. Otherwise a
	 * misspelt backend would start a node that serves nothing. */
	problem = report->shared_error;
	return load_without_revision(
		file, problem ? problem : report->errors[0], problem != NULL, report);
}

bool config_print(const struct config *c, FILE *out)
{
	struct request q = request_again(
		c, (struct config_reader){.print_to = out, .after_group = config_add_defaults});
	struct config_report report;
	struct config *again;
	bool ok;

	if (c->shared && c->shared->bytes.n > 0)
		fprintf(out, "# This includes revision %u of the shared configuration \"%s\".\n",
			c->shared->header.number, c->shared->name);
	again = load(&q, &report);
	ok = again != NULL;
	for (size_t i = 0; i < report.n_errors; i++)
		fprintf(stderr, "aegislb: %s\n", report.errors[i]);
	config_report_release(&report);
	config_free(again);
	return ok;
}

void config_free(struct config *c)
{
	if (!c)
		return;
	for (size_t i = 0; i < c->n_listeners; i++) {
		if (c->listeners[i].tls)
			certs_drop(c->listeners[i].tls->certs);
	}
	traefik_store_drop(c->acme.imported);
	config_middleware_release(c);
	tls_clients_release(c->tls_clients);
	config_text_free(c->text);
	config_lease_drop(c->lease);
	free((void *)(uintptr_t)c->needs.p);
	arena_free(c->arena);
}
