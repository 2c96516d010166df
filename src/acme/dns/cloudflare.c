#include "acme/dns/cloudflare.h"

#include "acme/text.h"

#include <stdlib.h>
#include <string.h>

#define COMMENT_PREFIX "aegislb-acme-"

enum {
	TTL = 120,
	PAGE_SIZE = 50,	       /* the largest that the zone list accepts */
	ZONE_PAGE_SIZE = 1000, /* for all records of a zone */
	ZONE_PAGE_MIB = 8,     /* a TXT record can have 4 KiB */
	FAILOVER_REQUEST_SECONDS = 10,
	PAGES_MAX = 100,
	RETRIES = 3,
	ERRORS_MAX = 20,
	RETRY_AFTER_MAX = 60,	   /* the daemon does a longer wait */
	BLOCKED_SECONDS = 300,	   /* how long Cloudflare blocks a client that exceeds its limit */
	ABANDONED_SECONDS = 86400, /* the longest timeout of a job */
	ERROR_INVALID_HEADERS = 6003, /* the token is malformed, or is a Global API Key */
	ERROR_NO_RECORD = 81044,
	ERROR_RECORD_EXISTS = 81057,
	ERROR_IDENTICAL_RECORD = 81058,
};

struct cloudflare {
	struct channel *ch;
	struct http *http;
	char *api, *token;
	bool is_failover; /* the job is for dns_failover, so the daemon repeats it */
	enum cloudflare_error error;
	json_t *first_zones; /* the first page of the token's zones, or NULL */
	json_t *zones;	     /* by name: the zone, or null if the token sees none */
	json_t *used;	     /* the keys are the identifiers of the zones to clean */
	json_t *values;	     /* the keys are the values that this job has published */
	int64_t started;
};

struct cloudflare *cloudflare_new(struct channel *ch, struct http *http, const struct job *job)
{
	const struct job_dns *dns = &job->dns;
	char *token = job_read_secret(&dns->token, "Cloudflare API token", &ch->failure);
	size_t length = strlen(dns->api_url);
	struct cloudflare *cf;

	if (!token)
		return NULL;
	cf = must(malloc(sizeof(*cf)));
	*cf = (struct cloudflare){
		.ch = ch,
		.http = http,
		.api = text_format(
			"%.*s", (int)length - (dns->api_url[length - 1] == '/'), dns->api_url),
		.token = token,
		.is_failover = job->kind != JOB_ORDER,
		.zones = must(json_object()),
		.used = must(json_object()),
		.values = must(json_object()),
		.started = time(NULL),
	};
	return cf;
}

void cloudflare_free(struct cloudflare *cf)
{
	text_free(&cf->api);
	text_free(&cf->token);
	json_decref(cf->first_zones);
	json_decref(cf->zones);
	json_decref(cf->used);
	json_decref(cf->values);
	free(cf);
}

enum cloudflare_error cloudflare_last_error(const struct cloudflare *cf)
{
	return failure_is_final(&cf->ch->failure) ? CLOUDFLARE_FINAL : cf->error;
}

static const json_t *first_error(const struct http_response *r)
{
	return json_array_get(json_object_get(r->json, "errors"), 0);
}

static json_int_t error_code(const struct http_response *r)
{
	return json_integer_value(json_object_get(first_error(r), "code"));
}

static enum cloudflare_error classify(const struct http_response *r)
{
	json_int_t code = error_code(r);

	if (r->status == 429)
		return CLOUDFLARE_FINAL;
	if (code == ERROR_NO_RECORD || code == ERROR_RECORD_EXISTS ||
		code == ERROR_IDENTICAL_RECORD)
		return CLOUDFLARE_CONFLICT;
	return r->status / 100 == 4 ? CLOUDFLARE_REFUSED : CLOUDFLARE_UNAVAILABLE;
}

