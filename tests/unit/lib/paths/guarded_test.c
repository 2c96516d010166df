#include "paths/guarded.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static char dir[] = "/tmp/aegislb-guarded-XXXXXX", link_path[64];

static void make_dir(void)
{
	cr_assert(mkdtemp(dir) && chdir(dir) == 0);
	snprintf(link_path, sizeof(link_path), "%s/link", dir);
}

static void remove_dir(void)
{
	remove("link");
	remove("sub/file");
	remove("sub");
	remove(dir);
}

TestSuite(guarded, .init = make_dir, .fini = remove_dir);

Test(guarded, own_link_is_followed_to_a_new_file)
{
	cr_assert(guarded_make_dir("sub/", 0750, geteuid(), (gid_t)-1));
	cr_assert_eq(symlink("sub/..//sub/./file", "link"), 0);
	cr_expect_eq(close(guarded_open(link_path, O_WRONLY | O_CREAT, (uid_t)-1)), 0);
	cr_expect_eq(access("sub/file", F_OK), 0);
}

Test(guarded, pipe_is_opened_through_dev_fd)
{
	char path[32];
	int ends[2];

	cr_assert_eq(pipe(ends), 0);
	snprintf(path, sizeof(path), "/dev/fd/%d", ends[1]);
	cr_expect_eq(close(guarded_open(path, O_WRONLY | O_CREAT, (uid_t)-1)), 0);
}

Test(guarded, loop_of_links_is_an_error)
{
	cr_assert_eq(symlink("link", "link"), 0);
	cr_expect(guarded_open(link_path, O_RDONLY, (uid_t)-1) < 0 && errno == ELOOP);
	cr_expect_not(guarded_is_protected(link_path, 0));
}

Test(guarded, protection_covers_the_directories_behind_a_link)
{
	cr_assert(mkdir("sub", 0755) == 0 && symlink("sub/file", "link") == 0);
	cr_expect_not(guarded_is_protected(link_path, 0));
	close(creat("sub/file", 0644));
	cr_expect(guarded_is_protected(link_path, 0));
	cr_expect_not(guarded_is_protected("/proc/self/cwd/link", 0));
	cr_assert_eq(chmod("sub", 01777), 0);
	cr_expect_not(guarded_is_protected(link_path, 0));
}
