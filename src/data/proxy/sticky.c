#include "data/proxy/sticky.h"

#include "config/discovered/discovery.h"
#include "data/http/origin.h"
#include "data/http/sticky_cookies.h"
#include "data/proxy/context.h"
#include "runtime/forwarding/table.h"

#include <inttypes.h>
#include <stdio.h>
#include <time.h>

static const struct config_sticky *sticky_of(const struct http_exchange *x)
{
	return &proxy_backend(x)->sticky;
}

/* --- reading the cookie --- */

/* Returns the cookie's age. A timestamp in the future counts as 0, because the nodes' clocks differ. */
static uint64_t age_ms(const struct sticky_contents *place)
{
	uint32_t now = (uint32_t)time(NULL);

	return now > place->since_s ? (uint64_t)(now - place->since_s) * 1000 : 0;
}

static bool apply_cookie(struct http_exchange *x, const struct sticky_contents *place)
{
	uint64_t max_ms = sticky_of(x)->max_age_ms, age = age_ms(place);

	if (max_ms > 0 && age >= max_ms)
		return false;
	x->proxy->dispatch.choice.preferred = place->server;
	x->proxy->dispatch.choice.has_preferred = true;
	x->proxy->renews_cookie = max_ms > 0 && age >= max_ms / 2;
	return true;
}

static void apply_first_valid(struct http_exchange *x, struct span bytes)
{
	const struct sticky *s = loop_snapshot(x->conn->loop)->sticky;
	const struct forwarding *f = forwarding_of(loop_snapshot(x->conn->loop));
	struct span all[STICKY_COOKIES_MAX];
	size_t n = sticky_cookies_list(&x->head, bytes, proxy_backend(x), all);
	struct sticky_contents place;

	for (size_t i = 0; i < n; i++)
		if (sticky_cookies_open(s, proxy_backend(x), all[i], &place) &&
			apply_cookie(x, &place)) {
			x->proxy->has_foreign_cookie = f && !sticky_names_node(s, all[i], f->self);
			return;
		}
}

void http_sticky_read(struct http_exchange *x, struct span bytes)
{
	if (!sticky_of(x)->cookie)
		return;
	x->client_is_secure = http_origin_is_secure(x, bytes);
	apply_first_valid(x, bytes);
}

/* --- setting the cookie --- */

/* Returns the SameSite value. Browsers accept "None" only over TLS, so plain HTTP gets "Lax". */
static const char *same_site_of(const struct http_exchange *x)
{
	switch (sticky_of(x)->same_site) {
	case SAME_SITE_NONE:
		return x->client_is_secure ? "None" : "Lax";
	case SAME_SITE_STRICT:
		return "Strict";
	case SAME_SITE_LAX:
		break;
	}
	return "Lax";
}

static void put_cookie(struct wire_writer *w, const struct http_exchange *x,
	const struct sticky *secrets, uint64_t server, uint64_t node)
{
	const struct sticky_contents place = {
		.server = server, .since_s = (uint32_t)time(NULL), .node = node};
	const struct config_sticky *conf = sticky_of(x);
	char text[STICKY_TEXT_LEN + 1], line[HTTP_STICKY_ROOM];
	int n;

	sticky_seal(secrets, span_str(proxy_backend(x)->name), &place, text);
	if (conf->is_private)
		wire_put_bytes(w, span_str("Cache-Control: private\r\n"));
	if (conf->attributes)
		n = snprintf(line, sizeof(line), "Set-Cookie: %s=%s; %s", conf->cookie, text,
			conf->attributes);
	else
		n = snprintf(line, sizeof(line),
			"Set-Cookie: %s=%s; Path=/; HttpOnly; SameSite=%s%s", conf->cookie, text,
			same_site_of(x), x->client_is_secure ? "; Secure" : "");
	if (conf->max_age_ms > 0 && !conf->attributes)
		n += snprintf(line + n, sizeof(line) - (size_t)n, "; Max-Age=%" PRIu64,
			conf->max_age_ms / 1000);
	wire_put_bytes(w, span_of(line, (size_t)n));
	wire_put_bytes(w, span_str("\r\n"));
}

/* Returns this node's id if no other node can reach the server, or if `spread` has chosen the node; else 0. */
static uint64_t home_of(const struct http_exchange *x, const struct snapshot_server *server)
{
	const struct forwarding *f = forwarding_of(loop_snapshot(x->conn->loop));
	bool spreads = x->route >= 0 && http_exchange_listener(x)->routes[x->route].spread;

	return f && (spreads || server->addr.family == AF_UNIX || addr_is_loopback(&server->addr) ||
			    strncmp(proxy_backend(x)->name, CONFIG_DISCOVERED_PREFIX,
				    strlen(CONFIG_DISCOVERED_PREFIX)) == 0)
		       ? f->self
		       : 0;
}

void http_sticky_put(struct wire_writer *w, struct http_exchange *x)
{
	const struct sticky *secrets = loop_snapshot(x->conn->loop)->sticky;
	const struct snapshot_server *server;

	if (x->proxy->to_status_page || !sticky_of(x)->cookie || !secrets)
		return;
	server = assignment_server(&x->assigned, x->conn->loop);
	if (!server ||
		(x->proxy->dispatch.choice.has_preferred &&
			snapshot_server_has_hash(server, x->proxy->dispatch.choice.preferred) &&
			!x->proxy->renews_cookie &&
			!(x->proxy->has_foreign_cookie && home_of(x, server))))
		return;
	put_cookie(w, x, secrets, server->name_hash, home_of(x, server));
}
