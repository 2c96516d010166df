/* Criterion starts libgit2 in the process of each test, although it needs the library only to show
 * the difference in a failed assertion. That start parses all of the system's CA certificates, which
 * costs more than most tests do. These replacements delay it until it is needed. */
#include "config-build.h"

#include <dlfcn.h>
#include <stddef.h>

/* Criterion's programs export these names, which then take precedence over the library's. */
int git_libgit2_init(void);
int git_libgit2_shutdown(void);
int git_diff_buffers(const void *a, size_t a_size, const char *a_name, const void *b, size_t b_size,
	const char *b_name, const void *options, void *on_file, void *on_binary, void *on_hunk,
	void *on_line, void *payload);

int git_libgit2_init(void)
{
	return 1;
}

int git_libgit2_shutdown(void)
{
	return 0;
}

int git_diff_buffers(const void *a, size_t a_size, const char *a_name, const void *b, size_t b_size,
	const char *b_name, const void *options, void *on_file, void *on_binary, void *on_hunk,
	void *on_line, void *payload)
{
	__typeof__(git_libgit2_init) *init = dlsym(RTLD_NEXT, "git_libgit2_init");
	__typeof__(git_diff_buffers) *diff = dlsym(RTLD_NEXT, "git_diff_buffers");

	init();
	return diff(a, a_size, a_name, b, b_size, b_name, options, on_file, on_binary, on_hunk,
		on_line, payload);
}
