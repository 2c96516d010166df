#include "acme/job.h"

#include "acme/pki.h"
#include "acme/text.h"
#include "base/hostname.h"
#include "base/textfile.h"
#include "url/url.h"

#include <curl/curl.h>
#include <errno.h>
#include <string.h>

enum { SECONDS_MAX = 86400, SECRET_MAX = 4096, DNS_PORT = 53, TTL_MAX = 86400 };

static bool is_absent(const json_t *value)
{
	return !value || json_is_null(value) ||
	       (json_is_string(value) && !json_string_length(value));
}

/* These readers leave `*ret` unchanged if the member is absent. */
static bool read_string(const json_t *object, const char *key, const char **ret, struct failure *f)
{
	const json_t *value = json_object_get(object, key);

	if (is_absent(value))
		return true;
	*ret = json_string_value(value);
	return *ret || fail(f, FAILURE_CONFIG, "%s: expected a string", key);
}

static bool read_seconds(const json_t *object, const char *key, unsigned *ret, struct failure *f)
{
	const json_t *value = json_object_get(object, key);
	double seconds = json_number_value(value);

	if (is_absent(value))
		return true;
	if (!json_is_number(value) || seconds < 0 || seconds > SECONDS_MAX)
		return fail(f, FAILURE_CONFIG, "%s: expected 0 to %d seconds", key, SECONDS_MAX);
	*ret = (unsigned)(seconds + 0.999);
	return true;
}

static bool read_secret(
	const json_t *object, const char *key, struct job_secret *ret, struct failure *f)
{
	AUTO_STRING file_key = text_format("%s_file", key);

	if (!read_string(object, key, &ret->value, f) ||
		!read_string(object, file_key, &ret->file, f))
		return false;
	return !ret->value != !ret->file ||
	       fail(f, FAILURE_CONFIG, "expected exactly one of %s and %s", key, file_key);
}

/* libcurl reads the host, because it will connect to it, and decodes spellings such as 127.1. */
static bool is_loopback_http(const char *text)
{
	CURLU *url = must(curl_url());
	char *host = NULL;
	struct addr ip;
	bool loopback =
		url_split(text).is_http && curl_url_set(url, CURLUPART_URL, text, 0) == CURLUE_OK &&
		curl_url_get(url, CURLUPART_HOST, &host, 0) == CURLUE_OK &&
		(strcmp(host, "localhost") == 0 || strcmp(host, "[::1]") == 0 ||
			(addr_parse_ip(host, &ip) && ip.family == AF_INET && ip.ip[0] == 127));

	curl_free(host);
	curl_url_cleanup(url);
	return loopback;
}

static bool read_resolvers(const json_t *list, struct job_dns *dns, struct failure *f)
{
	if (is_absent(list))
		return true;
	if (!json_is_array(list) || json_array_size(list) > JOB_RESOLVERS_MAX)
		return fail(f, FAILURE_CONFIG,
			"resolvers: expected an array of at most %d addresses", JOB_RESOLVERS_MAX);
	for (size_t i = 0; i < json_array_size(list); i++) {
		const char *text = json_string_value(json_array_get(list, i));
		struct addr *resolver = &dns->resolvers[dns->n_resolvers++];

		if (text && addr_parse_ip(text, resolver))
			resolver->port = DNS_PORT;
		else if (!text || !addr_parse(text, false, resolver))
			return fail(f, FAILURE_CONFIG,
				"resolvers: found \"%s\", expected IP or IP:PORT",
				text ? text : "");
	}
	return true;
}

static bool read_dns(const json_t *json, struct job_dns *dns, struct failure *f)
{
	dns->api_url = "https://api.cloudflare.com/client/v4";
	dns->propagation_timeout = 120;
	dns->propagation_delay = 5;
	if (!read_resolvers(json_object_get(json, "resolvers"), dns, f) ||
		!read_seconds(json, "propagation_timeout", &dns->propagation_timeout, f) ||
		!read_seconds(json, "propagation_delay", &dns->propagation_delay, f))
		return false;
	if (member_is(json, "provider", "exec")) {
		dns->program = member_or(json, "program", "");
		return dns->program[0] == '/' ||
		       fail(f, FAILURE_CONFIG, "program: found \"%s\", expected an absolute path",
			       dns->program);
	}
	if (!member_is(json, "provider", "cloudflare"))
		return fail(f, FAILURE_CONFIG,
			"provider: found \"%s\", expected cloudflare or exec",
			member_or(json, "provider", ""));
	if (!read_secret(json, "token", &dns->token, f) ||
		!read_string(json, "api_url", &dns->api_url, f))
		return false;
	return url_split(dns->api_url).is_https || is_loopback_http(dns->api_url) ||
	       fail(f, FAILURE_CONFIG,
		       "api_url: expected an https URL, or http with a loopback address");
}

