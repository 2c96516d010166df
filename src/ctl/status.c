#include "config-build.h"

#include "ctl/status.h"

#include "ctl/amount.h"
#include "ctl/problems.h"
#include "ctl/status_data.h"
#include "ctl/table.h"
#include "ctl/terminal.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Longer lists show only the notable entries. */
enum { MEMBERS_SHOWN = 10, SERVERS_SHOWN = 20, BACKENDS_SHOWN = 15 };

/* Prints the rest of a line that has `column` characters so far. */
__attribute__((format(printf, 2, 3))) static void finish_line(size_t column, const char *fmt, ...)
{
	char *text;
	va_list ap;

	va_start(ap, fmt);
	if (vasprintf(&text, fmt, ap) >= 0) {
		terminal_wrap(text, (int)column, 4);
		free(text);
	}
	va_end(ap);
	putchar('\n');
}

/* --- the node --- */

static void show_mirroring(const json_t *mirroring)
{
	const char *reason;
	json_int_t on_sockets = 0;
	json_t *n;

	if (!mirroring)
		return;
	json_object_foreach(json_object_get(mirroring, "on_sockets"), reason, n) on_sockets +=
		json_integer_value(n);
	finish_line(0,
		"%llu mirrored, %llu confirmed by a peer, %llu not mirrored, %llu copies for "
		"takeover",
		(unsigned long long)field_number(mirroring, "mirrored"),
		(unsigned long long)field_number(mirroring, "confirmed"),
		(unsigned long long)on_sockets,
		(unsigned long long)field_number(mirroring, "copies"));
}

static void show_node(const struct status_data *f, bool coloured)
{
	char up[AMOUNT_MAX], out[AMOUNT_MAX];

	colour_print(COLOUR_HEAD, coloured, "%s", field_string(f->info, "node"));
	finish_line(strlen(field_string(f->info, "node")),
		"  aegislb %s  pid %llu  up %s  %llu workers, %llu %% idle",
		field_string(f->info, "Build info"),
		(unsigned long long)field_number(f->info, "Pid"),
		amount_duration(field_number(f->info, "Uptime_sec"), up),
		(unsigned long long)field_number(f->info, "Nbthread"),
		(unsigned long long)field_number(f->info, "Idle_pct"));
	printf("%llu of %llu connections, %llu new/s, %s/s to clients\n",
		(unsigned long long)field_number(f->info, "CurrConns"),
		(unsigned long long)field_number(f->info, "Maxconn"),
		(unsigned long long)field_number(f->info, "ConnRate"),
		amount_bytes(field_number(f->info, "BytesOutRate"), out));
	show_mirroring(json_object_get(f->cluster, "mirroring"));
	putchar('\n');
}

/* --- the cluster --- */

static void head(struct table *t, const char *const *names, size_t n, unsigned first_number)
{
	struct table_row *r = table_row(t);

	for (size_t i = 0; i < n; i++) {
		table_text(r, COLOUR_HEAD, "%s", names[i]);
		if (r && i >= first_number)
			r->cells[i].right = true;
	}
}

static enum table_colour colour_of_state(const char *state)
{
	if (strcmp(state, "alive") == 0)
		return COLOUR_GOOD;
	return strcmp(state, "suspect") == 0 ? COLOUR_WARN
	       : strcmp(state, "dead") == 0  ? COLOUR_BAD
					     : COLOUR_DIM;
}

/* Formats the VIPs that a member holds. */
static void vips_of(const json_t *cluster, const char *member, char *ret, size_t size)
{
	const json_t *vips = json_object_get(cluster, "vips");
	size_t n = 0;

	ret[0] = '\0';
	for (size_t i = 0; i < json_array_size(vips) && n < size; i++) {
		const json_t *v = json_array_get(vips, i);

		if (strcmp(field_string(v, "owner"), member) == 0)
			n += (size_t)snprintf(ret + n, size - n, "%s%s", n ? " " : "",
				field_string(v, "address"));
	}
}

/* Tests whether visitors reach the members at their own addresses, instead of a VIP. */
static bool has_public_members(const json_t *cluster)
{
	const json_t *members = json_object_get(cluster, "members");

	for (size_t i = 0; i < json_array_size(members); i++)
		if (json_object_get(json_array_get(members, i), "public_addresses"))
			return json_array_size(json_object_get(cluster, "vips")) == 0;
	return false;
}