/* Appends one error, or one link of its `error_chain`. */
static void append_error(char **text, const json_t *error)
{
	AUTO_STRING before = *text;
	const char *link = member(error, "documentation_url");

	*text = text_format("%s%s%s (code %lld)%s%s", before ? before : "", before ? "; " : "",
		member_or(error, "message", "no reason given"),
		(long long)json_integer_value(json_object_get(error, "code")), link ? ", see " : "",
		link ? link : "");
}

static char *describe_errors(const struct http_response *r)
{
	const json_t *errors = json_object_get(r->json, "errors");
	char *text = NULL;

	for (size_t i = 0; i < json_array_size(errors) && i < ERRORS_MAX; i++) {
		const json_t *chain = json_object_get(json_array_get(errors, i), "error_chain");

		append_error(&text, json_array_get(errors, i));
		for (size_t k = 0; k < json_array_size(chain) && k < ERRORS_MAX; k++)
			append_error(&text, json_array_get(chain, k));
	}
	return text ? text : text_format("%s", http_response_cause(r));
}

static bool check_response(struct cloudflare *cf, const char *action, const struct http_response *r)
{
	bool denied =
		r->status == 401 || r->status == 403 || error_code(r) == ERROR_INVALID_HEADERS;
	AUTO_STRING reason = NULL;

	/* The documented response to a deletion has no `success` member. */
	if (r->status / 100 == 2 && json_is_object(r->json) &&
		!json_is_false(json_object_get(r->json, "success")))
		return true;
	reason = describe_errors(r);
	for (char *echo = reason; (echo = strstr(echo, cf->token)); echo += strlen(cf->token))
		memset(echo, '*', strlen(cf->token));
	fail(&cf->ch->failure, FAILURE_DNS, "Cloudflare refused to %s: %s (status %ld)%s", action,
		reason, r->status,
		denied ? "; the API token must be valid and have Zone:Read and DNS:Edit" : "");
	cf->ch->failure.retry_after = r->retry_after;
	return false;
}

/* Sends a request, and repeats it after a temporary failure. `action` describes it in errors. */
static bool call(struct cloudflare *cf, const char *action, const char *method, const char *path,
	const json_t *payload, struct http_response *r)
{
	struct failure *f = &cf->ch->failure;
	AUTO_STRING url = text_format("%s%s", cf->api, path);
	AUTO_STRING body = payload ? must(json_dumps(payload, JSON_COMPACT)) : NULL;
	const struct http_request request = {
		.method = method,
		.url = url,
		.content_type = "application/json",
		.body = body,
		.bearer = cf->token,
		.allow_plain = true,
		.seconds = cf->is_failover ? FAILOVER_REQUEST_SECONDS : 0,
		.body_mib = cf->is_failover ? ZONE_PAGE_MIB : 0,
	};

	for (unsigned retries = 0;; retries++) {
		bool answered = http_send(cf->http, &request, r);
		unsigned seconds = r->retry_after ? r->retry_after : 1U << retries;

		if (answered && check_response(cf, action, r))
			return true;
		cf->error = classify(r);
		if (failure_is_final(f))
			return false;
		f->kind = FAILURE_DNS;
		if (answered && r->status != 429 && r->status < 500)
			return false;
		if (cf->is_failover || retries == RETRIES || seconds > RETRY_AFTER_MAX ||
			!channel_has_time(cf->ch, seconds))
			break;
		if (!channel_sleep(cf->ch, seconds * 1000ULL))
			return false;
	}
	if (r->status == 429 && !f->retry_after)
		f->retry_after = BLOCKED_SECONDS;
	return false;
}

/* Returns the response with one page of results. `path` must end with '?' or '&'. */
static json_t *get_page(
	struct cloudflare *cf, const char *action, const char *path, int size, int page)
{
	AUTO_STRING paged = text_format("%sper_page=%d&page=%d", path, size, page);
	AUTO_RESPONSE r = {0};

