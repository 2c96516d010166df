/* The part of `diagnose` that selects and lists what visitors have recently got. */
#include "control/admin/diagnose/internal.h"

#include "control/monitoring/broken_hosts/broken_hosts.h"

#include <inttypes.h>

enum { EXCHANGES_SHOWN = 12 };

static uint64_t age_ms(uint64_t then_ms)
{
	return mono_now().us / 1000 - then_ms;
}

bool diagnose_is_current(struct command *cmd, uint64_t then_ms, uint32_t generation)
{
	return then_ms != 0 && age_ms(then_ms) < EXCHANGE_KEPT_MS &&
	       generation == cmd->deps->process->generation->number;
}

const struct site *diagnose_next_site(struct command *cmd, const struct diagnosis *d, size_t *at)
{
	const struct exchange_table *t = broken_hosts_table(cmd->deps->broken_hosts);

	while (*at < t->n) {
		const struct site *site = t->sites[(*at)++];
		size_t n = strlen(site->route_path);

		if (text_eq(site->host, d->normal) &&
			(!d->has_path ||
				(n <= d->path_size && memcmp(site->route_path, d->path, n) == 0)))
			return site;
	}
	return NULL;
}

bool diagnose_exchange_stands(
	struct command *cmd, const struct site *site, const struct exchange *e)
{
	for (const struct exchange *o = site->exchanges; o < site->exchanges + EXCHANGES_PER_SITE;
		o++)
		if (o->sequence > e->sequence && o->last.kind == e->last.kind &&
			o->last.status < 400 &&
			((e->last.kind != SAMPLE_READ && e->last.status >= 400) ||
				text_eq(o->last.path, e->last.path)))
			return false;
	return diagnose_is_current(cmd, e->last_ms, e->last.generation);
}

const struct exchange *diagnose_refused_websocket(struct command *cmd, const struct site *site)
{
	for (const struct exchange *e = site->exchanges; e < site->exchanges + EXCHANGES_PER_SITE;
		e++)
		if (e->last.kind == SAMPLE_WEBSOCKET && e->last.status != 101 &&
			e->last.status != 401 && e->last.status < 500 && e->last.backend[0] &&
			diagnose_exchange_stands(cmd, site, e) &&
			(e->last.is_same_origin || !diagnose_is_current(cmd, site->upgraded.ms,
							   site->upgraded.generation)))
			return e;
	return NULL;
}

/* --- the list --- */

void diagnose_write_request(const struct sample *s, struct textbuf *out)
{
	if (s->path[0])
		textbuf_fmt(out, "%s %s", s->kind == SAMPLE_WEBSOCKET ? "WebSocket" : s->method,
			s->path);
	else
		textbuf_str(out, s->kind == SAMPLE_WRITE ? "an upload" : "a request");
	textbuf_fmt(out, " got %u", s->status);
}

static void write_exchange(const struct exchange *e, struct textbuf *out)
{
	const struct sample *s = &e->last;
	const char *headers[][2] = {
		{"Host", text_eq(s->server_host, s->host) ? "" : s->server_host},
		{"Origin", s->origin}, {"Location", s->location},
		{"Access-Control-Allow-Origin",
			s->origin[0] && !s->is_same_origin ? s->allow_origin : ""},
		{"Content-Type", s->has_wrong_type ? s->content_type : ""}};
	uint64_t age_s = age_ms(e->last_ms) / 1000;
	char address[ADDR_TEXT_MAX];

	textbuf_fmt(out, "  %s ", s->is_https ? "https" : "http");
	diagnose_write_request(s, out);
	textbuf_fmt(out, " from %s, ",
		s->is_from_auth			? "the forward_auth service"
		: s->server.family == AF_UNSPEC ? "aegislb"
						: addr_format(&s->server, address));
	if (e->count > 1 && !status_is_success(s->status))
		textbuf_fmt(out, "latest of at least %" PRIu32 ", ", e->count);
	textbuf_fmt(out, "%" PRIu64 " %s ago", age_s < 120 ? age_s : age_s / 60,
		age_s < 120 ? "s" : "min");
	for (size_t i = 0; i < sizeof(headers) / sizeof(headers[0]); i++)
		if (headers[i][1][0])
			textbuf_fmt(out, "; %s: %s", headers[i][0], headers[i][1]);
	textbuf_char(out, '\n');
}

void diagnose_write_exchanges(struct command *cmd, const struct diagnosis *d)
{
	const struct site *site;
	unsigned n = 0;

	for (size_t at = 0; (site = diagnose_next_site(cmd, d, &at));) {
		for (const struct exchange *e = site->exchanges;
			e < site->exchanges + EXCHANGES_PER_SITE; e++) {
			if (e->count == 0 || age_ms(e->last_ms) >= EXCHANGE_KEPT_MS ||
				n++ >= EXCHANGES_SHOWN)
				continue;
			textbuf_str(cmd->out, n == 1 ? "recent requests of visitors:\n" : "");
			write_exchange(e, cmd->out);
		}
	}
	if (n > EXCHANGES_SHOWN)
		textbuf_fmt(cmd->out, "  and %u more: add a path to select a route\n",
			n - EXCHANGES_SHOWN);
}
