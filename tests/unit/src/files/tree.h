/* A temporary folder for the tests of aegislb-files. A test runs inside it, and `root` is its descriptor. */
#ifndef TESTS_UNIT_SRC_FILES_TREE_H
#define TESTS_UNIT_SRC_FILES_TREE_H

#include <criterion/criterion.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { TREE_TIME = 1700000000 };

static char tree_top[] = "/tmp/aegislb-files-test.XXXXXX";
static int root;

static inline void tree_enter(void)
{
	cr_assert(mkdtemp(tree_top) && chdir(tree_top) == 0 && mkdir("www", 0755) == 0);
	cr_assert(chdir("www") == 0);
	root = open(".", O_PATH);
}

static inline int tree_remove(const char *path, const struct stat *st, int type, struct FTW *at)
{
	(void)st;
	(void)type;
	(void)at;
	return remove(path);
}

static inline void tree_leave(void)
{
	close(root);
	nftw(tree_top, tree_remove, 8, FTW_DEPTH | FTW_PHYS);
}

/* Creates or overwrites a file, or without `text` creates a directory. */
static inline void put(const char *path, mode_t mode, const char *text)
{
	const struct timespec times[] = {{TREE_TIME, 0}, {TREE_TIME, 0}};
	FILE *f = text ? fopen(path, "w") : NULL;

	cr_assert(text ? f && fputs(text, f) >= 0 && fclose(f) == 0 : mkdir(path, 0700) == 0);
	cr_assert(chmod(path, mode) == 0 && utimensat(AT_FDCWD, path, times, 0) == 0);
}

static inline void put_link(const char *path, const char *target)
{
	cr_assert(symlink(target, path) == 0);
}

#endif