static bool add_name(struct job *job, const char *name, struct failure *f)
{
	const char *base = strncmp(name, "*.", 2) == 0 ? name + 2 : name;
	char normal[HOSTNAME_SIZE];

	if (hostname_normalize(span_str(base), normal) < 0 || strcmp(normal, base) != 0 ||
		(job->kind == JOB_ORDER && hostname_is_address(span_str(normal))))
		return fail(f, FAILURE_CONFIG,
			"names: found \"%s\", expected a lower-case DNS name", name);
	if (base != name && job->kind == JOB_ORDER && !job_uses(job, "dns-01"))
		return fail(f, FAILURE_CONFIG, "the wildcard %s needs the dns-01 challenge", name);
	for (size_t i = 0; i < job->n_names; i++) {
		if (strcmp(job->names[i], name) == 0)
			return true;
	}
	job->names[job->n_names++] = name;
	return true;
}

/* Let's Encrypt refuses an order with both a wildcard and a name that it covers. */
static void drop_covered_names(struct job *job)
{
	const struct job all = *job;

	job->n_names = 0;
	for (size_t i = 0; i < all.n_names; i++) {
		const char *name = all.names[i];
		bool is_covered = false;

		for (size_t k = 0; k < all.n_names; k++)
			is_covered |= k != i && all.names[k][0] == '*' &&
				      text_eq(all.names[k] + 1, strchr(name, '.'));
		if (!is_covered)
			job->names[job->n_names++] = name;
	}
}

static bool read_names(const json_t *list, struct job *job, struct failure *f)
{
	if (json_array_size(list) == 0 || json_array_size(list) > JOB_NAMES_MAX)
		return fail(f, FAILURE_CONFIG, "names: found %zu, expected 1 to %d",
			json_array_size(list), JOB_NAMES_MAX);
	for (size_t i = 0; i < json_array_size(list); i++) {
		const char *name = json_string_value(json_array_get(list, i));

		if (!add_name(job, name ? name : "", f))
			return false;
	}
	job->requested = list;
	if (job->kind == JOB_ORDER || job->kind == JOB_ISSUE)
		drop_covered_names(job);
	return true;
}

static bool read_eab(const json_t *eab, struct job *job, struct failure *f)
{
	if (is_absent(eab))
		return true;
	job->eab_key_id = member(eab, "key_id");
	if (!job->eab_key_id)
		return fail(f, FAILURE_CONFIG, "eab: key_id is missing");
	return read_secret(eab, "hmac_key", &job->eab_key, f);
}

static bool read_key_type(const json_t *json, struct job *job, struct failure *f)
{
	job->key_type = "ec256";
	if (!read_string(json, "key_type", &job->key_type, f))
		return false;
	return pki_is_key_type(job->key_type) ||
	       fail(f, FAILURE_CONFIG,
		       "key_type: found \"%s\", expected ec256, ec384, rsa2048, rsa3072 or rsa4096",
		       job->key_type);
}

static bool read_order(const json_t *json, struct job *job, struct failure *f)
{
	job->challenge = member_or(json, "challenge", "");
	job->agree_tos = json_is_true(json_object_get(json, "agree_tos"));
	if (!job_uses(job, "dns-01") && !job_uses(job, "http-01") && !job_uses(job, "tls-alpn-01"))
		return fail(f, FAILURE_CONFIG,
			"challenge: found \"%s\", expected dns-01, http-01 or tls-alpn-01",
			job->challenge);
	if (!read_names(json_object_get(json, "names"), job, f) ||
		!read_string(json, "email", &job->email, f) ||
		!read_string(json, "account_key", &job->account_key, f) ||
		!read_string(json, "account_url", &job->account_url, f) ||
		!read_string(json, "profile", &job->profile, f) || !read_key_type(json, job, f) ||
		!read_eab(json_object_get(json, "eab"), job, f))
		return false;
	return !job_uses(job, "dns-01") || read_dns(json_object_get(json, "dns"), &job->dns, f);
}

static bool check_change(const struct job *job, const json_t *change, struct failure *f)
{
	json_int_t ttl = json_integer_value(json_object_get(change, "ttl"));
	bool is_listed = false;

	for (size_t i = 0; i < job->n_names; i++)
		is_listed |= member_is(change, "name", job->names[i]);
	if (!is_listed)
		return fail(f, FAILURE_CONFIG,
			"changes: found \"%s\", expected a name of dns_failover.names",
			member_or(change, "name", ""));
	if (strlen(member_or(change, "comment", "")) > JOB_COMMENT_MAX)
		return fail(
			f, FAILURE_CONFIG, "comment: expected at most %d bytes", JOB_COMMENT_MAX);
	if (member_is(change, "action", "mark") || member_is(change, "action", "delete"))
		return text_is_base64url(member(change, "id")) ||
		       fail(f, FAILURE_CONFIG, "id: expected the identifier of a record");
	if (!member_is(change, "action", "add"))
		return fail(f, FAILURE_CONFIG, "action: expected add, mark or delete");
	if (!addr_parse_ip(member_or(change, "address", ""), &(struct addr){0}))
		return fail(f, FAILURE_CONFIG, "address: expected an IP address");
	return (ttl >= 1 && ttl <= TTL_MAX) ||
	       fail(f, FAILURE_CONFIG, "ttl: expected 1 to %d seconds", TTL_MAX);
}

