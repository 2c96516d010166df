#include "control/admin/commands/certs_acme.h"

#include "log/log.h"

#include <string.h>

static const char *time_text(int64_t seconds, char buf[LOG_TIME_MAX])
{
	return seconds > 0 ? log_time((uint64_t)seconds * 1000000, buf) : NULL;
}

void certs_acme_write(struct textbuf *out, const struct acme_status *s)
{
	char when[LOG_TIME_MAX];

	textbuf_fmt(out, "ACME: %s", acme_state_name(s->state));
	if (s->error)
		textbuf_fmt(out, " since %s (%u attempt%s)", time_text(s->failing_since, when),
			s->failures, s->failures == 1 ? "" : "s");
	if (s->node)
		textbuf_fmt(out, "; running on %s", s->node);
	else
		textbuf_fmt(out, "; next %s %s%s", s->state == ACME_VALID ? "renewal" : "attempt",
			time_text(s->next_order, when),
			s->state == ACME_VALID && s->by_ari ? " (suggested by the CA)" : "");
	if (s->step)
		textbuf_fmt(out, ", step %s", s->step);
	if (s->is_internal)
		textbuf_str(out, "; internal CA (clients must trust the root in `show ca`)");
	if (s->error)
		textbuf_fmt(out, "; last error: %s", s->error);
	textbuf_char(out, '\n');
}

json_t *certs_acme_json(const struct acme *acme, const struct acme_status *s)
{
	char next[LOG_TIME_MAX], since[LOG_TIME_MAX];
	int error = acme_storage_error(acme);

	return json_pack("{s:s,s:s,s:b,s:s,s:b,s:s?,s:s?,s:s?,s:I,s:s?,s:s?,s:b}", "id", s->id,
		"state", acme_state_name(s->state), "issued", s->cert != NULL, "next_renewal",
		time_text(s->next_order, next), "ari", s->by_ari, "node", s->node, "step", s->step,
		"last_error", s->error, "failures", (json_int_t)s->failures, "failing_since",
		time_text(s->failing_since, since), "storage_error", error ? strerror(error) : NULL,
		"internal", s->is_internal);
}
