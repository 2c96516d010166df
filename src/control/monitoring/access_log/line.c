/* A line is written without printf and without a bounds check per field, because it must cost a small part of its
 * request. LINE_BYTES has room for the longest one. */
#include "control/monitoring/access_log/line.h"

#include "control/backends/servers/servers.h"
#include "control/core/process.h"
#include "http/query.h"
#include "runtime/forwarding/table.h"

#include <jansson.h>
#include <stdlib.h>
#include <sys/param.h>

enum {
	NAME_BYTES = 511, /* longer names from the configuration are truncated */
	FIELDS_MAX = 32,
	KEY_BYTES = 32,
	CLIENT_BYTES = HTTP_MASKED_SIZE(ACCESS_TEXTS_MAX),
	LINE_BYTES = FIELDS_MAX * (KEY_BYTES + NAME_BYTES) + TEXTBUF_ESCAPE_BYTES * CLIENT_BYTES,
	TIME_BYTES = sizeof("2026-11-23T16:21:05.123Z") - 1,
};

/* JSON takes its values from the text, so one search pattern matches both formats. */
struct writer {
	struct access_line *line;
	json_t *object; /* NULL: only text is wanted */
	char *at;
	char *value; /* where the current field's value starts */
};

/* --- fields --- */

static void put(struct writer *w, const char *text, size_t n)
{
	memcpy(w->at, text, n);
	w->at += n;
}

static void start_field(struct writer *w, const char *key)
{
	*w->at++ = ' ';
	put(w, key, strlen(key));
	*w->at++ = '=';
	w->value = w->at;
}

static void end_field(struct writer *w, const char *key)
{
	if (w->object)
		json_object_set_new(
			w->object, key, json_stringn(w->value, (size_t)(w->at - w->value)));
}

static void put_name(struct writer *w, const char *name)
{
	size_t n = strlen(name);

	put(w, name, MIN(n, NAME_BYTES));
}

static void field_text(struct writer *w, const char *key, const char *value)
{
	start_field(w, key);
	put_name(w, value);
	end_field(w, key);
}

static void field_number(struct writer *w, const char *key, uint64_t v)
{
	start_field(w, key);
	w->at = textbuf_put_u64(w->at, v);
	if (w->object)
		json_object_set_new(w->object, key, json_integer((json_int_t)v));
}

static void field_address(struct writer *w, const char *key, const struct addr *addr)
{
	char text[ADDR_TEXT_MAX];

	if (addr->family != AF_INET) {
		field_text(w, key, addr->family == AF_UNSPEC ? "-" : addr_format(addr, text));
		return;
	}
	start_field(w, key);
	for (int i = 0; i < 4; i++) {
		w->at = textbuf_put_u64(w->at, addr->ip[i]);
		*w->at++ = i < 3 ? '.' : ':';
	}
	w->at = textbuf_put_u64(w->at, addr->port);
	end_field(w, key);
}

static void field_client_text(struct writer *w, const char *key, struct span text)
{
	start_field(w, key);
	w->at = textbuf_put_log_word(w->at, text);
	end_field(w, key);
}

static void field_if_any(struct writer *w, const char *key, struct span text)
{
	if (text.n > 0)
		field_client_text(w, key, text);
}

static void put_time(struct writer *w, uint64_t wall_us)
{
	unsigned ms = (unsigned)(wall_us / 1000 % 1000);

	if (wall_us / 1000000 != w->line->second) {
		log_time(wall_us, w->line->time);
		w->line->second = wall_us / 1000000;
	}
	w->value = w->at;
	put(w, w->line->time, TIME_BYTES);
	w->at[-4] = (char)('0' + ms / 100);
	w->at[-3] = (char)('0' + ms / 10 % 10);
	w->at[-2] = (char)('0' + ms % 10);
	end_field(w, "time");
}

/* --- one record --- */

/* Returns NULL if no route matched or its configuration is gone. */
static const struct config_route *route_of(const struct writer *w, const struct access_record *r)
{
	const struct generation *g =
		generations_find(w->line->deps->process->generations, r->generation);
	const struct config_listener *l = g ? generation_listener(g, r->listener) : NULL;

	return l && r->route >= 0 ? &l->routes[r->route] : NULL;
}

/* The first name of the route, in mode = "http" with its path. */
static void field_route(
	struct writer *w, const struct access_record *r, const struct config_route *route)
{
	if (!route) {
		field_text(w, "route", r->route < 0 && r->backend != UINT16_MAX ? "default" : "-");
		return;
	}
	start_field(w, "route");
	put_name(w, route->n_names > 0 ? route->names[0] : "any");
	if (route->path)
		put_name(w, route->path);
	w->at = MIN(w->at, w->value + NAME_BYTES);
	end_field(w, "route");
}

