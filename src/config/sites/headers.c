#include "config/sites/headers.h"

#include "http/field.h"
#include "http/reply.h"

struct header_list {
	const struct config_header *all;
	size_t n;
};

/* The edits of one direction. Workers apply `remove` first. */
struct edits {
	struct header_list set, remove;
};

/* What an entry has written for one direction, and what it may take from its site. */
struct merge {
	struct edits own, site;
	bool skips_caching;
};

static bool has_same_name(const struct config_header *a, const struct config_header *b)
{
	return http_field_same(span_str(a->name), span_str(b->name));
}

/* An entry that only adds a line keeps the site's, which may be what replaces the client's. */
static bool keeps_set(const struct merge *m, const struct config_header *h)
{
	for (size_t i = 0; i < m->own.set.n; i++)
		if (has_same_name(&m->own.set.all[i], h) && !m->own.set.all[i].add)
			return false;
	for (size_t i = 0; i < m->own.remove.n; i++)
		if (has_same_name(&m->own.remove.all[i], h))
			return false;
	return !(m->skips_caching && http_is_caching_header(span_str(h->name)));
}

/* A removal precedes what the entry sets, so it only conflicts with a regex, which needs the received lines. */
static bool keeps_removal(const struct merge *m, const struct config_header *h)
{
	for (size_t i = 0; i < m->own.set.n; i++)
		if (has_same_name(&m->own.set.all[i], h) && m->own.set.all[i].regex)
			return false;
	for (size_t i = 0; i < m->own.remove.n; i++)
		if (has_same_name(&m->own.remove.all[i], h))
			return false;
	return true;
}

static struct edits merged(struct arena *a, const struct merge *m)
{
	struct config_header *set = arena_array(a, m->site.set.n + m->own.set.n, sizeof(*set));
	struct config_header *remove =
		arena_array(a, m->site.remove.n + m->own.remove.n, sizeof(*remove));
	struct edits e = {{set, 0}, {remove, 0}};

	for (size_t i = 0; i < m->site.set.n; i++)
		if (keeps_set(m, &m->site.set.all[i]))
			set[e.set.n++] = m->site.set.all[i];
	for (size_t i = 0; i < m->own.set.n; i++)
		set[e.set.n++] = m->own.set.all[i];
	for (size_t i = 0; i < m->site.remove.n; i++)
		if (keeps_removal(m, &m->site.remove.all[i]))
			remove[e.remove.n++] = m->site.remove.all[i];
	for (size_t i = 0; i < m->own.remove.n; i++)
		remove[e.remove.n++] = m->own.remove.all[i];
	return e;
}

/* Empties `own` if it is only a copy of the site's list `key`, and `of_site` if the entry has turned that off with an
 * empty list. */
static void separate(const struct site *s, size_t i, const char *key, struct header_list *own,
	struct header_list *of_site)
{
	const config_setting_t *list =
		config_member(config_member(site_setting(s, i), "headers"), key);

	if (!list || config_note(s->reader, list)->is_dropped)
		own->n = 0;
	else if (own->n == 0)
		of_site->n = 0;
}

static struct edits request_edits(const struct config_headers *h)
{
	return (struct edits){
		{h->request_set, h->n_request_set}, {h->request_remove, h->n_request_remove}};
}

static struct edits response_edits(const struct config_headers *h)
{
	return (struct edits){
		{h->response_set, h->n_response_set}, {h->response_remove, h->n_response_remove}};
}

void site_merge_headers(const struct site *s, size_t i, struct config_headers *h)
{
	const struct config_headers *of_site = &s->routes[0].middleware->headers;
	struct merge request = {request_edits(h), request_edits(of_site), false};
	struct merge response = {response_edits(h), response_edits(of_site), false};
	struct edits in, out;

	if (!site_entry_sets(s, i, "headers"))
		return;
	separate(s, i, "request_set", &request.own.set, &request.site.set);
	separate(s, i, "request_remove", &request.own.remove, &request.site.remove);
	separate(s, i, "response_set", &response.own.set, &response.site.set);
	separate(s, i, "response_remove", &response.own.remove, &response.site.remove);
	/* The site's request headers may be credentials, which are meant for admitted clients. */
	if (s->routes[i].is_public && request.own.set.n > 0)
		request.site.set.n = 0;
	/* The site's lifetime could let a cache store the private responses of such an entry. */
	response.skips_caching = response.own.set.n > 0;
	in = merged(s->reader->arena, &request);
	out = merged(s->reader->arena, &response);
	*h = (struct config_headers){
		.request_set = in.set.all,
		.n_request_set = in.set.n,
		.request_remove = in.remove.all,
		.n_request_remove = in.remove.n,
		.response_set = out.set.all,
		.n_response_set = out.set.n,
		.response_remove = out.remove.all,
		.n_response_remove = out.remove.n,
	};
}
