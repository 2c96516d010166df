#include "control/monitoring/traffic/file.h"

#include "base/textfile.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { SITES = 10, TODAY = 20261231, SECTOR = 512 };

static char dir[] = "/tmp/aegislb-traffic-test.XXXXXX";
static struct traffic_update u = {.dir = dir};
static bool links_fail;

/* The kernel refuses a link to another user's file, and some file systems have no links. */
int linkat(int from_dir, const char *from, int to_dir, const char *to, int flags)
{
	errno = EPERM;
	return links_fail ? -1 : (int)syscall(SYS_linkat, from_dir, from, to_dir, to, flags);
}

static void put(const char *node, uint32_t period, uint64_t bytes)
{
	char name[16];

	for (int i = 0; i < SITES; i++) {
		snprintf(name, sizeof(name), "site%d", i);
		traffic_series_put(traffic_totals_series(&u.unsaved, node, name),
			&(struct traffic_row){period, bytes, bytes});
	}
}

static void put_history(const char *node)
{
	for (uint32_t i = 0; i < TRAFFIC_MONTHS; i++)
		put(node, 20250100 + i / 12 * 10000 + i % 12 * 100, 30000000000);
	for (uint32_t i = 0; i < TRAFFIC_DAYS; i++)
		put(node, 20260701 + i / 31 * 100 + i % 31, 1000000000);
}

static uint64_t written(void)
{
	char text[256];

	cr_assert_eq(textfile_read_start("/proc/thread-self/io", 0, text, sizeof(text)), 0);
	return strtoull(strstr(text, "wchar:") + strlen("wchar:"), NULL, 10);
}

/* Returns the number of bytes written. */
static uint64_t update(void)
{
	uint64_t before = written();

	traffic_totals_release(&u.totals);
	traffic_file_update(&u);
	return written() - before;
}

static uint64_t visit(void)
{
	put("", TODAY, 1);
	put("", traffic_month_of(TODAY), 1);
	return update();
}

static void forget(void)
{
	traffic_totals_release(&u.totals);
	traffic_totals_release(&u.unsaved);
	traffic_totals_release(&u.backup);
	u = (struct traffic_update){.dir = dir};
}

static void expect_after_restart(uint64_t visits_min, uint64_t visits_max)
{
	forget();
	update();
	cr_assert_eq(u.totals.n_local, SITES);
	for (int i = 0; i < SITES; i++) {
		const struct traffic_series *s = u.totals.series[i];

		cr_assert_eq(s->n_rows, TRAFFIC_DAYS + TRAFFIC_MONTHS);
		cr_assert_geq(s->rows[s->n_rows - 1].in, visits_min);
		cr_assert_leq(s->rows[s->n_rows - 1].in, visits_max);
	}
}

static struct textfile read_file(const char *name)
{
	struct textfile file;

	cr_assert_eq(textfile_read(name, 1 << 20, 0, &file), 0);
	return file;
}

static void begin(void)
{
	cr_assert(mkdtemp(dir) && chdir(dir) == 0);
	put_history("");
	visit();
}

static void end(void)
{
	forget();
	unlink(TRAFFIC_FILE);
	unlink(TRAFFIC_FILE ".bad");
	rmdir(dir);
}

TestSuite(traffic_file, .init = begin, .fini = end);

Test(traffic_file, saves_write_in_proportion_and_the_file_stays_bounded)
{
	uint64_t saves = 100, bytes = 0;
	off_t size = u.seen.st_size;

	for (uint64_t i = 0; i < saves; i++)
		bytes += visit();
	cr_expect_lt(bytes / saves / SITES, 300);
	cr_expect_leq(u.seen.st_size, size);
	expect_after_restart(saves + 1, saves + 1);
}

Test(traffic_file, many_new_services_cost_no_more_than_replacing_the_file)
{
	uint64_t bytes = 0, whole = 0;
	char name[16], *text;

	for (int save = 0; save < 10; save++) {
		for (int i = 0; i < 400; i++) {
			snprintf(name, sizeof(name), "new%d", i);
			traffic_series_put(traffic_totals_series(&u.unsaved, "", name),
				&(struct traffic_row){TODAY, 100000, 1000000});
			traffic_series_put(traffic_totals_series(&u.unsaved, "", name),
				&(struct traffic_row){traffic_month_of(TODAY), 100000, 1000000});
		}
		bytes += update();
		text = traffic_file_text(&u.totals);
		whole += strlen(text);
		free(text);
	}
	cr_expect_leq(bytes, whole + 10); /* each file ends with a newline */
}

