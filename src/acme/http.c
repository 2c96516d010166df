#include "acme/http.h"

#include "acme/text.h"
#include "base/redact.h"
#include "config-build.h"

#include <curl/curl.h>
#include <stdlib.h>
#include <string.h>

enum { MIB = 1024 * 1024, CONNECT_SECONDS = 15, REQUEST_SECONDS = 60, CANCEL_CHECK_MS = 100 };

struct http {
	struct channel *ch;
	CURLM *multi;
};

/* The state of one request. */
struct transfer {
	struct http_response *response;
	size_t body_max;
	struct curl_slist *headers;
	char *retry_after, *date;
	char error[CURL_ERROR_SIZE];
};

struct http *http_new(struct channel *ch)
{
	struct http *http = must(malloc(sizeof(*http)));

	*http = (struct http){.ch = ch, .multi = must(curl_multi_init())};
	return http;
}

void http_free(struct http *http)
{
	curl_multi_cleanup(http->multi);
	free(http);
}

void http_response_clear(struct http_response *response)
{
	free(response->body);
	free(response->location);
	free(response->nonce);
	json_decref(response->json);
	*response = (struct http_response){0};
}

const char *http_response_cause(const struct http_response *response)
{
	const char *text = response->body + strspn(response->body, " \t\r\n");

	return *text && *text != '<' ? text : "no reason given";
}

static size_t on_body(char *data, size_t one, size_t size, void *arg)
{
	const struct transfer *t = arg;
	struct http_response *r = t->response;

	(void)one;
	if (size > t->body_max - r->size)
		return 0;
	r->body = must(realloc(r->body, r->size + size + 1));
	memcpy(r->body + r->size, data, size);
	r->size += size;
	r->body[r->size] = '\0';
	return size;
}

/* Stores the value in `*ret` if `line` starts with `name`. */
static void keep_header(const char *line, size_t size, const char *name, char **ret)
{
	size_t start = strlen(name);

	if (size < start || strncasecmp(line, name, start) != 0)
		return;
	while (start < size && (unsigned char)line[start] <= ' ')
		start++;
	while (size > start && (unsigned char)line[size - 1] <= ' ')
		size--;
	free(*ret);
	*ret = must(strndup(line + start, size - start));
	text_make_printable(*ret);
}

static size_t on_header(char *line, size_t one, size_t size, void *arg)
{
	struct transfer *t = arg;

	(void)one;
	keep_header(line, size, "Location:", &t->response->location);
	keep_header(line, size, "Replay-Nonce:", &t->response->nonce);
	keep_header(line, size, "Retry-After:", &t->retry_after);
	keep_header(line, size, "Date:", &t->date);
	return size;
}

static void add_header(struct transfer *t, const char *prefix, const char *value)
{
	AUTO_STRING line = text_format("%s%s", prefix, value);

	t->headers = must(curl_slist_append(t->headers, line));
}

static void configure(CURL *easy, const struct http_request *request, struct transfer *t)
{
	const char *ca_file = request->ca_file ? request->ca_file : getenv("SSL_CERT_FILE");

	curl_easy_setopt(easy, CURLOPT_URL, request->url);
	if (strcmp(request->method, "HEAD") == 0)
		curl_easy_setopt(easy, CURLOPT_NOBODY, 1L);
	else
		curl_easy_setopt(easy, CURLOPT_CUSTOMREQUEST, request->method);
	if (request->body) {
		curl_easy_setopt(easy, CURLOPT_POSTFIELDS, request->body);
		add_header(t, "Content-Type: ", request->content_type);
		add_header(t, "Expect:", "");
	}
	if (request->bearer)
		add_header(t, "Authorization: Bearer ", request->bearer);
	if (ca_file && *ca_file) {
		curl_easy_setopt(easy, CURLOPT_CAINFO, ca_file);
		curl_easy_setopt(easy, CURLOPT_CAPATH, NULL);
	}
	if (strncasecmp(request->url, "http://", 7) == 0) /* a proxy would see the token */
		curl_easy_setopt(easy, CURLOPT_PROXY, "");
	curl_easy_setopt(easy, CURLOPT_HTTPHEADER, t->headers);
	curl_easy_setopt(easy, CURLOPT_USERAGENT, "aegislb/" PACKAGE_VERSION);
	curl_easy_setopt(easy, CURLOPT_NOSIGNAL, 1L);
	curl_easy_setopt(easy, CURLOPT_CONNECTTIMEOUT, (long)CONNECT_SECONDS);
	curl_easy_setopt(easy, CURLOPT_TIMEOUT,
		(long)(request->seconds ? request->seconds : REQUEST_SECONDS));
	curl_easy_setopt(easy, CURLOPT_ERRORBUFFER, t->error);
	curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, on_body);
	curl_easy_setopt(easy, CURLOPT_WRITEDATA, t);
	curl_easy_setopt(easy, CURLOPT_HEADERFUNCTION, on_header);
	curl_easy_setopt(easy, CURLOPT_HEADERDATA, t);
}