static void public_cell(struct table_row *r, const json_t *m)
{
	const json_t *list = json_object_get(m, "public_addresses");
	char text[TABLE_CELL] = "";

	for (size_t i = 0, n = 0; i < json_array_size(list) && n < sizeof(text); i++)
		n += (size_t)snprintf(text + n, sizeof(text) - n, "%s%s", n ? " " : "",
			json_string_value(json_array_get(list, i)));
	table_text(r, COLOUR_PLAIN, "%s", text);
}

static void member_row(struct table *t, const json_t *cluster, const json_t *m)
{
	const json_t *rtt = json_object_get(m, "rtt_ms");
	const char *state = field_string(m, "state"), *name = field_string(m, "name");
	struct table_row *r = table_row(t);
	char vips[TABLE_CELL], since[AMOUNT_MAX];

	vips_of(cluster, name, vips, sizeof(vips));
	table_text(r, COLOUR_PLAIN, "%s", name);
	table_text(r, COLOUR_PLAIN, "%s", field_string(m, "address"));
	table_text(r, COLOUR_PLAIN, "%s", field_string(m, "role"));
	table_text(r, colour_of_state(state), "%s", state);
	table_text(r, COLOUR_PLAIN, "%s", amount_duration(field_age(m, "since"), since));
	if (json_number_value(rtt) > 0)
		table_number(r, "%.1f ms", json_number_value(rtt));
	else
		table_number(r, "%s", "");
	table_text(r, COLOUR_DIM, "%s", field_string(m, "version"));
	if (has_public_members(cluster))
		public_cell(r, m);
	else
		table_text(r, COLOUR_GOOD, "%s", vips);
}

static void show_quorum(const json_t *cluster, bool coloured)
{
	const json_t *quorum = json_object_get(cluster, "quorum");
	bool met = json_is_true(json_object_get(quorum, "met"));

	colour_print(COLOUR_HEAD, coloured, "cluster %s", field_string(cluster, "cluster"));
	if (field_number(quorum, "voters") == 0) {
		puts(has_public_members(cluster) ? "  no VIPs, so no quorum is needed"
						 : "  no VIPs configured");
		return;
	}
	printf("  ");
	colour_print(met ? COLOUR_GOOD : COLOUR_BAD, coloured, met ? "quorum" : "NO QUORUM");
	printf("  %llu of %llu voters alive, rule %s\n",
		(unsigned long long)field_number(quorum, "alive"),
		(unsigned long long)field_number(quorum, "voters"), field_string(quorum, "rule"));
	if (!met && field_string(quorum, "reason")[0])
		finish_line(0, "  %s", field_string(quorum, "reason"));
}

/* Prints VIPs without an owner. The others appear in the member table. */
static void show_unowned(const json_t *cluster, bool coloured)
{
	const json_t *vips = json_object_get(cluster, "vips");

	for (size_t i = 0; i < json_array_size(vips); i++) {
		const json_t *v = json_array_get(vips, i);

		if (field_string(v, "owner")[0])
			continue;
		colour_print(COLOUR_BAD, coloured, "  %s on %s: no owner",
			field_string(v, "address"), field_string(v, "interface"));
		putchar('\n');
	}
}

/* A large cluster shows only this node (the first), members that are not alive, VIP owners and
 * members on another version. */
static bool is_looked_for(const json_t *cluster, size_t i)
{
	const json_t *members = json_object_get(cluster, "members");
	const json_t *m = json_array_get(members, i);
	char vips[TABLE_CELL];

	if (json_array_size(members) <= MEMBERS_SHOWN || i == 0)
		return true;
	vips_of(cluster, field_string(m, "name"), vips, sizeof(vips));
	return vips[0] != '\0' || strcmp(field_string(m, "state"), "alive") != 0 ||
	       strcmp(field_string(m, "version"),
		       field_string(json_array_get(members, 0), "version")) != 0;
}

static void show_members(const json_t *cluster, bool coloured)
{
	const char *const names[] = {"MEMBER", "ADDRESS", "ROLE", "STATE", "SINCE", "RTT",
		"VERSION", has_public_members(cluster) ? "PUBLIC ADDRESSES" : "VIPS"};
	const json_t *members = json_object_get(cluster, "members");
	static const unsigned char optional[] = {
		5, 6, 4, 2, 1, 0}; /* RTT, VERSION, SINCE, ROLE, ADDRESS */
	struct table t = {.optional = optional};
	size_t unshown = 0;

	head(&t, names, sizeof(names) / sizeof(names[0]), 8);
	for (size_t i = 0; i < json_array_size(members); i++) {
		if (is_looked_for(cluster, i))
			member_row(&t, cluster, json_array_get(members, i));
		else
			unshown++;
	}
	table_print(&t, coloured);
	table_release(&t);
	if (unshown > 0)
		printf("and %zu more, all alive; `show cluster` lists them\n", unshown);
}