static bool read_records_job(const json_t *json, struct job *job, struct failure *f)
{
	if (!read_names(json_object_get(json, "names"), job, f) ||
		!read_dns(json_object_get(json, "dns"), &job->dns, f))
		return false;
	if (job->dns.program)
		return fail(f, FAILURE_CONFIG, "provider: found \"exec\", expected cloudflare");
	job->zones = json_object_get(json, "zones");
	if (job->kind == JOB_READ_RECORDS)
		return true;
	job->changes = json_object_get(json, "changes");
	if (!json_is_array(job->changes) || json_array_size(job->changes) > JOB_CHANGES_MAX)
		return fail(f, FAILURE_CONFIG, "changes: expected an array of at most %d changes",
			JOB_CHANGES_MAX);
	for (size_t i = 0; i < json_array_size(job->changes); i++) {
		if (!check_change(job, json_array_get(job->changes, i), f))
			return false;
	}
	return true;
}

bool job_parse(const json_t *json, struct job *job, struct failure *f)
{
	json_int_t version = json_integer_value(json_object_get(json, "version"));

	*job = (struct job){.kind = JOB_RENEWAL_INFO, .timeout = 900};
	if (version != JOB_VERSION)
		return fail(f, FAILURE_CONFIG,
			"version: found %lld, expected %d (aegislb and aegislb-acme must be of the "
			"same release)",
			(long long)version, JOB_VERSION);
	if (!read_string(json, "directory", &job->directory, f) ||
		!read_string(json, "ca_file", &job->ca_file, f) ||
		!read_string(json, "certificate", &job->certificate, f) ||
		!read_seconds(json, "timeout", &job->timeout, f))
		return false;
	if (member_is(json, "job", "issue")) {
		job->kind = JOB_ISSUE;
		job->roots = json_object_get(json, "roots");
		return read_names(json_object_get(json, "names"), job, f) &&
		       read_key_type(json, job, f);
	}
	if (member_is(json, "job", "read_records") || member_is(json, "job", "change_records")) {
		job->kind = member_is(json, "job", "read_records") ? JOB_READ_RECORDS
								   : JOB_CHANGE_RECORDS;
		return read_records_job(json, job, f);
	}
	if (!url_split(job->directory).is_https)
		return fail(f, FAILURE_CONFIG, "directory: expected an https URL");
	if (member_is(json, "job", "order")) {
		job->kind = JOB_ORDER;
		return read_order(json, job, f);
	}
	if (!member_is(json, "job", "renewal_info"))
		return fail(f, FAILURE_CONFIG,
			"job: found \"%s\", expected order, renewal_info, issue, read_records or "
			"change_records",
			member_or(json, "job", ""));
	return job->certificate || fail(f, FAILURE_CONFIG, "certificate is missing");
}

bool job_uses(const struct job *job, const char *challenge)
{
	return text_eq(job->challenge, challenge);
}

char *job_read_secret(const struct job_secret *secret, const char *what, struct failure *f)
{
	struct textfile file = {0};
	char text[SECRET_MAX + 1];
	int error = secret->file
			    ? textfile_read(secret->file, SECRET_MAX, TEXTFILE_NORMALIZE, &file)
			    : 0;
	struct span raw = secret->file ? span_of(file.text, file.size) : span_str(secret->value);
	bool valid, fits = error != EFBIG && raw.n <= SECRET_MAX;
	size_t start = 0, end = fits ? textfile_normalize(raw, text) : 0;

	textfile_release(&file);
	if (error && fits) {
		fail(f, FAILURE_CONFIG, "cannot read the %s from %s: %s", what, secret->file,
			textfile_error(error, NULL));
		return NULL;
	}
	while (end > start && text[end - 1] == '\n')
		end--;
	while (start < end && text[start] == '\n')
		start++;
	valid = start < end;
	for (size_t i = start; i < end; i++)
		valid = valid && text[i] > ' ' && text[i] <= '~';
	if (valid)
		return text_format("%.*s", (int)(end - start), text + start);
	fail(f, FAILURE_CONFIG, "%s %s; expected only the %s, on one line and without spaces",
		secret->file ? secret->file : "the setting",
		start == end && fits ? "is empty" : "has other text", what);
	return NULL;
}
