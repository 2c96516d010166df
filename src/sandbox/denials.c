#include "sandbox/denials.h"

#include <stdatomic.h>
#include <string.h>

enum { SLOTS = 32 };
enum { FREE, FILLING, FULL };

static struct {
	atomic_int state;
	struct denial denial;
} slots[SLOTS];

void denials_add(int system_call, const char *text)
{
	for (size_t i = 0; i < SLOTS; i++) {
		int expected = FREE;

		if (!atomic_compare_exchange_strong(&slots[i].state, &expected, FILLING))
			continue;
		slots[i].denial = (struct denial){.system_call = system_call};
		memcpy(slots[i].denial.text, text, strnlen(text, DENIAL_TEXT_SIZE - 1));
		slots[i].state = FULL;
		return;
	}
}

bool denials_take(struct denial *ret)
{
	for (size_t i = 0; i < SLOTS; i++) {
		if (slots[i].state != FULL)
			continue;
		*ret = slots[i].denial;
		slots[i].state = FREE;
		return true;
	}
	return false;
}
