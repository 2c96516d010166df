#include "log/sink.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static unsigned long count_writes(void)
{
	FILE *f = fopen("/proc/thread-self/io", "r");
	char text[512] = "";
	const char *at;

	if (!f)
		cr_skip_test("the kernel has no I/O accounting");
	cr_assert_gt(fread(text, 1, sizeof(text) - 1, f), 0);
	fclose(f);
	at = strstr(text, "syscw:");
	return at ? strtoul(at + strlen("syscw:"), NULL, 10) : 0;
}

Test(log_sink, regular_file_takes_a_batch_in_one_write)
{
	char path[] = "/tmp/aegislb-sink-test-XXXXXX";
	static char lines[60000];
	unsigned long before, writes;
	struct log_sink sink;
	struct stat file;
	size_t lost;

	for (size_t i = 0; i < sizeof(lines); i++)
		lines[i] = i % 500 == 499 ? '\n' : 'x';
	close(mkstemp(path));
	cr_assert_eq(log_sink_open(&sink, path), 0);
	unlink(path);
	before = count_writes();
	lost = log_sink_write(&sink, lines, sizeof(lines));
	writes = count_writes() - before;
	cr_expect_eq(lost, 0);
	cr_expect_eq(writes, 1);
	cr_expect(fstat(sink.fd, &file) == 0 && file.st_size == sizeof(lines));
	log_sink_close(&sink);
}
