#include "ctl/topics/topics.h"

#include "keydoc/keydoc.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum { TEXT_SIZE = 1 << 16 };

/* Returns what `aegisctl help WORD` prints. Standard output must go to `file`. */
static const char *help_of(const char *word, FILE *file)
{
	static char text[TEXT_SIZE];
	off_t start = lseek(fileno(file), 0, SEEK_END);
	ssize_t n;

	cr_assert(topics_print(word, false), "%s", word);
	cr_assert_eq(fflush(stdout), 0);
	n = pread(fileno(file), text, sizeof(text) - 1, start);
	cr_assert(n > 0 && n < TEXT_SIZE - 1, "%s", word);
	text[n] = '\0';
	return text;
}

/* Tests whether the text has the labels in their order, each with a value. */
static bool has_rows(const char *text)
{
	static const char *const labels[] = {
		"\nType: ", "\nDefault: ", "\nExample: ", "\nPlaces: "};

	for (size_t i = 0; i < sizeof(labels) / sizeof(labels[0]); i++) {
		text = strstr(text, labels[i]);
		if (!text)
			return false;
		text += strlen(labels[i]);
		if (strchr("\n", text[strspn(text, " ")]))
			return false;
	}
	return true;
}

static bool starts_with_description(const char *text, const char *path)
{
	size_t n = strlen(path);

	return strncmp(text, path, n) == 0 && strncmp(text + n, "\n\n", 2) == 0 &&
	       !strchr(" \n", text[n + 2]);
}

Test(topics, every_key_has_its_entry_of_the_reference)
{
	FILE *file = tmpfile();

	cr_assert_not_null(file);
	cr_assert_eq(dup2(fileno(file), STDOUT_FILENO), STDOUT_FILENO);
	for (const struct keydoc *key = keydoc_entries; key->path; key++) {
		const char *text = help_of(key->path, file);

		cr_expect(starts_with_description(text, key->path), "%s", text);
		cr_expect(has_rows(text), "%s", text);
		cr_expect_not_null(strstr(text, key->example), "%s", text);
		cr_expect_null(strstr(text, "]("), "%s", text);
	}
	fclose(file);
}