	if (!call(cf, action, "GET", paged, NULL, &r))
		return NULL;
	if (json_is_array(json_object_get(r.json, "result")))
		return json_incref(r.json);
	cf->error = CLOUDFLARE_UNAVAILABLE;
	fail(&cf->ch->failure, FAILURE_DNS, "cannot %s: Cloudflare's response has no list", action);
	return NULL;
}

static json_int_t count_pages(const json_t *response)
{
	return json_integer_value(
		json_object_get(json_object_get(response, "result_info"), "total_pages"));
}

/* Returns the results of every page. */
static json_t *list(struct cloudflare *cf, const char *action, const char *path, int size)
{
	json_auto_t *all = must(json_array());

	for (int page = 1; page <= PAGES_MAX; page++) {
		json_auto_t *response = get_page(cf, action, path, size, page);

		if (!response)
			return NULL;
		json_array_extend(all, json_object_get(response, "result"));
		if (page >= count_pages(response))
			return json_incref(all);
	}
	cf->error = CLOUDFLARE_REFUSED;
	fail(&cf->ch->failure, FAILURE_DNS,
		"cannot %s: Cloudflare has more than %d pages of results", action, PAGES_MAX);
	return NULL;
}

/* Returns a list that includes the zones with this name. DNS failover asks for a name without a zone
 * every minute, so it uses one request for all names if the token's zones fit on one page. */
static json_t *list_zones(struct cloudflare *cf, const char *name)
{
	AUTO_STRING action = text_format("look up the zone %s", name);
	AUTO_STRING path = text_format("/zones?name=%s&", name);

	if (cf->is_failover && !cf->first_zones)
		cf->first_zones = get_page(cf, "list the zones", "/zones?", PAGE_SIZE, 1);
	if (!cf->is_failover || count_pages(cf->first_zones) > 1)
		return list(cf, action, path, PAGE_SIZE);
	return json_incref(json_object_get(cf->first_zones, "result"));
}

/* Returns the zone that has exactly this name, or JSON null, borrowed. */
static const json_t *zone_named(struct cloudflare *cf, const char *name)
{
	json_t *best = json_object_get(cf->zones, name);
	json_auto_t *zones = NULL;

	if (best)
		return best;
	zones = list_zones(cf, name);
	if (!zones) {
		/* A valid token may always ask, and only sees fewer zones. */
		if (cf->error == CLOUDFLARE_REFUSED)
			cf->error = CLOUDFLARE_FINAL;
		return NULL;
	}
	best = json_null();
	for (size_t i = 0; i < json_array_size(zones); i++) {
		json_t *zone = json_array_get(zones, i);

		if (member_is(zone, "name", name) && text_is_base64url(member(zone, "id")) &&
			!member_is(best, "status", "active"))
			best = zone;
	}
	json_object_set(cf->zones, name, best);
	return json_object_get(cf->zones, name);
}

/* Prefers the closest active zone to the closest zone. */
const json_t *cloudflare_find_zone(struct cloudflare *cf, const char *name)
{
	const json_t *closest = NULL;

	for (const char *rest = name + (name[0] == '*' ? 2 : 0), *dot; (dot = strchr(rest, '.'));
		rest = dot + 1) {
		const json_t *zone = zone_named(cf, rest);

		if (!zone)
			return NULL;
		if (member_is(zone, "status", "active"))
			return zone;
		if (!closest && json_is_object(zone))
			closest = zone;
	}
	if (!closest) {
		cf->error = CLOUDFLARE_REFUSED;
		fail(&cf->ch->failure, FAILURE_DNS,
			"the Cloudflare API token has access to no zone that contains %s", name);
	}
	return closest;
}

json_t *cloudflare_list_records(struct cloudflare *cf, const char *zone)
{
	AUTO_STRING path = text_format("/zones/%s/dns_records?", zone);

	return list(cf, "list the zone's records", path, ZONE_PAGE_SIZE);
}

bool cloudflare_send_batch(
	struct cloudflare *cf, const char *zone, const char *action, const json_t *batch)
{
	AUTO_STRING path = text_format("/zones/%s/dns_records/batch", zone);
	AUTO_RESPONSE r = {0};