static const char *server_name(const struct writer *w, const struct access_record *r)
{
	const char *name = NULL;

	if (r->server_id != UINT32_MAX)
		name = servers_name(w->line->deps->servers, r->server_id);
	return name ? name : "-";
}

static void write_http(
	struct writer *w, const struct access_record *r, const struct access_texts *t)
{
	uint8_t masked[HTTP_MASKED_SIZE(ACCESS_PATH_MAX)];

	field_number(w, "status", r->status);
	field_text(w, "version", access_version_name(r));
	field_client_text(w, "method", t->method);
	field_client_text(w, "path", http_query_mask(t->path, ACCESS_PATH_MAX, masked));
	field_client_text(w, "agent", t->agent);
}

static void field_peer(struct writer *w, const struct access_record *r)
{
	const struct forwarding_node *m = forwarding_node(
		forwarding_of(servers_snapshot(w->line->deps->servers)), r->peer_node);

	field_text(w, r->is_from_peer ? "forwarded_from" : "forwarded_to", m ? m->name : "-");
}

static void write_record(struct writer *w, const struct access_record *r)
{
	const struct generations *all = w->line->deps->process->generations;
	const struct access_texts t = access_texts_of(r);
	uint8_t masked[HTTP_MASKED_SIZE(ACCESS_REFERER_MAX)];
	const struct config_route *route = route_of(w, r);
	bool http = r->version != ACCESS_PASSTHROUGH;

	put_time(w, r->end_wall_us);
	field_text(w, "listener", generations_listener_name(all, r->listener));
	field_address(w, "client", &r->client);
	field_client_text(w, http ? "host" : "sni", t.name);
	if (r->version == ACCESS_HTTP_3)
		field_text(w, "alpn", "h3");
	else if (r->has_alpn)
		field_text(w, "alpn", r->version == ACCESS_HTTP_2 ? "h2" : "http/1.1");
	else
		field_client_text(w, "alpn", t.alpn);
	field_route(w, r, route);
	field_text(w, "backend",
		r->backend == UINT16_MAX ? "-" : generations_backend_name(all, r->backend));
	field_text(w, "server", server_name(w, r));
	field_number(w, "bytes_in", r->bytes_in);
	field_number(w, "bytes_out", r->bytes_out);
	field_number(w, "hello_us", r->hello_us);
	field_number(w, "connect_us", r->connect_us);
	field_number(w, "first_byte_us", r->first_byte_us);
	field_number(w, "total_us", r->total_us);
	field_number(w, "retries", r->retries);
	field_text(w, "end", end_reasons[r->reason].code);
	field_text(w, "cause", end_reasons[r->reason].name);
	if (http)
		write_http(w, r, &t);
	field_if_any(w, "client_subject", t.subject);
	if (route && route->selector)
		field_number(w, "route_line", (uint64_t)route->line);
	if (r->peer_node)
		field_peer(w, r);
	if (r->restart_wait_ms > 0)
		field_number(w, "restart_wait_ms", r->restart_wait_ms);
	field_if_any(w, "user", t.user);
	field_if_any(w, "referer", http_query_mask(t.referer, ACCESS_REFERER_MAX, masked));
	field_if_any(w, "request_id", t.request_id);
}

static void write_line(struct access_line *l, const struct access_record *r, json_t *object)
{
	struct writer w = {.line = l, .object = object, .at = l->text.buf};

	write_record(&w, r);
	textbuf_end_at(&l->text, w.at);
}

/* Flattening makes each key a constant, and removes the branches for JSON. */
__attribute__((flatten)) static void format_text(
	struct access_line *l, const struct access_record *r)
{
	write_line(l, r, NULL);
}

static bool format_json(struct access_line *l, const struct access_record *r)
{
	json_t *object = json_object();
	char *text;

	write_line(l, r, object);
	text = json_dumps(object, JSON_COMPACT | JSON_PRESERVE_ORDER | JSON_ENSURE_ASCII);
	textbuf_clear(&l->text);
	textbuf_str(&l->text, text ? text : "");
	free(text);
	json_decref(object);
	return l->text.len > 0 && !l->text.failed;
}

bool access_line_format(struct access_line *l, const struct access_record *r, bool json)
{
	textbuf_clear(&l->text);
	if (!textbuf_reserve(&l->text, LINE_BYTES))
		return false;
	if (json)
		return format_json(l, r);
	format_text(l, r);
	return true;
}
