#include "data/http/folder.h"

#include "data/http/access/caching.h"
#include "data/http/chain.h"
#include "data/http/respond.h"
#include "files/protocol.h"
#include "http/bytes.h"
#include "runtime/access/folder.h"
#include "textbuf/textbuf.h"

enum { PROTECTED_NAMES_MAX = 4096, ROUTE_HEADERS_MAX = 8192 };

struct target {
	struct folder_request request;
	struct match_input in;
	bool is_rewritten;
	const char *path; /* decoded, within the folder; NULL: the request is outside it */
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

/* The route's path stands for the folder, and a rewritten path starts at the folder. Returns false if the
 * path cannot name a file. */
static bool find_target(struct http_exchange *x, struct span head, struct target *t)
{
	const struct config_listener *l = http_exchange_listener(x);

	t->request = (struct folder_request){&l->routes[x->route], &t->in};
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

/* A directory with too many protected names to leave out has no listing. */
static void put_listing(struct wire_writer *w, const struct target *t, const char *asked)
{
	uint8_t buf[PROTECTED_NAMES_MAX];
	struct wire_writer names = wire_write(buf, sizeof(buf));

	folder_write_protected_names(&t->request, t->path, &names);
	if (asked)
		folder_write_protected_names(&t->request, asked, &names);
	if (names.failed)
		return;
	wire_put_text(w, FILES_HEADER_LISTING ": ");
	wire_put_bytes(w, span_of(buf, wire_written(&names)));
	wire_put_text(w, "\r\n");
}

/* After a rewrite, the directory's files also have URLs below the path that the client has asked for. */
static void put_directory(struct wire_writer *w, struct target *t)
{
	const struct config_route *route = t->request.route;
	const char *asked = t->is_rewritten ? within_mount(route, t->received) : NULL;

	if (!text_ends(t->path, "/")) /* a rewrite has removed the slash */
		memcpy(strchr(t->decoded, '\0'), "/", sizeof("/"));
	/* A public entry for exactly one directory can only be meant for its index. */
	if (!(route->exact && route->is_public) &&
		(folder_protects(&t->request, t->path, FILES_INDEX) ||
			(asked && folder_protects(&t->request, asked, FILES_INDEX))))
		wire_put_text(w, FILES_HEADER_PROTECTED_INDEX ": 1\r\n");
	if (route->files->listing)
		put_listing(w, t, asked);
}

/* The path is encoded anew. It is decoded first, which limits its length. */
size_t http_folder_start_room(const struct http_exchange *x)
{
	size_t n = x->request.path.n;

	return ROUTE_HEADERS_MAX + 3 * (n < FILES_PATH_SIZE ? n : FILES_PATH_SIZE);
}

void http_folder_put_start(struct http_exchange *x, struct span head, struct wire_writer *w)
{
	const struct config_files *files = http_exchange_listener(x)->routes[x->route].files;
	struct span received = middleware_received_path(x);
	char age[TEXTBUF_U64_MAX];
	struct target t;

	if (!find_target(x, head, &t) || !t.path) {
		w->failed = true;
		return;
	}
	files_path_encode(w, span_str(t.path));
	wire_put_text(w, " HTTP/1.1\r\n" FILES_HEADER_MAX_AGE ": ");
	wire_put_bytes(
		w, span_of(age, (size_t)(textbuf_put_u64(age, files->max_age_ms / 1000) - age)));
	wire_put_text(w, "\r\n");
	if (received.p[received.n - 1] == '/')
		put_directory(w, &t);
	else
		put_redirect(w, received, x->request.query);
	if (files->fallback && !folder_protects(&t.request, files->fallback, "")) {
		wire_put_text(w, FILES_HEADER_FALLBACK ": ");
		files_path_encode(w, span_str(files->fallback));
		wire_put_text(w, "\r\n");
	}
	if (folder_has_other_routes(&t.request))
		wire_put_text(w, FILES_HEADER_EXACT ": 1\r\n");
}

bool http_folder_needs_header(struct span name)
{
	return http_is(name, "Accept") || http_is(name, "Range") ||
	       (name.n > 3 && http_is(span_of(name.p, 3), "If-"));
}
