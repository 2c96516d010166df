#include "config-build.h"

#include "files/content_tags.h"
#include "tree.h"

TestSuite(files_tags, .init = tree_enter, .fini = tree_leave);

static struct files_tags tags;

/* The tag of `text`, in a file that looks like `st`, `age_s` after its change. */
static const char *tag_of(const char *text, struct stat st, time_t age_s)
{
	const char *tag;
	int fd;

	put("a", 0644, text);
	fd = open("a", O_RDONLY);
	tag = files_content_tag(&tags, fd, &st, (struct timespec){st.st_ctime + age_s, 0});
	close(fd);
	return tag;
}

#define FILE_AT(inode, changed)                                                                    \
	((struct stat){.st_ino = (inode), .st_size = 3, .st_ctim = {changed, 0}})

/* These are the first digits of `b2sum -l 128`. Nodes of different releases must agree on them. */
#define ABC "\"cf4ab791c62b8d2b2109\""

Test(files_tags, depends_only_on_the_content)
{
	cr_expect_str_eq(tag_of("abc", FILE_AT(1, 100), 9), ABC);
	cr_expect_str_eq(tag_of("abc", FILE_AT(2, 200), 9), ABC);
	cr_expect_str_neq(tag_of("abd", FILE_AT(3, 200), 9), ABC);
}

Test(files_tags, is_remembered_until_the_change_time_differs)
{
	cr_expect_str_eq(tag_of("abc", FILE_AT(1, 100), 9), ABC);
	cr_expect_str_eq(tag_of("abd", FILE_AT(1, 100), 9), ABC);
	cr_expect_str_neq(tag_of("abd", FILE_AT(1, 101), 9), ABC);
}

Test(files_tags, is_not_remembered_while_another_write_could_keep_that_time)
{
	cr_expect_str_eq(tag_of("abc", FILE_AT(1, 100), 1), ABC);
	cr_expect_str_neq(tag_of("abd", FILE_AT(1, 100), 9), ABC);
}