static void show_dns(const json_t *cluster)
{
	const json_t *names = json_object_get(json_object_get(cluster, "dns_failover"), "names");

	for (size_t i = 0; i < json_array_size(names); i++)
		finish_line(0, "DNS %s: %s", field_string(json_array_get(names, i), "name"),
			field_string(json_array_get(names, i), "summary"));
}

static void show_cluster(const struct status_data *f, bool coloured)
{
	const json_t *warnings = json_object_get(f->cluster, "warnings");

	if (!field_string(f->cluster, "cluster")[0])
		return;
	show_quorum(f->cluster, coloured);
	show_unowned(f->cluster, coloured);
	for (size_t i = 0; i < json_array_size(warnings); i++) {
		colour_print(COLOUR_WARN, coloured, "  warning:");
		finish_line(strlen("  warning:"), " %s",
			json_string_value(json_array_get(warnings, i)));
	}
	show_members(f->cluster, coloured);
	show_dns(f->cluster);
	putchar('\n');
}

/* --- the tables --- */

static void number_cell(struct table_row *r, const json_t *row, const char *name)
{
	table_number(r, "%llu", (unsigned long long)field_number(row, name));
}

static void bytes_cell(struct table_row *r, const json_t *row, const char *name)
{
	char buf[AMOUNT_MAX];

	table_number(r, "%s", amount_bytes(field_number(row, name), buf));
}

static enum table_colour colour_of(const char *status)
{
	if (strcmp(status, "UP") == 0 || strcmp(status, "OPEN") == 0)
		return COLOUR_GOOD;
	if (strncmp(status, "DOWN", 4) == 0 || strcmp(status, "FULL") == 0)
		return COLOUR_BAD;
	return strcmp(status, "no check") == 0 ? COLOUR_PLAIN : COLOUR_WARN;
}

static void show_listeners(const struct status_data *f, bool coloured)
{
	static const char *const names[] = {"LISTENER", "STATE", "SESSIONS", "NEW/S", "TOTAL",
		"REFUSED", "LIMITED", "IN", "OUT"};
	static const unsigned char optional[] = {3, 7, 8, 4, 0}; /* NEW/S, IN, OUT, TOTAL */
	struct table t = {.optional = optional};

	head(&t, names, sizeof(names) / sizeof(names[0]), 2);
	for (size_t i = 0; i < json_array_size(f->rows); i++) {
		const json_t *row = json_array_get(f->rows, i);
		struct table_row *r = row_is(row, FRONTEND) ? table_row(&t) : NULL;

		if (!r)
			continue;
		table_text(r, COLOUR_PLAIN, "%s", field_string(row, "pxname"));
		table_text(r, colour_of(field_string(row, "status")), "%s",
			field_string(row, "status"));
		number_cell(r, row, "scur");
		number_cell(r, row, "rate");
		number_cell(r, row, "stot");
		number_cell(r, row, "ereq");
		number_cell(r, row, "dcon");
		bytes_cell(r, row, "bin");
		bytes_cell(r, row, "bout");
	}
	table_print(&t, coloured);
	table_release(&t);
}

/* Describes the last health check in words, followed by HAProxy's code. */
static void last_check(struct table_row *r, const json_t *row)
{
	const char *status = field_string(row, "check_status"),
		   *text = field_string(row, "last_chk");
	unsigned long long ms = field_number(row, "check_duration");
	unsigned code = (unsigned)field_number(row, "check_code");

	if (!text[0])
		text = strcmp(status, "L4OK") == 0 ? "connected" : "check passed";
	if (strcmp(status, "INI") == 0)
		table_text(r, COLOUR_DIM, "not checked yet");
	else if (code)
		table_text(r, COLOUR_DIM, "HTTP status %u in %llu ms (%s)", code, ms, status);
	else if (status[0])
		table_text(r, COLOUR_DIM, "%s in %llu ms (%s)", text, ms, status);
}

/* A backend's 5xx responses include most of its connect and response errors; a server's do not. */
static uint64_t errors_of(const json_t *row)
{
	uint64_t broken = field_number(row, "econ") + field_number(row, "eresp");
	uint64_t responses = field_number(row, "hrsp_5xx");

	if (row_is(row, SERVER))
		return broken + responses;
	return broken > responses ? broken : responses;
}

