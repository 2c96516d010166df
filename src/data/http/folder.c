#include "data/http/folder.h"

#include "data/http/access/caching.h"
#include "data/http/account.h"
#include "data/http/chain.h"
#include "data/http/respond.h"
#include "files/causes.h"
#include "files/protocol.h"
#include "http/bytes.h"
#include "runtime/access/folder.h"
#include "textbuf/textbuf.h"

enum { PROTECTED_NAMES_MAX = 40 << 10, ROUTE_HEADERS_MAX = 4096 };

struct target {
	struct folder_request request;
	const struct http_exchange *x;
	struct match_input in;
	bool has_other_routes;
	bool is_rewritten;
	const char *path; /* decoded, within the folder; NULL: the request is outside it */
	/* After a rewrite, files also have URLs by the path that the client has asked for. NULL otherwise. */
	const char *asked;
	char host[HOSTNAME_SIZE], decoded[FILES_PATH_SIZE + 1];
	char received[FILES_PATH_SIZE]; /* the decoded path before a rewrite */
};

/* Returns the rest of a decoded path after the one that stands for the folder, or NULL. */
static const char *within_mount(const struct config_route *route, const char *path)
{
	struct span mount = config_route_mount(route);
	size_t n = mount.n;

	/* An entry with an access rule also takes its path in other letter cases. */
	if (strlen(path) < n || !http_same(span_of(path, n), mount) || (path[n] && path[n] != '/'))
		return NULL;
	return path[n] ? path + n : "/";
}

static bool has_passed(const struct folder_request *q, const struct access_rule *rule)
{
	const struct http_exchange *x = ((const struct target *)q)->x; /* q is its first member */

	return x->chain && http_chain_has_passed(x, rule);
}

/* The route's path stands for the folder, and a rewritten path starts at the folder. Returns false if the
 * path cannot name a file. */
static bool find_target(struct http_exchange *x, struct span head, struct target *t)
{
	const struct config_listener *l = http_exchange_listener(x);

	t->request = (struct folder_request){&l->routes[x->route], &t->in, has_passed};
	t->x = x;
	t->in = http_exchange_match_input(x, &x->request, t->host);
	t->in.listener = l;
	t->in.head = &x->head;
	t->in.bytes = head;
	t->is_rewritten = http_chain_client_path(x, &(struct span){0});
	if (!files_path_decode(x->request.path, t->decoded))
		return false;
	if (t->is_rewritten && !files_path_decode(middleware_received_path(x), t->received))
		return false;
	t->path = t->is_rewritten ? t->decoded : within_mount(t->request.route, t->decoded);
	t->asked = t->is_rewritten ? within_mount(t->request.route, t->received) : NULL;
	return true;
}

/* A rewrite resolves these, which would give a directory a URL that no access rule expects. */
static bool has_dot_segment(const char *path)
{
	return strstr(path, "/./") || strstr(path, "/../");
}

bool http_folder_admit(struct http_exchange *x, struct span head)
{
	/* Like a 404, this is the site's own response, and no failure that anyone should repair. */
	static const struct http_local_response not_allowed = {
		.status = 405, .headers = {{"Allow", "GET, HEAD"}}};
	struct target t;

	x->is_private_file = http_caching_is_private(x);
	x->folder.is_admitted = true;
	x->folder.is_diagnosed = http_has_test_agent(x, head);
	if (x->request.method != HTTP_GET && x->request.method != HTTP_HEAD)
		http_respond_text(x, &not_allowed, "this route only serves files");
	else if (!find_target(x, head, &t))
		http_exchange_refuse(x, 400, END_REQUEST_MALFORMED, "the path cannot name a file");
	else if (!t.path || (t.is_rewritten && has_dot_segment(t.received)))
		http_exchange_refuse(x, 404, END_ANSWERED, NULL);
	else if (t.is_rewritten && folder_refuses_rewrite(&t.request, t.path))
		http_exchange_refuse(x, 403, END_REWRITE_REFUSED,
			"the rewritten path is protected by another route");
	else
		return true;
	return false;
}

/* --- the head --- */

/* It is relative, so it is also right behind a rewrite or another proxy. */
static void put_redirect(struct wire_writer *w, struct span path, struct span query)
{
	size_t at = path.n;

	while (at > 0 && path.p[at - 1] != '/')
		at--;
	wire_put_text(w, FILES_HEADER_REDIRECT ": ./");
	wire_put_bytes(w, span_of(path.p + at, path.n - at));
	wire_put_text(w, "/");
	wire_put_bytes(w, query);
	wire_put_text(w, "\r\n");
}

static void put_number(struct wire_writer *w, const char *start, uint64_t n)
{
	char text[TEXTBUF_U64_MAX];

	wire_put_text(w, start);
	wire_put_bytes(w, span_of(text, (size_t)(textbuf_put_u64(text, n) - text)));
	wire_put_text(w, "\r\n");
}