	return call(cf, action, "POST", path, batch, &r);
}

/* --- challenge records --- */

/* Returns the identifier of the zone, borrowed. */
static const char *use_zone(struct cloudflare *cf, const char *name)
{
	const char *id = member(cloudflare_find_zone(cf, name), "id");

	if (id)
		json_object_set_new(cf->used, id, json_true());
	return id;
}

bool cloudflare_add_zone(struct cloudflare *cf, const char *name)
{
	return use_zone(cf, name) != NULL;
}

bool cloudflare_create(
	struct cloudflare *cf, const char *owner, const char *name, const char *value)
{
	const char *zone = use_zone(cf, name);
	AUTO_STRING action = text_format("create the TXT record %s", name);
	AUTO_STRING path = zone ? text_format("/zones/%s/dns_records", zone) : NULL;
	json_auto_t *record = must(json_pack("{ss ss ss++ si ss+}", "type", "TXT", "name", name,
		"content", "\"", value, "\"", "ttl", TTL, "comment", COMMENT_PREFIX, owner));
	AUTO_RESPONSE r = {0};

	json_object_set_new(cf->values, value, json_true());
	/* The record exists already if a killed job had the same challenge, or a response was lost. */
	return zone && (call(cf, action, "POST", path, record, &r) ||
			       error_code(&r) == ERROR_IDENTICAL_RECORD ||
			       error_code(&r) == ERROR_RECORD_EXISTS);
}

/* The content may be in quotes. */
static bool has_own_value(const struct cloudflare *cf, const json_t *record)
{
	for (void *i = json_object_iter(cf->values); i; i = json_object_iter_next(cf->values, i)) {
		if (strstr(member_or(record, "content", ""), json_object_iter_key(i)))
			return true;
	}
	return false;
}

/* The next attempt has the same owner, and may be running already, also on another node. */
static bool is_removable(const struct cloudflare *cf, const json_t *record, const char *owner)
{
	const char *comment = member_or(record, "comment", "");
	int64_t created;

	if (!member_is(record, "type", "TXT") || !text_is_base64url(member(record, "id")) ||
		strncmp(comment, COMMENT_PREFIX, strlen(COMMENT_PREFIX)) != 0)
		return false;
	if (!text_parse_time(member(record, "created_on"), &created))
		created = cf->started;
	if (strcmp(comment + strlen(COMMENT_PREFIX), owner) == 0)
		return created <= cf->started || has_own_value(cf, record);
	return cf->started - created > ABANDONED_SECONDS;
}

static bool delete_record(struct cloudflare *cf, const char *zone, const json_t *record)
{
	AUTO_STRING action = text_format("delete the TXT record %s", member_or(record, "name", ""));
	AUTO_STRING path =
		text_format("/zones/%s/dns_records/%s", zone, member_or(record, "id", ""));
	AUTO_RESPONSE r = {0};

	return call(cf, action, "DELETE", path, NULL, &r) || r.status == 404;
}

/* Reads every page before the first deletion, which would shift the later pages. */
static bool clean_zone(struct cloudflare *cf, const char *zone, const char *owner)
{
	AUTO_STRING path = text_format(
		"/zones/%s/dns_records?type=TXT&comment.startswith=" COMMENT_PREFIX "&", zone);
	json_auto_t *records = list(cf, "list the TXT records", path, PAGE_SIZE);

	for (size_t i = 0; i < json_array_size(records); i++) {
		const json_t *record = json_array_get(records, i);

		if (is_removable(cf, record, owner) && !delete_record(cf, zone, record))
			return false;
	}
	return records != NULL;
}

bool cloudflare_remove(struct cloudflare *cf, const char *owner)
{
	bool ok = true;

	for (void *i = json_object_iter(cf->used); i; i = json_object_iter_next(cf->used, i))
		ok = clean_zone(cf, json_object_iter_key(i), owner) && ok;
	return ok;
}
