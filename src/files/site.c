#include "config-build.h"

#include "files/site.h"

#include "files/media_types.h"
#include "files/php.h"
#include "files/protocol.h"
#include "http/bytes.h"

#include <errno.h>
#include <unistd.h>

struct exchange {
	struct files_site *site;
	const struct files_request *request;
	struct files_response *response;
	char path[FILES_PATH_SIZE + sizeof("/" FILES_INDEX)]; /* decoded */
};

static struct files_entry look_up(const struct exchange *x)
{
	return files_cursor_lookup(&x->site->cursor, x->path, x->request->exact.p != NULL);
}

/* --- errors --- */

static void refuse(struct exchange *x, enum files_cause cause)
{
	struct files_entry e;

	if (files_causes[cause].status != 404 || !(x->request->may & FILES_MAY_GET_NOT_FOUND))
		return files_response_error(x->response, cause);
	memcpy(x->path, FILES_NOT_FOUND, sizeof(FILES_NOT_FOUND));
	e = look_up(x);
	if (!files_is_regular(&e)) {
		files_entry_release(&e);
		return files_response_error(x->response, cause);
	}
	x->response->cause = cause;
	files_response_file(x->response, &(struct files_content){.entry = &e,
						 .type = files_media_type(x->path).name,
						 .selection = {404, 0, (uint64_t)e.st.st_size}});
}

/* --- files --- */

/* Returns FILES_CAUSE_NONE if the response has taken the entry's descriptor. */
static enum files_cause send_file(
	struct exchange *x, const struct files_entry *e, uint64_t max_age_s)
{
	const struct files_request *q = x->request;
	struct files_media_type type = files_media_type(x->path);
	struct files_content c = {.entry = e, .type = type.name, .max_age_s = max_age_s};
	const char *tag = NULL;

	if (!(q->may & FILES_MAY_GET_SOURCE) && files_is_php_source(x->path, e->fd))
		return FILES_CAUSE_SOURCE;
	if (type.is_generated && e->st.st_size <= FILES_TAGGED_MAX) {
		tag = files_content_tag(&x->site->tags, e->fd, &e->st, x->site->now);
		if (!tag)
			return FILES_CAUSE_STORAGE;
	}
	c.validators = files_validators_of(
		e->st.st_mtime, (uint64_t)e->st.st_size, tag, x->site->now.tv_sec);
	c.selection = files_select(q, &c.validators);
	c.describes_unsent = !q->if_none_match.p; /* so that `compress` knows which tag is right */
	files_response_file(x->response, &c);
	return FILES_CAUSE_NONE;
}

/* Responds for x->path, and releases the entry. A directory counts as missing. */
static void send_entry(struct exchange *x, struct files_entry *e, uint64_t max_age_s)
{
	enum files_cause cause = files_is_directory(e) ? FILES_CAUSE_MISSING : e->cause;

	if (!cause)
		cause = send_file(x, e, max_age_s);
	if (!cause)
		return;
	files_entry_release(e);
	refuse(x, cause);
}

/* --- missing paths --- */

/* A wildcard does not count, because browsers send one for scripts and images. */
static bool accepts_html(struct span list)
{
	for (struct span range; http_next_word(&list, &range);) {
		if (!http_is(http_trim(http_take_until(&range, ';')), "text/html"))
			continue;
		if (!http_is(http_trim(http_take_until(&range, '=')), "q"))
			return true;
		while (range.n > 0 && (range.p[range.n - 1] == '0' || range.p[range.n - 1] == '.'))
			range.n--;
		return range.n > 0;
	}
	return false;
}

static void send_fallback(struct exchange *x, enum files_cause cause)
{
	const struct files_request *q = x->request;
	struct files_entry e;

	x->response->varies = q->fallback.p && strchr(strrchr(x->path, '/'), '.');
	if ((x->response->varies && !accepts_html(q->accept)) ||
		!files_path_decode(q->fallback, x->path) || files_path_is_hidden(x->path))
		return refuse(x, cause);
	e = look_up(x);
	if (e.cause == FILES_CAUSE_MISSING || files_is_directory(&e))
		e.cause = FILES_CAUSE_FALLBACK;
	send_entry(x, &e, 0);
}

/* --- directories --- */

/* Appends the name of the directory's index to x->path. */
static struct files_entry find_index(struct exchange *x)
{
	char *end = strchr(x->path, '\0');
	struct files_entry index;