static bool check_result(struct failure *f, const struct http_request *request, CURLcode code,
	const struct transfer *t)
{
	char shown[HTTP_SHOWN_URL_SIZE];

	if (code == CURLE_OK)
		return true;
	redact(request->url, shown, sizeof(shown));
	if (code == CURLE_WRITE_ERROR)
		return fail(f, FAILURE_CA, "the response of %s is larger than %zu MiB", shown,
			t->body_max / MIB);
	return fail(f, code == CURLE_SSL_CACERT_BADFILE ? FAILURE_CONFIG : FAILURE_NETWORK,
		"request to %s failed: %s", shown, *t->error ? t->error : curl_easy_strerror(code));
}

static bool run(struct http *http, const struct http_request *request, const struct transfer *t)
{
	const CURLMsg *done = NULL;
	CURLMcode code = CURLM_OK;
	int count;

	while (code == CURLM_OK) {
		if (!channel_poll(http->ch, NULL, 0, 0))
			return false;
		code = curl_multi_perform(http->multi, &count);
		done = curl_multi_info_read(http->multi, &count);
		if (done)
			return check_result(&http->ch->failure, request, done->data.result, t);
		if (code == CURLM_OK)
			code = curl_multi_poll(http->multi, NULL, 0, CANCEL_CHECK_MS, NULL);
	}
	return fail(&http->ch->failure, FAILURE_INTERNAL, "libcurl: %s", curl_multi_strerror(code));
}

/* Measures a date against the server's own clock, if the response gives it. */
static unsigned retry_after(const struct transfer *t)
{
	time_t now = t->date ? curl_getdate(t->date, NULL) : -1;

	return t->retry_after ? text_parse_retry_after(t->retry_after, now > 0 ? now : time(NULL))
			      : 0;
}

bool http_send(
	struct http *http, const struct http_request *request, struct http_response *response)
{
	struct transfer t = {.response = response,
		.body_max = (size_t)MIB * (request->body_mib ? request->body_mib : 1)};
	CURL *easy;
	bool ok;

	http_response_clear(response);
	if (strncasecmp(request->url, "https://", 8) != 0 &&
		!(request->allow_plain && strncasecmp(request->url, "http://", 7) == 0))
		return fail(&http->ch->failure, FAILURE_CA, "found the URL \"%s\", expected https",
			request->url);
	response->body = must(calloc(1, 1));
	easy = must(curl_easy_init());
	configure(easy, request, &t);
	must(curl_multi_add_handle(http->multi, easy) == CURLM_OK ? easy : NULL);
	ok = run(http, request, &t);
	if (ok) {
		curl_easy_getinfo(easy, CURLINFO_RESPONSE_CODE, &response->status);
		response->json = json_loadb(response->body, response->size, 0, NULL);
		response->retry_after = retry_after(&t);
	}
	curl_multi_remove_handle(http->multi, easy);
	curl_easy_cleanup(easy);
	curl_slist_free_all(t.headers);
	free(t.retry_after);
	free(t.date);
	return ok;
}