Test(traffic_file, only_the_changed_rows_of_a_peer_are_written)
{
	const struct traffic_series *s;

	put_history("peer");
	traffic_totals_series(&u.unsaved, "peer", "");
	update();
	put_history("peer");
	cr_expect_eq(update(), 0);
	put_history("peer");
	put("peer", 20260831, 7);
	traffic_totals_series(&u.unsaved, "peer", "")->tier = TRAFFIC_TIER_PROXIED;
	cr_expect_lt(update() / SITES, 150);
	expect_after_restart(1, 1);
	s = traffic_totals_find(&u.totals, "peer", "site0");
	cr_expect_eq(s->rows[s->n_rows - 5].in, 7); /* four months follow */
	cr_expect_eq(traffic_totals_find(&u.totals, "peer", "")->tier, TRAFFIC_TIER_PROXIED);
}

/* Makes two saves, and then undoes the second from `from` to `to`, counted from the start of the padding. */
static void tear(size_t from, size_t to)
{
	struct textfile before;
	size_t start;
	FILE *f;

	forget();
	unlink(TRAFFIC_FILE);
	put_history("");
	visit();
	visit();
	before = read_file(TRAFFIC_FILE);
	start = strcspn(before.text, "\n") + 1 + from;
	visit();
	f = fopen(TRAFFIC_FILE, "r+");
	cr_assert(f && fseek(f, (long)start, SEEK_SET) == 0);
	cr_assert_eq(fwrite(before.text + start, 1, to - from, f), to - from);
	fclose(f);
	textfile_release(&before);
}

Test(traffic_file, a_save_that_lacks_a_sector_is_valid)
{
	for (size_t sector = 1; sector <= 2; sector++) {
		tear(sector * SECTOR, (sector + 1) * SECTOR);
		expect_after_restart(2, 3);
		cr_assert_str_empty(u.damage);
		visit();
		expect_after_restart(3, 4);
	}
}

Test(traffic_file, a_torn_sector_loses_only_that_save)
{
	for (size_t at = 2 * SECTOR + 1; at < 2 * SECTOR + 60; at += 7) {
		tear(at, at + SECTOR);
		expect_after_restart(2, 3);
		cr_assert(u.recovered && access(TRAFFIC_FILE ".bad", F_OK) == 0);
		expect_after_restart(2, 3);
		cr_assert_str_empty(u.damage);
	}
}

static void visit_with_size_limit(off_t bytes)
{
	struct rlimit before;

	signal(SIGXFSZ, SIG_IGN);
	getrlimit(RLIMIT_FSIZE, &before);
	setrlimit(RLIMIT_FSIZE, &(struct rlimit){(rlim_t)bytes, before.rlim_max});
	visit();
	setrlimit(RLIMIT_FSIZE, &before);
}

Test(traffic_file, bytes_of_a_failed_save_count_once)
{
	cr_assert_eq(mkdir(TRAFFIC_FILE ".new", 0700), 0);
	visit_with_size_limit(u.seen.st_size / 2 + SECTOR);
	cr_assert_str_not_empty(u.error);
	cr_assert_eq(rmdir(TRAFFIC_FILE ".new"), 0);
	visit();
	expect_after_restart(3, 3);
}

Test(traffic_file, a_recovery_is_reported_once_it_is_saved)
{
	tear(2 * SECTOR + 1, 3 * SECTOR);
	forget();
	cr_assert_eq(mkdir(TRAFFIC_FILE ".new", 0700), 0);
	update();
	cr_assert_eq(rmdir(TRAFFIC_FILE ".new"), 0);
	cr_assert_str_not_empty(u.error);
	cr_assert_str_empty(u.damage);
	update();
	cr_assert(u.recovered && u.damage[0]);
	expect_after_restart(2, 3);
}

Test(traffic_file, a_damaged_file_is_kept_without_hard_links)
{
	tear(2 * SECTOR + 1, 3 * SECTOR);
	links_fail = true;
	expect_after_restart(2, 3);
	cr_assert(u.recovered && access(TRAFFIC_FILE ".bad", F_OK) == 0);
	expect_after_restart(2, 3);
}

Test(traffic_file, a_nearly_full_disk_gets_no_padding)
{
	visit_with_size_limit(u.seen.st_size / 2);
	cr_assert_str_empty(u.error);
	expect_after_restart(2, 2);
}

Test(traffic_file, a_hard_link_keeps_its_content)
{
	cr_assert_eq(link(TRAFFIC_FILE, "backup"), 0);
	visit();
	expect_after_restart(2, 2);
	cr_assert_eq(rename("backup", TRAFFIC_FILE), 0);
	expect_after_restart(1, 1);
}
