/* Decides which responses are compressed, and edits their heads. body.c compresses them. */
#include "base/sparse.h"
#include "data/io/loop.h"
#include "data/middleware/compress/body.h"
#include "data/middleware/compress/etag.h"
#include "http/bytes.h"

#include <stdlib.h>

enum { ETAG_MAX = 1024 }; /* a longer tag is only made weak */

struct compression {
	struct compress_body body;
	struct compress_choice choice;
	struct http_buffer *held_tags; /* the client's If-None-Match, if a 304 may need it */
	bool has_tags;		       /* it has sent that header */
	bool has_credentials;	       /* the request shows who the client is */
};

static void worker_free(void *shared)
{
	struct compress_worker *w = shared;

	if (w->encoders)
		encoder_pool_free(w->encoders);
	free(w->piece);
	free(w);
}

static void *worker_new(const struct middleware_deps *deps)
{
	struct compress_worker *w = malloc(sizeof(*w));

	if (!w)
		return NULL;
	*w = (struct compress_worker){.encoders = encoder_pool_new(),
		.copies = deps->copies,
		.piece = sparse_new(COMPRESS_PIECE_ROOM, 1)};
	if (w->encoders && w->piece)
		return w;
	worker_free(w);
	return NULL;
}

/* --- ETags --- */

static void mark_etag(struct http_response *response, const struct http_field *field)
{
	struct span name = http_part(response->head, field->name);
	struct span value = http_part(response->head, field->value);
	uint8_t marked[ETAG_MAX + ETAG_GROWTH];
	size_t n = value.n <= ETAG_MAX ? etag_mark(value, marked) : 0;

	if (n > 0)
		http_edits_replace(&response->edits, field, name, span_of(marked, n));
	else if (value.p[0] == '"')
		http_edits_rewrite(&response->edits, field, name, span_str("W/"));
}

/* A cache finds the response that a 304 confirms by its ETag, so it gets the form that it has sent. */
static void confirm_etag(const struct compression *c, struct http_response *response)
{
	const struct http_head *h = &c->body.x->head;

	for (const struct http_field *f = h->fields; f < h->fields + h->n_fields; f++) {
		struct span name = http_part(response->head, f->name);
		enum etag_form form;

		if (!http_is(name, "etag"))
			continue;
		form = etag_find(
			http_buffer_held(c->held_tags), http_part(response->head, f->value));
		if (form == ETAG_MARKED)
			mark_etag(response, f);
		else if (
			form ==
			ETAG_WEAKENED) /* the form of a long tag, and of tags that caches still hold */
			http_edits_rewrite(&response->edits, f, name, span_str("W/"));
	}
}

static void hold_tags(struct compression *c, struct span list)
{
	struct http_edits *edits = &c->body.x->request_edits;

	if (http_buffer_reserve(edits->pool, &c->held_tags, list.n))
		http_buffer_put(c->held_tags, list);
	else
		edits->failed = true;
}

/* Gives the server the tags that it has issued. Returns whether the header had a marked one. */
static bool restore_tags(struct http_edits *edits, const struct http_field *field, struct span head)
{
	struct span value = http_part(head, field->value);
	struct http_buffer *restored = NULL;
	size_t n;

	if (!http_buffer_reserve(edits->pool, &restored, value.n)) {
		edits->failed = true;
		return false;
	}
	n = etag_restore(value, restored->bytes);
	if (n < value.n)
		http_edits_replace(
			edits, field, http_part(head, field->name), span_of(restored->bytes, n));
	http_buffer_drop(edits->pool, &restored);
	return n < value.n;
}

static bool is_condition(struct span name)
{
	return http_is(name, "if-none-match") || http_is(name, "if-match") ||
	       http_is(name, "if-range") || http_is(name, "if");
}

static void restore_conditions(struct compression *c, struct span head)
{
	struct http_exchange *x = c->body.x;

	for (const struct http_field *f = x->head.fields; f < x->head.fields + x->head.n_fields;
		f++) {
		struct span name = http_part(head, f->name), value = http_part(head, f->value);
		bool is_revalidation = http_is(name, "if-none-match");

		c->has_tags |= is_revalidation;
		if (!is_condition(name) || !etag_may_be_changed(value))
			continue;
		if (is_revalidation)
			hold_tags(c, value);
		/* The client has a part of the compressed body, which no range of the server continues. */
		if (restore_tags(&x->request_edits, f, head) && !is_revalidation &&
			x->request.method == HTTP_GET)
			http_edits_drop_received(&x->request_edits, span_str("Range"));
	}
}

/* --- deciding whether to compress --- */

