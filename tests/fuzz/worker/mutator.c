/* Mutates whole steps and their arguments. Most of libFuzzer's own mutations would only delete a step. */
#include "base/prng.h"
#include "script.h"

size_t LLVMFuzzerCustomMutator(uint8_t *data, size_t size, size_t max, unsigned seed);
size_t LLVMFuzzerCustomCrossOver(const uint8_t *a, size_t a_size, const uint8_t *b, size_t b_size,
	uint8_t *out, size_t max, unsigned seed);

static void change_argument(struct step *s, struct prng *r)
{
	size_t i = prng_below(r, s->kind->n_args);

	s->args.values[i] = (uint8_t)prng_below(r, prng_below(r, 4) ? SCRIPT_ARG_VALUES : 2);
}

/* Leaves most arguments at 0, the ordinary case, so that few requests are refused at once. */
static struct step random_step(struct prng *r)
{
	struct step s = {.kind = step_kinds};
	size_t total = 0;

	for (const struct step_kind *k = step_kinds; k->name; k++) {
		total += k->weight;
		if (prng_below(r, total) < k->weight)
			s.kind = k;
	}
	for (size_t n = prng_below(r, s.kind->n_args + 2); n > 0; n--)
		change_argument(&s, r);
	return s;
}

static void insert(struct script *s, size_t at, struct step step)
{
	if (s->n == SCRIPT_STEPS_MAX)
		return;
	memmove(&s->steps[at + 1], &s->steps[at], (s->n++ - at) * sizeof(step));
	s->steps[at] = step;
}

static void mutate(struct script *s, struct prng *r)
{
	size_t at = prng_below(r, s->n), behind = 1 + prng_below(r, s->n),
	       choice = prng_below(r, 18);

	if (choice < 6)
		change_argument(&s->steps[choice == 0 ? 0 : at], r);
	else if (choice < 11)
		insert(s, behind, random_step(r));
	else if (choice < 13)
		insert(s, behind, s->steps[at]);
	else if (choice < 14)
		s->steps[at].holds_worker ^= true;
	else if (choice < 15)
		s->n = behind;
	else if (at > 0)
		memmove(&s->steps[at], &s->steps[at + 1], (--s->n - at) * sizeof(s->steps[0]));
}

size_t LLVMFuzzerCustomMutator(uint8_t *data, size_t size, size_t max, unsigned seed)
{
	struct script s;
	struct prng r;

	prng_init(&r, seed);
	script_parse(&s, span_of(data, size));
	if (s.n == 0)
		insert(&s, 0, random_step(&r));
	for (size_t n = 1 + prng_below(&r, 4); n > 0; n--)
		mutate(&s, &r);
	return script_format(&s, data, max);
}

/* Inserts a few consecutive steps of `b` into `a`. */
size_t LLVMFuzzerCustomCrossOver(const uint8_t *a, size_t a_size, const uint8_t *b, size_t b_size,
	uint8_t *out, size_t max, unsigned seed)
{
	struct script to, from;
	struct prng r;
	size_t at, first;

	prng_init(&r, seed);
	script_parse(&to, span_of(a, a_size));
	script_parse(&from, span_of(b, b_size));
	if (to.n == 0 || from.n == 0)
		return 0;
	at = 1 + prng_below(&r, to.n);
	first = prng_below(&r, from.n);
	for (size_t i = 0, n = 1 + prng_below(&r, 4); i < n && first + i < from.n; i++)
		insert(&to, at + i, from.steps[first + i]);
	return script_format(&to, out, max);
}
