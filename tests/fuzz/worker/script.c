#include "script.h"

#include "base/bug.h"

#include <stdio.h>

static const char digits[] = "0123456789abcdefghijklmnopqrstuvwxyz";

static bool parse_step(struct step *s, struct span line)
{
	const uint8_t *space = memchr(line.p, ' ', line.n);
	struct span name = span_of(line.p, space ? (size_t)(space - line.p) : line.n);
	size_t n = 0;

	*s = (struct step){.kind = step_kinds};
	while (s->kind->name && !span_eq(name, span_str(s->kind->name)))
		s->kind++;
	for (size_t i = name.n; i < line.n && line.p[i] != '#'; i++) {
		const char *digit = memchr(digits, line.p[i], SCRIPT_ARG_VALUES);

		s->holds_worker |= line.p[i] == '&';
		if (digit && n < s->kind->n_args)
			s->args.values[n++] = (uint8_t)(digit - digits);
	}
	return s->kind->name != NULL;
}

void script_parse(struct script *s, struct span text)
{
	s->n = 0;
	for (size_t at = 0, n; at < text.n && s->n < SCRIPT_STEPS_MAX; at += n + 1) {
		const uint8_t *end = memchr(text.p + at, '\n', text.n - at);

		n = (end ? (size_t)(end - text.p) : text.n) - at;
		s->n += parse_step(&s->steps[s->n], span_of(text.p + at, n));
	}
}

size_t script_format(const struct script *s, uint8_t *out, size_t size)
{
	size_t used = 0;

	for (const struct step *step = s->steps; step < s->steps + s->n; step++) {
		char args[SCRIPT_ARGS_MAX + 1] = "", line[64];
		size_t n = step->kind->n_args;

		while (n > 1 && step->args.values[n - 1] == 0)
			n--;
		for (size_t i = 0; i < n; i++)
			args[i] = digits[step->args.values[i]];
		n = (size_t)snprintf(line, sizeof(line), "%s %s%s\n", step->kind->name, args,
			step->holds_worker ? " &" : "");
		if (n > size - used)
			break;
		memcpy(out + used, line, n);
		used += n;
	}
	return used;
}

unsigned args_take(struct args *a, size_t n)
{
	BUG_ON(a->n_taken == SCRIPT_ARGS_MAX);
	return (unsigned)(a->values[a->n_taken++] % n);
}