static void state_cell(struct table_row *r, const json_t *row)
{
	const char *status = field_string(row, "status");
	const char *outlier = field_string(json_object_get(row, "outlier"), "state");

	if (outlier[0])
		table_text(r, strcmp(outlier, "hung") == 0 ? COLOUR_BAD : COLOUR_WARN, "%s (%s)",
			status, outlier);
	else if (strchr(status, '/'))
		table_text(r, colour_of(status), "%s (%s)", status,
			status[0] == 'U' ? "failing" : "recovering");
	else
		table_text(r, colour_of(status), "%s", status);
}

static struct table_row *backend_row(struct table *t, const json_t *row, bool whole)
{
	unsigned long long errors = errors_of(row);
	struct table_row *r = table_row(t);
	char since[AMOUNT_MAX];

	table_text(r, whole ? COLOUR_HEAD : COLOUR_PLAIN, whole ? "%s" : "  %s",
		field_string(row, whole ? "pxname" : "svname"));
	table_text(r, COLOUR_PLAIN, "%s%s", field_string(row, whole ? "algo" : "addr"),
		!whole && field_number(row, "bck") ? " (backup)" : "");
	state_cell(r, row);
	table_text(r, COLOUR_PLAIN, "%s", amount_duration(field_number(row, "lastchg"), since));
	number_cell(r, row, "weight");
	number_cell(r, row, "scur");
	number_cell(r, row, "rate");
	number_cell(r, row, "stot");
	table_number(r, "%llu", errors);
	if (!whole)
		last_check(r, row);
	if (r)
		r->has_plain_note = !whole && problems_none_of(row);
	return r;
}

static size_t count(const struct status_data *f, enum row_type type)
{
	size_t n = 0;

	for (size_t i = 0; i < json_array_size(f->rows); i++)
		n += row_is(json_array_get(f->rows, i), type);
	return n;
}

/* A backend that is up without servers has them on the nodes of its site. */
static bool is_elsewhere(const struct status_data *f, size_t first, size_t backend)
{
	return first == backend && field_number(json_array_get(f->rows, backend), "act") > 0;
}

/* Adds a backend and its servers, whose rows start at `first`. */
static void backend_rows(struct table *t, const struct status_data *f, size_t first, size_t backend)
{
	struct table_row *r = backend_row(t, json_array_get(f->rows, backend), true);

	if (is_elsewhere(f, first, backend))
		table_text(r, COLOUR_PLAIN, "forwarded to its nodes");
	for (; first < backend; first++)
		backend_row(t, json_array_get(f->rows, first), false);
}

/* Summarizes a backend in one line. Omits a healthy one if there are many. */
static bool backend_summary(
	struct table *t, const struct status_data *f, size_t first, size_t backend, bool many)
{
	size_t well = 0, n = backend - first;

	for (size_t i = first; i < backend; i++)
		well += problems_none_of(json_array_get(f->rows, i));
	if (many && (well == n || t->n > BACKENDS_SHOWN))
		return false;
	if (is_elsewhere(f, first, backend))
		backend_rows(t, f, first, backend);
	else
		table_text(backend_row(t, json_array_get(f->rows, backend), true), COLOUR_PLAIN,
			"%zu of %zu servers up", well, n);
	return true;
}

/* `show stat` lists a backend after its servers; this table lists it first. */
static void show_backends(const struct status_data *f, bool all, bool coloured)
{
	static const char *const names[] = {"BACKEND", "ADDRESS", "STATE", "SINCE", "WEIGHT",
		"SESSIONS", "NEW/S", "TOTAL", "ERRORS"};
	static const unsigned char optional[] = {
		6, 4, 7, 3, 5, 0}; /* NEW/S, WEIGHT, TOTAL, SINCE, SESSIONS */
	size_t first = 0, unshown = 0, servers = count(f, SERVER), backends = count(f, BACKEND);
	bool each = all || servers <= SERVERS_SHOWN;
	struct table t = {.optional = optional, .note = sizeof(names) / sizeof(names[0])};

	head(&t, names, sizeof(names) / sizeof(names[0]), 4);
	for (size_t i = 0; i < json_array_size(f->rows); i++) {
		if (row_is(json_array_get(f->rows, i), SERVER))
			continue;
		if (row_is(json_array_get(f->rows, i), BACKEND)) {
			if (each)
				backend_rows(&t, f, first, i);
			else if (!backend_summary(&t, f, first, i, backends > BACKENDS_SHOWN))
				unshown++;
		}
		first = i + 1;
	}
	if (t.n > 1)
		table_print(&t, coloured);
	if (unshown > 0)
		printf("and %zu more backends\n", unshown);
	if (!each)
		printf("`aegisctl status all` lists all %zu servers\n", servers);
	if (backends == 0)
		puts("no backends: this node serves only redirects and fixed responses");
	table_release(&t);
}

