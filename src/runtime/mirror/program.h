/* The compiled eBPF object. The build generates the definition from program.bpf.c. */
#ifndef RUNTIME_MIRROR_PROGRAM_H
#define RUNTIME_MIRROR_PROGRAM_H

#include <stddef.h>

extern const unsigned char mirror_program[];
extern const size_t mirror_program_size;

#endif
