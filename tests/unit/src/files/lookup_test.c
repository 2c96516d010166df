#include "config-build.h"

#include "files/lookup.h"
#include "tree.h"

#include <sys/resource.h>

static void set_up(void)
{
	tree_enter();
	put("../outside", 0644, "outside");
	put("a", 0644, "a");
	put("own", 0640, "own");
	put("dir", 0755, NULL);
	put("dir/b", 0644, "b");
	put("closed", 0754, NULL);
	put("closed/c", 0644, "c");
}

TestSuite(files_lookup, .init = set_up, .fini = tree_leave);

/* Looks the path up plainly, exactly and through a cursor, which must all agree. */
static enum files_cause cause_of(const char *path)
{
	struct files_cursor cursor;
	struct files_entry all[3];

	files_cursor_init(&cursor, root);
	all[0] = files_lookup(root, path, false);
	all[1] = files_lookup(root, path, true);
	all[2] = files_cursor_lookup(&cursor, path, true);
	for (size_t i = 0; i < 3; i++) {
		cr_expect_eq(all[i].cause, all[0].cause, "%s", path);
		cr_expect_eq(all[i].fd >= 0, all[i].cause == FILES_CAUSE_NONE, "%s", path);
		files_entry_release(&all[i]);
	}
	files_cursor_clear(&cursor);
	return all[0].cause;
}

Test(files_lookup, finds_files_and_directories)
{
	struct files_entry file = files_lookup(root, "/dir/b", false),
			   top = files_lookup(root, "/", false);
	char byte = 0;

	cr_expect(files_is_regular(&file) && read(file.fd, &byte, 1) == 1 && byte == 'b');
	cr_expect(files_is_directory(&top) && top.fd != root);
	files_entry_release(&file);
	files_entry_release(&top);
	cr_expect_eq(cause_of("/dir/"), FILES_CAUSE_NONE);
	cr_expect_eq(cause_of("/dir/none"), FILES_CAUSE_MISSING);
	cr_expect_eq(cause_of("/a/"), FILES_CAUSE_MISSING);
	cr_expect_eq(cause_of("/a/b"), FILES_CAUSE_MISSING);
	cr_expect_eq(cause_of("/A"), FILES_CAUSE_MISSING);
}

Test(files_lookup, refuses_what_not_everyone_may_read)
{
	put_link("through", "closed/c");
	cr_expect_eq(cause_of("/own"), FILES_CAUSE_PRIVATE);
	cr_expect_eq(cause_of("/closed/c"), FILES_CAUSE_PRIVATE);
	cr_expect_eq(cause_of("/closed/none"), FILES_CAUSE_PRIVATE);
	cr_expect_eq(cause_of("/through"), FILES_CAUSE_PRIVATE);
}

Test(files_lookup, follows_only_relative_links_within_the_folder)
{
	put_link("dir/up", "../a");
	put_link("same", "dir");
	put_link("dir/out", "../../outside");
	put_link("back", "../www/a");
	put_link("absolute", tree_top);
	put_link("loop", "loop");
	put_link("dangling", "none");
	cr_expect_eq(cause_of("/dir/up"), FILES_CAUSE_NONE);
	cr_expect_eq(cause_of("/same/up"), FILES_CAUSE_NONE);
	cr_expect_eq(cause_of("/dir/out"), FILES_CAUSE_LINK);
	cr_expect_eq(cause_of("/back"), FILES_CAUSE_LINK);
	cr_expect_eq(cause_of("/absolute/outside"), FILES_CAUSE_LINK);
	cr_expect_eq(cause_of("/loop"), FILES_CAUSE_LINK);
	cr_expect_eq(cause_of("/dangling"), FILES_CAUSE_MISSING);
}

Test(files_lookup, opens_no_pipe)
{
	cr_assert(mkfifo("pipe", 0644) == 0);
	cr_expect_eq(cause_of("/pipe"), FILES_CAUSE_SPECIAL);
}

Test(files_lookup, finds_names_that_other_file_systems_would_respell)
{
	static const char *const paths[] = {
		"/2026.10", "/1.", "/1~1", "/12:00", "/日本語", "/x", "/X"};

	for (size_t i = 0; i < sizeof(paths) / sizeof(paths[0]); i++) {
		put(paths[i] + 1, 0644, "");
		cr_expect_eq(cause_of(paths[i]), FILES_CAUSE_NONE, "%s", paths[i]);
	}
}

Test(files_lookup, tells_a_lack_of_descriptors_from_a_missing_file)
{
	struct rlimit before;
	enum files_cause file, directory;

	getrlimit(RLIMIT_NOFILE, &before);
	setrlimit(RLIMIT_NOFILE, &(struct rlimit){0, before.rlim_max});
	file = files_lookup(root, "/a", false).cause;
	directory = files_lookup(root, "/", false).cause;
	setrlimit(RLIMIT_NOFILE, &before);
	cr_expect(file == FILES_CAUSE_DESCRIPTORS && directory == FILES_CAUSE_DESCRIPTORS);
}
