#include "control/monitoring/stats/outlier_report.h"

#include "control/core/json.h"
#include "log/log.h"

static const char *state_name(const struct server *s)
{
	return server_is_ejected(s) ? "ejected" : server_is_hung(s) ? "hung" : NULL;
}

static uint64_t since_wall_us(const struct server *s)
{
	return log_wall_us() - mono_diff_us(s->outlier.since, mono_now());
}

void outlier_report_write(const struct server *s, struct textbuf *out)
{
	const char *state = state_name(s);
	char since[LOG_TIME_MAX];

	if (!state)
		return;
	textbuf_fmt(out, "  %s since %s", state, log_time(since_wall_us(s), since));
	if (s->outlier.state == OUTLIER_RETURNING)
		textbuf_fmt(out, ", returning with %u %% of its traffic", s->outlier.share);
	textbuf_fmt(out, ": %s\n", s->outlier.evidence);
}

json_t *outlier_report_json(const struct server *s)
{
	const struct outlier_status *o = &s->outlier;
	const char *state = state_name(s);

	if (!state)
		return json_null();
	return json_pack("{s:s,s:s,s:o,s:s,s:o}", "state", state, "cause",
		outlier_cause_name(server_is_hung(s) ? OUTLIER_SILENT : o->cause), "since",
		json_time(since_wall_us(s)), "evidence", o->evidence, "returning_percent",
		o->state == OUTLIER_RETURNING ? json_integer(o->share) : json_null());
}