	if (end[-1] != '/')
		*end++ = '/';
	memcpy(end, FILES_INDEX, sizeof(FILES_INDEX));
	index = look_up(x);
	if (index.cause != FILES_CAUSE_MISSING)
		return index;
	memcpy(end, FILES_OLD_INDEX, sizeof(FILES_OLD_INDEX));
	return look_up(x);
}

static void send_listing(struct exchange *x, const struct files_entry *directory)
{
	if (!(directory->st.st_mode & S_IROTH))
		return refuse(x, FILES_CAUSE_PRIVATE);
	x->response->listing = files_listing_new(
		x->site->cursor.root, directory->fd, x->path, x->request->listing);
	if (x->response->listing)
		files_response_list(x->response);
	else
		refuse(x, files_cause_of_errno(errno));
}

static void send_directory(struct exchange *x, const struct files_entry *directory)
{
	const struct files_request *q = x->request;
	struct files_entry index = find_index(x);
	char *name = strrchr(x->path, '/') + 1;
	bool may_get_index = text_eq(name, FILES_INDEX) ? !q->protected_index.p
							: q->may & FILES_MAY_GET_OLD_INDEX;

	if (index.cause == FILES_CAUSE_MISSING) {
		*name = '\0';
		if (q->listing.p)
			return send_listing(x, directory);
		return q->may & FILES_LISTING_OVERFLOWS ? refuse(x, FILES_CAUSE_RULES)
							: send_fallback(x, FILES_CAUSE_NO_INDEX);
	}
	if (may_get_index)
		return send_entry(x, &index, q->max_age_s);
	/* Under its own URL, the visitor meets its access rule. */
	files_entry_release(&index);
	files_response_redirect(x->response, 302, span_str(""), name, span_str(""));
}

/* --- pages without their ending --- */

static bool has_index(struct exchange *x)
{
	char *end = strchr(x->path, '\0');
	struct files_entry index = find_index(x);

	*end = '\0';
	files_entry_release(&index);
	return index.cause != FILES_CAUSE_MISSING;
}

/* The Location for a directory is "./NAME/" and the query. */
static void redirect_to_page(struct exchange *x)
{
	struct span query = x->request->redirect, start = query;

	http_take_until(&query, '/');
	start.n = (size_t)(query.p - start.p);
	start.n += http_take_until(&query, '/').n;
	files_response_redirect(x->response, 302, start, FILES_PAGE_ENDING, query);
}

/* Returns false if there is no page for x->path, which then stays as it was. */
static bool send_page(struct exchange *x)
{
	char *end = strchr(x->path, '\0');
	struct files_entry page = {.cause = FILES_CAUSE_MISSING, .fd = -1};

	memcpy(end, FILES_PAGE_ENDING, sizeof(FILES_PAGE_ENDING));
	if (x->request->redirect.p && !files_path_is_hidden(x->path))
		page = look_up(x);
	if (files_is_directory(&page) || files_causes[page.cause].is_ordinary) {
		*end = '\0';
		files_entry_release(&page);
		return false;
	}
	if (x->request->may & FILES_MAY_GET_PAGE) {
		send_entry(x, &page, x->request->max_age_s);
	} else {
		files_entry_release(&page);
		redirect_to_page(x);
	}
	return true;
}

/* --- requests --- */

static void send_path(struct exchange *x)
{
	const struct files_request *q = x->request;
	struct files_entry e;

	if (files_path_is_hidden(x->path))
		return refuse(x, FILES_CAUSE_HIDDEN);
	e = look_up(x);
	if (e.cause == FILES_CAUSE_MISSING) {
		if (!send_page(x))
			send_fallback(x, FILES_CAUSE_MISSING);
		return;
	}
	if (!files_is_directory(&e))
		return send_entry(x, &e, q->max_age_s);
	if (!q->redirect.p)
		send_directory(x, &e);
	else if (has_index(x) || !send_page(x))
		files_response_redirect(x->response, 301, q->redirect, "", span_str(""));
	files_entry_release(&e);
}

struct files_response files_respond(struct files_site *site, const struct files_request *q)
{
	struct files_response r = {
		.is_head = q && q->is_head, .is_last = !q || q->is_last, .fd = -1};
	struct exchange x;

	x.site = site;
	x.request = q;
	x.response = &r;
	if (q && files_path_decode(q->path, x.path))
		send_path(&x);
	else
		files_response_malformed(&r);
	return r;
}
