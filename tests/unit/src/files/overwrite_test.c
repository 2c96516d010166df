#include "config-build.h"

#include "files/overwrite.h"
#include "tree.h"

static struct files_overwrite watched;
static int fd;

/* The change time is made older, because the test's own writes may fall within one tick. */
static void set_up(void)
{
	struct stat st;

	tree_enter();
	put("a", 0644, "version 1");
	fd = open("a", O_RDWR | O_APPEND);
	cr_assert(fstat(fd, &st) == 0);
	st.st_ctime--;
	watched = files_overwrite_of(&st);
}

TestSuite(files_overwrite, .init = set_up, .fini = tree_leave);

static bool is_overwritten_by(const char *text)
{
	struct files_overwrite o = watched;

	put("a", 0644, "version 1");
	cr_assert(!files_is_overwritten(&o, fd));
	o._changed.tv_sec--;
	put("a", 0644, text);
	return files_is_overwritten(&o, fd);
}

Test(files_overwrite, a_copy_of_any_size_counts_even_with_the_old_time)
{
	cr_expect(is_overwritten_by("v2"));
	cr_expect(is_overwritten_by("version 2"));
	cr_expect(is_overwritten_by("version 2, which is longer"));
}

Test(files_overwrite, a_new_time_with_the_old_size_counts)
{
	cr_assert(!files_is_overwritten(&watched, fd) && futimens(fd, NULL) == 0);
	cr_expect(files_is_overwritten(&watched, fd));
}

Test(files_overwrite, renaming_deleting_and_appending_do_not_count)
{
	cr_assert(!files_is_overwritten(&watched, fd) && rename("a", "b") == 0);
	cr_expect(!files_is_overwritten(&watched, fd));
	cr_assert(unlink("b") == 0);
	cr_expect(!files_is_overwritten(&watched, fd));
	cr_assert(write(fd, "more", 4) == 4);
	cr_expect(!files_is_overwritten(&watched, fd));
}
