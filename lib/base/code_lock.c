#define _GNU_SOURCE /* dl_iterate_phdr, mlock2 */
#include "base/code_lock.h"

#include <errno.h>
#include <link.h>
#include <stdbool.h>
#include <stdint.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

static bool is_partial;

static void lock(const struct dl_phdr_info *object, unsigned flags)
{
	uintptr_t page = (uintptr_t)getpagesize();

	for (size_t i = 0; i < object->dlpi_phnum; i++) {
		const ElfW(Phdr) *segment = &object->dlpi_phdr[i];
		uintptr_t start = object->dlpi_addr + segment->p_vaddr;
		void *first_page = (void *)(start - start % page);
		size_t bytes = start % page + segment->p_filesz;

		if (segment->p_type != PT_LOAD)
			continue;
		madvise(first_page, bytes, MADV_WILLNEED);
		if (mlock2(first_page, bytes, flags) < 0)
			is_partial |= errno == ENOMEM || errno == EPERM;
	}
}

static bool is_libc(const struct dl_phdr_info *object)
{
	return strstr(object->dlpi_name, "/libc.so");
}

static int lock_libc(struct dl_phdr_info *object, size_t size, void *arg)
{
	(void)size;
	(void)arg;
	if (is_libc(object))
		lock(object, 0);
	return 0;
}

static int lock_other(struct dl_phdr_info *object, size_t size, void *arg)
{
	bool *is_program = arg; /* the first object */

	(void)size;
	if (!is_libc(object))
		lock(object, *is_program ? 0 : MLOCK_ONFAULT);
	*is_program = false;
	return 0;
}

/* The C library is loaded after most others, which would use up a container's limit of 8 MiB. */
void code_lock(void)
{
	dl_iterate_phdr(lock_libc, NULL);
	dl_iterate_phdr(lock_other, &(bool){true});
}

bool code_lock_is_partial(void)
{
	return is_partial;
}
