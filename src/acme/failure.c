#include "config-build.h"

#include "acme/failure.h"

#include "acme/text.h"
#include "base/shorten.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

bool fail(struct failure *f, enum failure_kind kind, const char *format, ...)
{
	struct failure next = {.kind = kind};
	AUTO_STRING text = NULL;
	va_list args;

	va_start(args, format);
	if (vasprintf(&text, format, args) < 0)
		text = NULL;
	va_end(args);
	shorten_copy(next.message, sizeof(next.message), span_str(must(text)));
	text_make_printable(next.message);
	*f = next;
	return false;
}

static const char *problem_type(const json_t *problem)
{
	const char *type = member_or(problem, "type", "");

	return strncmp(type, "urn:", 4) == 0 ? strrchr(type, ':') + 1 : "";
}

static const char *problem_detail(const json_t *problem)
{
	return member_or(problem, "detail", member_or(problem, "type", "no reason given"));
}

bool failure_is_problem(const json_t *value)
{
	return member(value, "type") || member(value, "detail");
}

bool fail_with_problem(
	struct failure *f, enum failure_kind kind, const char *context, const json_t *problem)
{
	const char *type = problem_type(problem);
	const json_t *subproblems = json_object_get(problem, "subproblems");

	if (strcmp(type, "rateLimited") == 0)
		kind = FAILURE_RATE_LIMITED;
	fail(f, kind, "%s: %s", context, problem_detail(problem));
	for (size_t i = 0; i < json_array_size(subproblems); i++) {
		const json_t *sub = json_array_get(subproblems, i);

		fail(f, kind, "%s; %s: %s", f->message,
			member_or(json_object_get(sub, "identifier"), "value", "also"),
			problem_detail(sub));
	}
	if (strncmp(member_or(problem, "instance", ""), "http", 4) == 0)
		fail(f, kind, "%s; see %s", f->message, member_or(problem, "instance", ""));
	if (text_is_base64url(type))
		snprintf(f->problem, sizeof(f->problem), "%s", type);
	return false;
}

bool failure_is_final(const struct failure *f)
{
	return f->kind == FAILURE_TIMEOUT || f->kind == FAILURE_CANCELLED;
}

json_t *failure_event(const struct failure *f, const char *step)
{
	static const char *const kinds[] = {
		[FAILURE_INTERNAL] = "internal",
		[FAILURE_CONFIG] = "config",
		[FAILURE_NETWORK] = "network",
		[FAILURE_RATE_LIMITED] = "rate_limited",
		[FAILURE_CA] = "ca",
		[FAILURE_VALIDATION] = "validation",
		[FAILURE_DNS] = "dns",
		[FAILURE_CONFLICT] = "conflict",
		[FAILURE_TIMEOUT] = "timeout",
		[FAILURE_CANCELLED] = "cancelled",
	};

	return must(json_pack("{ss ss ss ss ss* so*}", "event", "error", "kind", kinds[f->kind],
		"step", step, "message", f->message, "problem", *f->problem ? f->problem : NULL,
		"retry_after", f->retry_after ? json_integer(f->retry_after) : NULL));
}
