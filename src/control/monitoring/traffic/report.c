/* `show traffic` as text and JSON, written one service at a time. */
#include "control/monitoring/traffic/internal.h"

#include "control/cluster/cluster.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum scope { NODE, CLUSTER, BACKEND_TIER, SCOPES };

static const char *const scope_names[SCOPES] = {"node", "cluster", "backend_tier"};

/* One allocation. Each scope's series start with the sum of its services. */
struct traffic_report {
	enum scope scope, last;
	size_t at, first[SCOPES + 1];
	const char *nodes[SCOPES], *missing; /* names, each followed by a newline */
	struct traffic_series series[];
};

struct sums {
	struct traffic_totals announcements[SCOPES];
	struct textbuf nodes[SCOPES], missing;
	bool failed;
};

/* --- summing --- */

static void add_rows(struct traffic_series *to, const struct traffic_series *from)
{
	for (unsigned i = 0; i < from->n_rows; i++)
		traffic_series_put(to, &from->rows[i]);
}

static void add_series(struct sums *sums, enum scope scope, const struct traffic_series *s)
{
	struct traffic_series *to =
		traffic_totals_series(&sums->announcements[scope], "", s->service);

	if (to)
		add_rows(to, s);
	else
		sums->failed = true;
}

static enum traffic_tier edge_tier(
	struct cluster *cl, const struct traffic_totals *l, enum traffic_tier lowest)
{
	for (size_t i = 0; i < cluster_members(cl); i++)
		if (cluster_member_at(cl, i)->balancer)
			return TRAFFIC_TIER_VIP;
	for (size_t i = l->n_local; i < l->n; i++)
		if (!l->series[i]->service[0] && l->series[i]->tier < lowest)
			lowest = l->series[i]->tier;
	return lowest;
}

static void sum_up(struct sums *sums, const struct traffic_deps *deps,
	const struct traffic_totals *l, enum traffic_tier tier)
{
	const char *self = deps->process->config->node;
	enum traffic_tier edge = edge_tier(deps->cluster, l, tier);
	enum scope scope = tier == edge ? CLUSTER : BACKEND_TIER;

	textbuf_fmt(&sums->nodes[NODE], "%s\n", self);
	textbuf_fmt(&sums->nodes[scope], "%s\n", self);
	for (size_t i = 0; i < l->n; i++) {
		const struct traffic_series *s = l->series[i];

		if (!s->node[0])
			add_series(sums, NODE, s);
		if (s->service[0]) {
			add_series(sums, scope, s);
			continue;
		}
		scope = s->tier == edge ? CLUSTER : BACKEND_TIER;
		textbuf_fmt(&sums->nodes[scope], "%s\n", s->node);
	}
	for (size_t i = 1; i < cluster_members(deps->cluster); i++) {
		const char *name = cluster_member_at(deps->cluster, i)->name;

		if (!traffic_totals_find(l, name, ""))
			textbuf_fmt(&sums->missing, "%s\n", name);
	}
}

static const char *copy_names(char **to, const struct textbuf *names)
{
	char *start = *to;

	if (names->len > 0)
		memcpy(start, names->buf, names->len);
	*to += names->len + 1;
	return start;
}

static struct traffic_report *flatten(const struct sums *sums)
{
	size_t n = 0, text = sums->missing.len + 1;
	bool failed = sums->failed || sums->missing.failed;
	struct traffic_report *r;
	char *names;

	for (unsigned i = 0; i < SCOPES; i++) {
		n += 1 + sums->announcements[i].n;
		text += sums->nodes[i].len + 1;
		failed |= sums->nodes[i].failed;
	}
	r = failed ? NULL : calloc(1, sizeof(*r) + n * sizeof(*r->series) + text);
	if (!r)
		return NULL;
	names = (char *)&r->series[n];
	r->missing = copy_names(&names, &sums->missing);
	for (unsigned i = 0; i < SCOPES; i++) {
		struct traffic_series *total = &r->series[r->first[i]];

		for (size_t k = 0; k < sums->announcements[i].n; k++) {
			total[k + 1] = *sums->announcements[i].series[k];
			add_rows(total, &total[k + 1]);
		}
		r->first[i + 1] = r->first[i] + 1 + sums->announcements[i].n;
		r->nodes[i] = copy_names(&names, &sums->nodes[i]);
	}
	return r;
}

struct traffic_report *traffic_report_of(
	const struct traffic_deps *deps, const struct traffic_totals *l, enum traffic_tier tier)
{
	struct sums sums = {0};
	struct traffic_report *r;

	sum_up(&sums, deps, l, tier);
	r = flatten(&sums);
	if (r && cluster_enabled(deps->cluster))
		r->last = r->nodes[BACKEND_TIER][0] ? BACKEND_TIER : CLUSTER;
	for (unsigned i = 0; i < SCOPES; i++) {
		traffic_totals_release(&sums.announcements[i]);
		textbuf_release(&sums.nodes[i]);
	}
	textbuf_release(&sums.missing);
	return r;
}