static bool has_abandoned(const struct status_data *f)
{
	for (size_t i = 0; i < json_array_size(f->rows); i++)
		if (field_number(json_array_get(f->rows, i), "abandoned") > 0)
			return true;
	return false;
}

static void response_row(struct table *t, const json_t *row)
{
	static const char *const classes[] = {"hrsp_2xx", "hrsp_3xx", "hrsp_4xx", "hrsp_5xx"};
	bool whole = row_is(row, BACKEND);
	struct table_row *r;

	if (field_number(row, "stot") == 0)
		return;
	r = table_row(t);
	table_text(r, whole ? COLOUR_HEAD : COLOUR_PLAIN, whole ? "%s" : "  %s",
		field_string(row, whole ? "pxname" : "svname"));
	for (size_t i = 0; i < sizeof(classes) / sizeof(classes[0]); i++)
		if (json_object_get(row, classes[i]))
			number_cell(r, row, classes[i]);
		else
			table_number(r, "-");
	table_number(r, "%llu ms", (unsigned long long)field_number(row, "rtime"));
	if (field_number(row, "abandoned") > 0)
		number_cell(r, row, "abandoned");
}

/* Prints status classes and the average time to first byte of the backends that had sessions. */
static void show_responses(const struct status_data *f, bool all, bool coloured)
{
	static const char *const names[] = {
		"RESPONSES", "2XX", "3XX", "4XX", "5XX", "FIRST BYTE", "ABANDONED"};
	bool each = all || count(f, SERVER) <= SERVERS_SHOWN;
	struct table t = {0};
	size_t first = 0;

	if (!all && count(f, BACKEND) > BACKENDS_SHOWN)
		return;
	head(&t, names, sizeof(names) / sizeof(names[0]) - (has_abandoned(f) ? 0 : 1), 1);
	for (size_t i = 0; i < json_array_size(f->rows); i++) {
		const json_t *row = json_array_get(f->rows, i);

		if (row_is(row, SERVER))
			continue;
		if (row_is(row, BACKEND))
			response_row(&t, row);
		for (; each && first < i; first++)
			response_row(&t, json_array_get(f->rows, first));
		first = i + 1;
	}
	if (t.n > 1) {
		putchar('\n');
		table_print(&t, coloured);
	}
	table_release(&t);
}

enum client_status status_show(const char *socket, bool all, bool coloured)
{
	struct status_data f;
	enum client_status status = status_data_fetch(socket, COLUMNS_SUMMARY, &f);

	if (status != CLIENT_OK)
		return status;
	status_data_join_health(&f);
	show_cluster(&f, coloured);
	show_node(&f, coloured);
	problems_show(&f, all, coloured);
	show_listeners(&f, coloured);
	putchar('\n');
	show_backends(&f, all, coloured);
	show_responses(&f, all, coloured);
	status_data_release(&f);
	return CLIENT_OK;
}

enum client_status status_show_json(const char *socket)
{
	struct status_data f;
	enum client_status status = status_data_fetch(socket, COLUMNS_ALL, &f);

	if (status == CLIENT_OK)
		status = status_data_print(json_pack("{s:O,s:O,s:O,s:O,s:O,s:O?}", "info", f.info,
			"stat", f.rows, "health", f.health, "cluster", f.cluster, "certs", f.certs,
			"problems", f.problems));
	status_data_release(&f);
	return status;
}

enum client_status events_show(const char *socket, const char *n, bool coloured)
{
	enum client_status status;
	char command[64];
	struct table t = {.note = 1};
	json_t *events;

	snprintf(command, sizeof(command), "show events %s json", n);
	events = status_data_query(socket, command, &status);
	for (size_t i = json_array_size(events); i-- > 0;) {
		const json_t *e = json_array_get(events, i);
		struct table_row *r = table_row(&t);

		table_text(r, COLOUR_DIM, "%s", field_string(e, "time"));
		table_text(r, COLOUR_PLAIN, "%s", field_string(e, "text"));
	}
	table_print(&t, coloured);
	table_release(&t);
	json_decref(events);
	return status;
}