/* Tests whether the request may get the file whose path is its own plus `ending`. */
static bool may_get(const struct target *t, const char *ending)
{
	if (!t->has_other_routes)
		return true;
	if (!t->is_rewritten && text_eq(ending, FILES_PAGE_ENDING))
		return !folder_protects_page(&t->request, t->path);
	if (folder_is_opened_on_purpose(&t->request))
		return true;
	return !folder_protects(&t->request, t->path, ending) &&
	       !(t->asked && folder_protects(&t->request, t->asked, ending));
}

static bool may_get_file(const struct target *t, const char *path)
{
	return !t->has_other_routes || !folder_protects(&t->request, path, "");
}

/* Returns false if the directory has too many protected names to leave out. */
static __attribute__((noinline)) bool put_listing(struct wire_writer *w, const struct target *t)
{
	uint8_t buf[PROTECTED_NAMES_MAX];
	struct wire_writer names = wire_write(buf, sizeof(buf));

	folder_write_protected_names(&t->request, t->path, &names);
	if (t->asked)
		folder_write_protected_names(&t->request, t->asked, &names);
	if (names.failed)
		return false;
	wire_put_text(w, FILES_HEADER_LISTING ": ");
	wire_put_bytes(w, span_of(buf, wire_written(&names)));
	wire_put_text(w, "\r\n");
	return true;
}

/* Returns the directory's part of FILES_HEADER_MAY. */
static unsigned put_directory(struct wire_writer *w, struct target *t)
{
	unsigned may = 0;

	if (!text_ends(t->path, "/")) /* a rewrite has removed the slash */
		memcpy(strchr(t->decoded, '\0'), "/", sizeof("/"));
	if (!may_get(t, FILES_INDEX))
		wire_put_text(w, FILES_HEADER_PROTECTED_INDEX ": 1\r\n");
	if (may_get(t, FILES_OLD_INDEX))
		may |= FILES_MAY_GET_OLD_INDEX;
	if (t->request.route->files->listing && !put_listing(w, t))
		may |= FILES_LISTING_OVERFLOWS;
	return may;
}

static bool is_for_directory(const struct http_exchange *x)
{
	struct span received = middleware_received_path(x);

	return received.p[received.n - 1] == '/';
}

/* The path is encoded anew. It is decoded first, which limits its length. */
size_t http_folder_start_room(const struct http_exchange *x)
{
	const struct config_files *files = http_exchange_listener(x)->routes[x->route].files;
	size_t n = x->request.path.n;

	return ROUTE_HEADERS_MAX + 3 * (n < FILES_PATH_SIZE ? n : FILES_PATH_SIZE) +
	       middleware_received_path(x).n +
	       (files->listing && is_for_directory(x) ? PROTECTED_NAMES_MAX : 0);
}

void http_folder_put_start(struct http_exchange *x, struct span head, struct wire_writer *w)
{
	const struct config_files *files = http_exchange_listener(x)->routes[x->route].files;
	unsigned may = files->listing ? FILES_MAY_GET_SOURCE : 0;
	struct target t;

	if (!find_target(x, head, &t) || !t.path) {
		w->failed = true;
		return;
	}
	t.has_other_routes = folder_has_other_routes(&t.request);
	files_path_encode(w, span_str(t.path));
	put_number(w, " HTTP/1.1\r\n" FILES_HEADER_MAX_AGE ": ", files->max_age_ms / 1000);
	if (is_for_directory(x)) {
		may |= put_directory(w, &t);
	} else {
		put_redirect(w, middleware_received_path(x), x->request.query);
		may |= may_get(&t, FILES_PAGE_ENDING) ? FILES_MAY_GET_PAGE : 0;
	}
	if (!files->fallback) {
		may |= may_get_file(&t, FILES_NOT_FOUND) ? FILES_MAY_GET_NOT_FOUND : 0;
	} else if (may_get_file(&t, files->fallback)) {
		wire_put_text(w, FILES_HEADER_FALLBACK ": ");
		files_path_encode(w, span_str(files->fallback));
		wire_put_text(w, "\r\n");
	}
	put_number(w, FILES_HEADER_MAY ": ", may);
	if (t.has_other_routes)
		wire_put_text(w, FILES_HEADER_EXACT ": 1\r\n");
}

bool http_folder_needs_header(struct span name)
{
	return http_is(name, "Accept") || http_is(name, "Range") ||
	       (name.n > 3 && http_is(span_of(name.p, 3), "If-"));
}

/* --- the response --- */

void http_folder_edit_response(struct http_exchange *x, struct http_response *response)
{
	const struct http_head *h = &x->head;

	if (x->is_private_file)
		http_caching_mark_private(x, response);
	if (response->status == 304 && response->upstream->has_length) { /* for `compress` */
		response->omits_length = true;
		http_edits_drop_received(&response->edits, span_str("Content-Type"));
	}
	if (response->status < 400)
		return;
	for (const struct http_field *f = h->fields; f < h->fields + h->n_fields; f++)
		if (http_is(http_part(response->head, f->name), FILES_HEADER_CAUSE))
			x->folder.cause =
				(uint8_t)files_cause_named(http_part(response->head, f->value));
	http_edits_drop_received(&response->edits, span_str(FILES_HEADER_CAUSE));
}
