/* Replaces the clock, random numbers and the measurement of memory, so that each run of an input is
 * the same. It also injects shortages, and interrupts the worker as another thread would. */
#ifndef FUZZ_WORKER_MACHINE_H
#define FUZZ_WORKER_MACHINE_H

#include <stdbool.h>
#include <stdint.h>

/* Begins the definition of a replacement. list-sources passes its name to the linker. */
#define WRAP(type, name, ...)                                                                      \
	type __real_##name(__VA_ARGS__);                                                           \
	type __wrap_##name(__VA_ARGS__);                                                           \
	type __wrap_##name(__VA_ARGS__)

struct machine {
	bool is_on; /* off between inputs, because libFuzzer needs the real clock */
	uint64_t now_us;
	uint64_t resident_bytes;
	unsigned shortage_in;  /* counts down buffers and descriptors; the last one is refused */
	unsigned interrupt_in; /* counts down system calls; on_interrupt() precedes the last one */
	void (*on_interrupt)(void);
};

extern struct machine machine;

void machine_start(void);
void machine_stop(void);

/* Count one allocation, and one system call. */
bool machine_is_short(void);
void machine_note_call(void);

#endif
