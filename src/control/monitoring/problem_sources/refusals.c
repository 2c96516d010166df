/* Reports traffic that a built-in check refuses, although the operator may want it served. */
#include "control/monitoring/problem_sources/sources.h"

#include "control/monitoring/failures/advice.h"
#include "control/monitoring/failures/failures.h"
#include "files/causes.h"

PROBLEM_KIND(proxy_refused, PROBLEM_WARNING,
	"A program on a balancer sent PROXY headers without a valid signature in the last 5 "
	"minutes. A notice below 5 headers.",
	"Give that proxy its own source address, and add that to `accept_proxy`. Any program there "
	"can then claim any client address.");
PROBLEM_KIND(files_denied, PROBLEM_WARNING,
	"In the last 5 minutes, the system refused to open a [static file](static-files.md) that "
	"everyone may read. A notice below 5 requests.",
	"Landlock cannot handle eCryptfs, so move the folder out of it. On another file system, "
	"check the group's permissions, ACLs, SELinux and AppArmor.");

enum { DENIALS_MIN = 5 };

static void report_headers(
	const struct config_listener *l, const struct failure_row *row, struct problems *list)
{
	const struct failure *f = &row->failure;
	struct problem p = problem_proxy_refused;
	char ip[ADDR_TEXT_MAX];

	/* Workers set the key only for a balancer's address. A reload may have admitted it since. */
	if (!f->key[0] || addr_in_any(&f->client, l->accept_proxy, l->n_accept_proxy))
		return;
	if (row->recent < ERRORS_MIN)
		p.severity = PROBLEM_NOTICE;
	problems_add(list, &p, l->name,
		"refused PROXY headers without a valid signature from %s, a balancer (%u in 5 "
		"minutes): if another proxy runs there, give it its own source address and add "
		"that to accept_proxy (any program there can then claim any client address); "
		"behind NAT, set cluster.advertise",
		addr_format_ip(&f->client, ip), row->recent);
}

void problems_of_refusals(
	const struct subsystems *deps, const struct config_listener *l, struct problems *list)
{
	uint64_t now_ms = mono_now().us / 1000;
	struct failure_row row;

	for (size_t i = 0; l->accept_cluster && i < FAILURE_KINDS_MAX; i++) {
		const struct failure *f = &row.failure;

		if (failure_table_row(failures_table(deps->failures), i, now_ms, &row) &&
			row.recent > 0 && failure_reason(f) == END_PROXY_REFUSED &&
			strncmp(l->name, f->listener, sizeof(f->listener) - 1) == 0)
			report_headers(l, &row, list);
	}
}

void problems_of_denied_files(const struct subsystems *deps, struct problems *list)
{
	const struct files_cause_text *denied = &files_causes[FILES_CAUSE_DENIED];
	uint64_t now_ms = mono_now().us / 1000;
	struct problem p = problem_files_denied;
	struct failure_row row;

	for (size_t i = 0; i < FAILURE_KINDS_MAX; i++) {
		const struct failure *f = &row.failure;

		if (!failure_table_row(failures_table(deps->failures), i, now_ms, &row) ||
			row.recent == 0 || !text_eq(f->clue.name, CLUE_FILE) ||
			!text_eq(f->clue.text, denied->name))
			continue;
		if (row.recent < DENIALS_MIN)
			p.severity = PROBLEM_NOTICE;
		/* One is enough, and invented hosts must not fill the list. */
		return problems_add(list, &p, f->backend, "%s: %s", denied->text, denied->cure);
	}
}
