/* Translates the Redis server of a rateLimit middleware. aegislb has one server for all limits. */
#include "ctl/import/traefik/internal.h"

enum { TIMEOUT_MAX_MS = 10000 };

static struct conf *read_server(struct section *s)
{
	static const char *const pooling[] = {
		"poolsize", "minidleconns", "maxactiveconns", "dialtimeout", "writetimeout"};
	struct traefik_list endpoints = traefik_list(&s->o, "endpoints");
	int64_t database = traefik_number(&s->o, "db", 0);
	int64_t timeout_ms = traefik_ms(&s->o, "readtimeout", 3000);
	struct conf *redis = conf_new(s->o.arena);
	const char *tls = traefik_client_tls(&s->o, true);

	if (endpoints.n > 1)
		traefik_fail(&s->o, "endpoints", "Redis Cluster is not supported");
	traefik_note(&s->o, "endpoints",
		"this server must be reachable where aegislb runs, which may be outside Docker");
	conf_string(redis, "address", endpoints.n > 0 ? endpoints.items[0] : "127.0.0.1:6379");
	section_copy_string(s, "username", redis, "user");
	section_copy_string(s, "password", redis, "password");
	if (database != 0)
		conf_int(redis, "database", database);
	if (traefik_section(&s->o, "tls"))
		section_add_keys(redis,
			tls[0] ? arena_printf(s->o.arena, "tls = { %s};", tls) : "tls = true;");
	if (timeout_ms == 0 || timeout_ms > TIMEOUT_MAX_MS) {
		traefik_differs(&s->o, "readtimeout", "a request waits at most 10 s for Redis");
		timeout_ms = TIMEOUT_MAX_MS;
	}
	conf_duration(redis, "timeout", (uint64_t)timeout_ms);
	conf_string(redis, "on_failure", "deny"); /* as in Traefik */
	for (size_t i = 0; i < COUNT(pooling); i++)
		traefik_unnecessary(&s->o, pooling[i], "aegislb manages Redis connections itself");
	return redis;
}

bool redis_translate(struct traefik *t, struct section *s)
{
	const struct conf *first = conf_find(t->im->conf, "redis"), *redis;
	const char *prefix = s->o.prefix;

	if (!traefik_section(&s->o, "rateLimit.redis"))
		return false;
	s->o.prefix = arena_printf(t->arena, "%s.rateLimit.redis", prefix);
	redis = read_server(s);
	s->o.prefix = prefix;
	if (!first && !s->o.why)
		conf_copy(t->im->conf, "redis", redis);
	if (first && !conf_equal(first, redis))
		traefik_differs(&s->o, "rateLimit.redis",
			"all limits use one Redis server, with the settings of the first");
	return true;
}
