#include "config-build.h"

#include "sandbox/sanitizer.h"

#ifdef __SANITIZE_THREAD__
#include <sanitizer/common_interface_defs.h>
#endif

#ifdef SANDBOX_HAS_SANITIZER

#include <link.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <string.h>

/* Both addresses have the same upper half. */
static void allow_range(struct sock_fprog *program, uint64_t first, uint64_t last)
{
	enum { ADDRESS = offsetof(struct seccomp_data, instruction_pointer) };
	const struct sock_filter rules[] = {
		BPF_STMT(BPF_LD | BPF_W | BPF_ABS, ADDRESS + 4),
		BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, (uint32_t)(first >> 32), 0, 4),
		BPF_STMT(BPF_LD | BPF_W | BPF_ABS, ADDRESS),
		BPF_JUMP(BPF_JMP | BPF_JGE | BPF_K, (uint32_t)first, 0, 2),
		BPF_JUMP(BPF_JMP | BPF_JGT | BPF_K, (uint32_t)last, 1, 0),
		BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
	};

	memcpy(program->filter + program->len, rules, sizeof(rules));
	program->len += sizeof(rules) / sizeof(rules[0]);
}

/* clang links the runtime into the program, whose own calls all go through the C library. */
static int allow_object(struct dl_phdr_info *object, size_t size, void *program)
{
	(void)size;
	if (object->dlpi_name[0] && !strstr(object->dlpi_name, "san.so"))
		return 0;
	for (size_t i = 0; i < object->dlpi_phnum; i++) {
		const ElfW(Phdr) *segment = &object->dlpi_phdr[i];
		uint64_t first = object->dlpi_addr + segment->p_vaddr,
			 last = first + segment->p_memsz;

		if (segment->p_type != PT_LOAD || !(segment->p_flags & PF_X))
			continue;
		if (first >> 32 != last >> 32) {
			allow_range(program, first, first | UINT32_MAX);
			first = last >> 32 << 32;
		}
		allow_range(program, first, last);
	}
	return 0;
}

#endif

void sanitizer_allow_runtime(struct sock_fprog *program)
{
#ifdef SANDBOX_HAS_SANITIZER
	dl_iterate_phdr(allow_object, program);
#else
	(void)program;
#endif
}

void sanitizer_load_symbols(void)
{
#ifdef __SANITIZE_THREAD__
	char name[64];

	__sanitizer_symbolize_pc(__builtin_return_address(0), "%f", name, sizeof(name));
#endif
}
