/* Reports what the sandbox denies. */
#include "sandbox/sandbox.h"
#include "base/escape.h"
#include "daemon/wiring/subsystem.h"
#include "log/log.h"
#include "sandbox/denials.h"
#include "sandbox/filter.h"

#include <stdlib.h>

enum { RECENT_MAX = 32, KEPT_MS = 10 * 60 * 1000 };

struct sandbox {
	/* A denial is logged once while it stays here. */
	struct recent_denial {
		char text[DENIAL_TEXT_SIZE];
		struct mono until;
	} recent[RECENT_MAX], last;
};

static void note_denial(struct sandbox *b, const struct denial *d)
{
	struct recent_denial *slot = NULL;
	struct mono now = mono_now();

	if (d->system_call == DENIAL_BY_KEEPER)
		escape_copy(b->last.text, sizeof(b->last.text), d->text);
	else
		filter_describe_call(d->system_call, b->last.text, sizeof(b->last.text));
	b->last.until = mono_add_ms(now, KEPT_MS);
	for (size_t i = 0; i < RECENT_MAX; i++) {
		if (mono_reached(now, b->recent[i].until))
			slot = &b->recent[i];
		else if (text_eq(b->recent[i].text, b->last.text))
			return;
	}
	if (!slot)
		return;
	*slot = b->last;
	log_warning("sandbox", "denied %s", slot->text);
}

static void collect_denials(struct subsystems *s)
{
	struct denial d;

	for (size_t i = 0; i < RECENT_MAX && denials_take(&d); i++)
		note_denial(s->sandbox, &d);
}

PROBLEM_KIND(sandbox_denied, PROBLEM_WARNING,
	"The sandbox has denied a system call or a request in the last 10 minutes.",
	"Report it, with the log. If a library or a feature needs that access, set `sandbox = "
	"false`.");
PROBLEM_KIND(sandbox_unavailable, PROBLEM_NOTICE,
	"The system call filter cannot be installed, or a thread runs without it.",
	"Allow seccomp filters and `close_range` in the kernel or container, remove the preloaded "
	"library, or set `sandbox = false`.");

static void report(const struct subsystems *s, struct problems *list)
{
	pid_t thread = sandbox_unconfined_thread();

	if (s->setup.sandbox_error)
		problems_add(list, &problem_sandbox_unavailable, NULL,
			"serves without a sandbox, because the system call filter cannot be "
			"installed: %s",
			strerror(s->setup.sandbox_error));
	else if (thread)
		problems_add(list, &problem_sandbox_unavailable, NULL,
			"thread %d has no system call filter, because a library started it before "
			"the sandbox; check LD_PRELOAD and /etc/ld.so.preload",
			(int)thread);
	if (!mono_reached(mono_now(), s->sandbox->last.until))
		problems_add(list, &problem_sandbox_denied, NULL,
			"the sandbox denied %s; the cause is a bug, a preloaded library or an "
			"attack, so report it with the log",
			s->sandbox->last.text);
}

static bool open_sandbox(struct subsystems *s)
{
	s->sandbox = calloc(1, sizeof(*s->sandbox));
	return s->sandbox != NULL;
}

static void free_sandbox(struct subsystems *s)
{
	if (!s->sandbox)
		return;
	collect_denials(s);
	free(s->sandbox);
}

const struct subsystem sandbox_subsystem = {
	.open = open_sandbox, .tick = collect_denials, .problems = report, .free = free_sandbox};
