#include "top/report.h"

#include "base/array.h"
#include "base/wire.h"

enum { APPROXIMATE = 1, CUT = 2 };

void top_report_release(struct top_report *r)
{
	free(r->rows);
	*r = (struct top_report){0};
}

static void copy(char *to, size_t size, struct span text)
{
	for (size_t i = 0; i < text.n && i + 1 < size; i++)
		to[i] = text.p[i] > ' ' && text.p[i] <= '~' ? (char)text.p[i] : '?';
}

void top_report_append(struct top_report *r, bool is_client, struct span host, struct span name,
	const struct top_counts *c)
{
	struct top_row *row;

	if (!ARRAY_RESERVE(r->rows, r->_room, r->n + 1)) {
		r->is_approximate = true;
		return;
	}
	row = &r->rows[r->n++];
	*row = (struct top_row){.counts = *c, .is_client = is_client};
	copy(row->host, sizeof(row->host), host);
	copy(row->name, sizeof(row->name), name);
}

/* --- ranking --- */

#define ORDER(a, b) (((a) > (b)) - ((a) < (b)))

static int compare_names(const void *a, const void *b)
{
	const struct top_row *x = a, *y = b;
	int order = ORDER(x->is_client, y->is_client);

	if (order == 0)
		order = strcmp(x->host, y->host);
	return order != 0 ? order : strcmp(x->name, y->name);
}

void top_report_merge(struct top_report *r)
{
	size_t n = 1;

	if (r->n == 0)
		return;
	qsort(r->rows, r->n, sizeof(*r->rows), compare_names);
	for (size_t i = 1; i < r->n; i++) {
		if (compare_names(&r->rows[n - 1], &r->rows[i]) == 0)
			top_counts_add(&r->rows[n - 1].counts, &r->rows[i].counts);
		else
			r->rows[n++] = r->rows[i];
	}
	r->n = n;
}

/* Returns 0 if the row is not on the list. Any server error ranks above the 404s of a scanner. */
static uint64_t score(const struct top_row *row, enum top_list list)
{
	if (row->is_client != (list == TOP_CLIENTS))
		return 0;
	if (list == TOP_SLOWEST)
		return top_mean_us(&row->counts);
	if (list == TOP_FAILING)
		return (row->counts.errors << 32) + row->counts.client_errors;
	return row->counts.requests;
}

static int compare_scores(const void *a, const void *b)
{
	uint64_t x = ((const struct top_row *)a)->_score, y = ((const struct top_row *)b)->_score;

	return x != y ? ORDER(y, x) : compare_names(a, b);
}

size_t top_report_sort(struct top_report *r, enum top_list list, size_t max)
{
	size_t n = 0;

	for (size_t i = 0; i < r->n; i++)
		r->rows[i]._score = score(&r->rows[i], list);
	if (r->n > 0)
		qsort(r->rows, r->n, sizeof(*r->rows), compare_scores);
	while (n < r->n && n < max && r->rows[n]._score > 0)
		n++;
	return n;
}

/* --- the binary form --- */

static void write_row(struct wire_writer *w, const struct top_row *row)
{
	wire_put_u8(w, row->is_client);
	wire_put_string(w, row->host);
	wire_put_string(w, row->name);
	wire_put_u48(w, row->counts.requests);
	wire_put_u48(w, row->counts.bytes);
	wire_put_u48(w, row->counts.errors);
	wire_put_u48(w, row->counts.client_errors);
	wire_put_u64(w, row->counts.sum_us);
	wire_put_u48(w, row->counts.max_us);
}

uint8_t *top_report_finish(struct top_report *r, size_t max, size_t *ret_n)
{
	size_t size = 1 + TOP_LISTS * max * sizeof(struct top_row), n_kept = 0;
	uint8_t *bytes = malloc(size);
	struct wire_writer w;

	top_report_merge(r);
	*ret_n = 0;
	if (!bytes) {
		top_report_release(r);
		return NULL;
	}
	w = wire_write(bytes + 1, size - 1);
	for (enum top_list list = 0; list < TOP_LISTS; list++) {
		for (size_t i = top_report_sort(r, list, max); i-- > 0;) {
			if (r->rows[i]._is_kept)
				continue;
			write_row(&w, &r->rows[i]);
			r->rows[i]._is_kept = true;
			n_kept++;
		}
	}
	bytes[0] = (r->is_approximate ? APPROXIMATE : 0) | (r->_is_cut || n_kept < r->n ? CUT : 0);
	*ret_n = 1 + wire_written(&w);
	top_report_release(r);
	return bytes;
}

bool top_report_read(struct top_report *r, struct span bytes)
{
	struct wire_reader in = wire_read(bytes);
	uint8_t flags = wire_u8(&in);

	r->_is_cut |= (flags & CUT) != 0;
	r->is_approximate |=
		(flags & APPROXIMATE) || (r->_is_cut && r->n > 0 && wire_left(&in) > 0);
	while (!in.failed && wire_left(&in) > 0) {
		bool is_client = wire_u8(&in);
		struct span host = wire_bytes(&in, wire_u8(&in));
		struct span name = wire_bytes(&in, wire_u8(&in));
		struct top_counts c;

		c.requests = wire_u48(&in);
		c.bytes = wire_u48(&in);
		c.errors = wire_u48(&in);
		c.client_errors = wire_u48(&in);
		c.sum_us = wire_u64(&in);
		c.max_us = wire_u48(&in);
		if (!in.failed)
			top_report_append(r, is_client, host, name, &c);
	}
	return !in.failed;
}