/* --- text --- */

static void write_names(struct textbuf *out, const char *names)
{
	for (const char *p = names; *p; p += strcspn(p, "\n") + 1)
		textbuf_fmt(out, " %.*s", (int)strcspn(p, "\n"), p);
	textbuf_char(out, '\n');
}

static void write_rows(struct textbuf *out, const struct traffic_series *s, bool months)
{
	char period[TRAFFIC_PERIOD_TEXT];

	for (unsigned i = s->n_rows; i-- > 0;) {
		const struct traffic_row *row = &s->rows[i];

		if (traffic_is_month(row->period) != months)
			continue;
		textbuf_fmt(out, "%-24s %-10s", s->service[0] ? s->service : "(all)",
			traffic_period_text(row->period, period));
		textbuf_size(out, row->in);
		textbuf_size(out, row->out);
		textbuf_size(out, row->in + row->out);
		textbuf_char(out, '\n');
	}
}

bool traffic_report_text(struct traffic_report *r, struct textbuf *out)
{
	static const char *const titles[SCOPES] = {"# this node:", "# cluster, counted at:",
		"# backend tier, not added to the cluster total:"};

	if (r->at == r->first[r->scope]) {
		textbuf_str(out, titles[r->scope]);
		write_names(out, r->nodes[r->scope]);
		textbuf_fmt(out, "%-24s %-10s %10s %10s %10s\n", "# service", "UTC", "ingress",
			"egress", "total");
	}
	write_rows(out, &r->series[r->at], true);
	write_rows(out, &r->series[r->at], false);
	if (++r->at < r->first[r->scope + 1] || r->scope++ < r->last)
		return true;
	if (r->missing[0]) {
		textbuf_str(out, "# no data from:");
		write_names(out, r->missing);
	}
	return false;
}

/* --- JSON --- */

/* Writes text up to a newline as a JSON string. */
static void write_string(struct textbuf *out, const char *text)
{
	textbuf_char(out, '"');
	for (const unsigned char *p = (const unsigned char *)text; *p && *p != '\n'; p++)
		if (*p < ' ' || *p > '~' || *p == '"' || *p == '\\')
			textbuf_fmt(out, "\\u%04x", *p);
		else
			textbuf_char(out, (char)*p);
	textbuf_char(out, '"');
}

static void write_array(struct textbuf *out, const char *key, const char *names)
{
	textbuf_fmt(out, "\"%s\":[", key);
	for (const char *p = names; *p; p += strcspn(p, "\n") + 1) {
		textbuf_str(out, p == names ? "" : ",");
		write_string(out, p);
	}
	textbuf_char(out, ']');
}

static void write_periods(struct textbuf *out, const struct traffic_series *s, bool months)
{
	char period[TRAFFIC_PERIOD_TEXT];
	const char *comma = "";

	textbuf_str(out, months ? ",\"months\":{" : "\"days\":{");
	for (unsigned i = 0; i < s->n_rows; i++) {
		const struct traffic_row *row = &s->rows[i];

		if (traffic_is_month(row->period) != months)
			continue;
		textbuf_fmt(out,
			"%s\"%s\":{\"ingress\":%" PRIu64 ",\"egress\":%" PRIu64
			",\"total\":%" PRIu64 "}",
			comma, traffic_period_text(row->period, period), row->in, row->out,
			row->in + row->out);
		comma = ",";
	}
	textbuf_char(out, '}');
}

bool traffic_report_json(struct traffic_report *r, struct textbuf *out)
{
	const struct traffic_series *s = &r->series[r->at];
	size_t index = r->at - r->first[r->scope];

	if (index == 0) {
		textbuf_fmt(out, "%c\"%s\":{", r->at == 0 ? '{' : ',', scope_names[r->scope]);
		write_array(out, "nodes", r->nodes[r->scope]);
		textbuf_char(out, ',');
	} else {
		textbuf_str(out, index > 1 ? "," : "");
		write_string(out, s->service);
		textbuf_str(out, ":{");
	}
	write_periods(out, s, false);
	write_periods(out, s, true);
	textbuf_str(out, index == 0 ? ",\"services\":{" : "}");
	if (++r->at < r->first[r->scope + 1])
		return true;
	textbuf_str(out, "}}");
	if (++r->scope < SCOPES)
		return true;
	textbuf_char(out, ',');
	write_array(out, "missing", r->missing);
	textbuf_char(out, '}');
	return false;
}