static void choose(struct compress_choice *choice, const struct config_compress *conf,
	const struct http_coding *coding)
{
	choice->encoding = http_coding_choose(coding, conf->encodings, conf->n_encodings);
	choice->level = conf->level;
	for (size_t i = 0; choice->encoding == HTTP_ENCODING_ZSTD && i < conf->n_encodings; i++)
		choice->allows_gzip |=
			http_coding_choose(coding, &conf->encodings[i], 1) == HTTP_ENCODING_GZIP;
}

static enum middleware_result on_request(const struct middleware_call *call)
{
	const struct config_compress *conf = &call->group->compress;
	struct http_coding coding = http_coding_begin();
	const struct http_head *h = &call->x->head;
	struct compression *c = call->state;
	bool may_have_conditions = false;

	for (const struct http_field *f = h->fields; f < h->fields + h->n_fields; f++)
		if (f->id == HTTP_ACCEPT_ENCODING)
			http_coding_read(&coding, http_part(call->head, f->value));
		else if (f->id == HTTP_AUTHORIZATION)
			c->has_credentials = true;
		else if ((call->head.p[f->name.at] | 0x20) == 'i')
			may_have_conditions = true;
	if (call->x->request.minor == 1)
		choose(&c->choice, conf, &coding);
	if (c->choice.encoding != HTTP_ENCODING_IDENTITY)
		c->choice.url_hash =
			load_hash_text(call->x->conn->loop->load, call->x->request.path);
	/* After NTLM or Negotiate, the server's connection stands for the header. */
	c->has_credentials |= call->x->conn->own != NULL;
	c->body.x = call->x;
	c->body.worker = call->shared;
	if (may_have_conditions)
		restore_conditions(c, call->head);
	return MIDDLEWARE_CONTINUE;
}

/* Matches a media type against a pattern with at most one wildcard. */
static bool is_type(struct span type, const char *pattern)
{
	const char *star = strchr(pattern, '*');
	size_t before = star ? (size_t)(star - pattern) : strlen(pattern);
	size_t after = star ? strlen(star + 1) : 0;

	if (star ? type.n < before + after : type.n != before)
		return false;
	return http_same(span_of(type.p, before), span_of(pattern, before)) &&
	       (after == 0 || http_same(span_of(type.p + type.n - after, after),
				      span_of(star + 1, after)));
}

/* Tests whether a Content-Type, ignoring its parameters, is one of the types to compress. */
static bool is_wanted_type(const struct config_compress *conf, struct span value)
{
	const uint8_t *semicolon = value.n > 0 ? memchr(value.p, ';', value.n) : NULL;
	struct span type =
		http_trim(semicolon ? span_of(value.p, (size_t)(semicolon - value.p)) : value);

	for (size_t i = 0; i < conf->n_types; i++)
		if (is_type(type, conf->types[i]))
			return true;
	return false;
}

/* The properties of a response that decide whether it is compressed. */
struct properties {
	bool has_type;	      /* that of the full response is known */
	bool has_wanted_type; /* the Content-Type is one to compress */
	bool must_not_change; /* already encoded, or must not be transformed */
	bool varies;	      /* Vary already covers Accept-Encoding */
	bool is_personal;     /* it must not be remembered */
	bool is_public;	      /* it may be remembered even after a login */
};

static void read_cache_control(struct properties *f, struct span list)
{
	struct span word;

	while (http_next_word(&list, &word)) {
		struct span name = http_take_until(&word, '=');

		f->must_not_change |= http_is(name, "no-transform");
		f->is_personal |= http_is(name, "private") || http_is(name, "no-store");
		f->is_public |= http_is(name, "public");
	}
}

static void read_vary(struct properties *f, struct span list)
{
	struct span word;

	while (http_next_word(&list, &word)) {
		f->varies |= http_is(word, "accept-encoding") || http_is(word, "*");
		f->is_personal |= http_is(word, "cookie") || http_is(word, "authorization") ||
				  http_is(word, "*");
	}
}

static struct properties properties_of(
	const struct config_compress *conf, const struct http_exchange *x, struct span bytes)
{
	const struct http_head *h = &x->head;
	struct properties f = {0};

	for (unsigned i = 0; i < h->n_fields; i++) {
		struct span name = http_part(bytes, h->fields[i].name);
		struct span value = http_part(bytes, h->fields[i].value);

		f.has_type |= h->fields[i].id == HTTP_CONTENT_TYPE &&
			      !is_type(value, "multipart/byteranges*");
		if (h->fields[i].id == HTTP_CONTENT_TYPE)
			f.has_wanted_type = is_wanted_type(conf, value);
		else if (h->fields[i].id == HTTP_CONTENT_ENCODING)
			f.must_not_change |= !http_is(value, "identity");
		else if (http_is(name, "vary"))
			read_vary(&f, value);
		else if (http_is(name, "cache-control"))
			read_cache_control(&f, value);
		else if (http_is(name, "set-cookie"))
			f.is_personal = true;
		else if (h->status != 206 || !http_is(name, "content-range"))
			f.must_not_change |= compress_is_digest(name);
	}
	return f;
}

/* The rules are those of a shared cache (RFC 9111 3.5), because the length of a response shows whether it is a copy,
 * and so whether another user has fetched it. */
static bool may_remember(const struct compression *c, const struct properties *f)
{
	const struct http_exchange *x = c->body.x;

	if (f->is_personal || x->is_private_file)
		return false;
	return f->is_public ||
	       !(c->has_credentials || x->has_client_cert || middleware_has_login(x));
}

/* --- the response head --- */

static void mark_etags(const struct http_head *h, struct http_response *response)
{
	for (unsigned i = 0; i < h->n_fields; i++) {
		struct span name = http_part(response->head, h->fields[i].name);
		struct span value = http_part(response->head, h->fields[i].value);

		if (http_is(name, "etag") && value.n > 0 && value.p[0] == '"')
			mark_etag(response, &h->fields[i]);
	}
}

static void edit_headers(
	const struct http_head *h, enum http_encoding encoding, struct http_response *response)
{
	mark_etags(h, response);
	response->omits_length = true;
	http_edits_drop_received(&response->edits, span_str("Accept-Ranges"));
	http_edits_drop_received(&response->edits, span_str("Content-Encoding"));
	http_edits_require(&response->edits, span_str("Content-Encoding"),
		span_str(http_coding_name(encoding)));
}

/* A 304 by date confirms the response that this request would get in full. If the server does not describe that
 * one, either tag could be wrong, and a cache must not store a wrong one. */
static void confirm_by_date(const struct compression *c, const struct properties *f,
	bool is_compressed, struct http_response *response)
{
	/* The length matters only for a type that is compressed. Many servers send 0 in a 304. */
	if (f->has_type && (!f->has_wanted_type || response->upstream->length > 0)) {
		if (is_compressed)
			mark_etags(&c->body.x->head, response);
	} else if (c->choice.encoding != HTTP_ENCODING_IDENTITY && !f->must_not_change) {
		http_edits_drop_received(&response->edits, span_str("ETag"));
	}
}

/* A response to HEAD has the headers of that to GET (RFC 9110 9.3.2). A 206 and a 304 get the Vary of the full
 * response, because caches merge them. */
static enum middleware_result on_response(
	const struct middleware_call *call, struct http_response *response)
{
	const struct config_compress *conf = &call->group->compress;
	const struct http_reply *r = response->upstream;
	struct compression *c = call->state;
	struct http_exchange *x = call->x;
	struct properties f;
	bool is_compressed;

	if (!r || r->status < 200 || x->assigned.backend == UINT16_MAX || x->body_filter)
		return MIDDLEWARE_CONTINUE;
	f = properties_of(conf, x, response->head);
	c->choice.may_remember = may_remember(c, &f);
	is_compressed = c->choice.encoding != HTTP_ENCODING_IDENTITY && f.has_wanted_type &&
			!f.must_not_change && r->status != 204 && r->status != 206 &&
			(!r->has_length || (r->length > 0 && r->length >= conf->min_length));
	if (r->status == 304 && c->held_tags)
		confirm_etag(c, response);
	else if (r->status == 304 && !c->has_tags)
		confirm_by_date(c, &f, is_compressed, response);
	else if (is_compressed && r->status != 304 && x->request.method == HTTP_HEAD)
		edit_headers(&x->head, c->choice.encoding, response);
	else if (is_compressed && r->body.kind != HTTP_BODY_NONE &&
		 compress_body_start(&c->body, r, &c->choice))
		edit_headers(&x->head, c->body.encoding, response);
	if (!f.varies && !f.must_not_change &&
		(f.has_wanted_type || r->status == 304 || (r->status == 206 && !f.has_type)))
		http_edits_require(&response->edits, span_str("Vary"), span_str("Accept-Encoding"));
	return MIDDLEWARE_CONTINUE;
}

static void on_end(const struct middleware_call *call)
{
	struct compression *c = call->state;
	struct counters_backend *b;

	compress_body_end(&c->body);
	if (c->held_tags)
		http_buffer_drop(&call->x->conn->loop->buffers, &c->held_tags);
	if (c->body.bytes_out == 0)
		return;
	b = &call->x->conn->loop->counters->backends[call->x->assigned.backend];
	counter_add(&b->compressed, 1);
	counter_add(&b->compressed_in, c->body.bytes_in);
	counter_add(&b->compressed_out, c->body.bytes_out);
}

const struct middleware_hooks compress_hooks = {
	.state_size = sizeof(struct compression),
	.on_request = on_request,
	.on_response = on_response,
	.on_end = on_end,
	.worker_new = worker_new,
	.worker_free = worker_free,
};
