#include "control/cluster/keys_internal.h"

#include "log/log.h"

#include <criterion/criterion.h>
#include <fcntl.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define KEY_A "0000000a AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8= "
#define KEY_B "0000000b AQECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8= "
#define KEY_A_OTHER "0000000a AgECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8= "

static char dir[] = "/tmp/aegislb-keys-test.XXXXXX";
static char path[64];
static struct cluster_keys *keys;
static unsigned version;

/* Rewrites the key file with a new modification time. */
static void write_keys(const char *text)
{
	struct timespec times[2] = {{.tv_sec = 1000000 + version}, {.tv_sec = 1000000 + version}};
	FILE *f = fopen(path, "w");

	version++;
	cr_assert(f);
	fputs(text, f);
	fclose(f);
	cr_assert_eq(chmod(path, 0600), 0);
	cr_assert_eq(utimensat(AT_FDCWD, path, times, 0), 0);
}

static void begin(void)
{
	struct seal_ring *ring;
	char why[256];

	cr_assert(sodium_init() >= 0);
	cr_assert(mkdtemp(dir));
	snprintf(path, sizeof(path), "%s/keys", dir);
	write_keys(KEY_A "active\n");
	ring = seal_ring_load(path, why, sizeof(why));
	cr_assert(ring, "%s", why);
	keys = cluster_keys_new(path, ring);
	cr_assert(keys);
}

static void end(void)
{
	cluster_keys_free(keys);
	unlink(path);
	rmdir(dir);
}

TestSuite(cluster_keys, .init = begin, .fini = end);

static const struct cluster_node holds_a = {.active = 0xa, .n_keys = 1, .keys = {0xa}};
static const struct cluster_node holds_both = {.active = 0xa, .n_keys = 2, .keys = {0xa, 0xb}};
static const struct cluster_node sends_b = {.active = 0xb, .n_keys = 2, .keys = {0xa, 0xb}};

static uint32_t active(void)
{
	return seal_ring_active(cluster_keys_ring(keys));
}

static bool holds(uint32_t id)
{
	return seal_ring_holds(cluster_keys_ring(keys), id);
}

static bool follow(const struct cluster_node *one, const struct cluster_node *other)
{
	const struct cluster_keys_member members[] = {{"lb-02", one}, {"lb-03", other}};

	cluster_keys_read(keys);
	cluster_keys_load(keys);
	return cluster_keys_update(keys, members, 2);
}

Test(cluster_keys, a_file_that_has_not_changed_changes_nothing)
{
	cr_expect_not(follow(&holds_a, &holds_a));
	write_keys(KEY_A "active\n");
	cr_expect_not(follow(&holds_a, &holds_a));
	cr_expect_str_eq(cluster_keys_pending(keys), "");
}

Test(cluster_keys, a_key_that_is_added_is_accepted_at_once)
{
	write_keys(KEY_A "active\n" KEY_B "standby\n");
	cr_expect(follow(&holds_a, NULL));
	cr_expect(holds(0xb));
	cr_expect_eq(active(), 0xa);
	cr_expect_str_eq(cluster_keys_pending(keys), "");
}

Test(cluster_keys, a_key_is_active_once_every_live_member_holds_it)
{
	write_keys(KEY_A "standby\n" KEY_B "active\n");
	cr_expect(follow(&holds_both, &holds_a), "it is accepted");
	cr_expect_eq(active(), 0xa);
	cr_expect(strstr(cluster_keys_pending(keys), "lb-03 does not have it"), "%s",
		cluster_keys_pending(keys));
	cr_expect_not(follow(&holds_both, NULL));
	cr_expect(strstr(cluster_keys_pending(keys), "lb-03 has not reported"), "%s",
		cluster_keys_pending(keys));
	cr_expect(follow(&holds_both, &holds_both));
	cr_expect_eq(active(), 0xb);
	cr_expect_str_eq(cluster_keys_pending(keys), "");
}

Test(cluster_keys, a_key_is_removed_once_no_live_member_sends_with_it)
{
	write_keys(KEY_A "standby\n" KEY_B "active\n");
	cr_expect(follow(&holds_both, &holds_both));
	write_keys(KEY_B "active\n");
	cr_expect_not(follow(&sends_b, &holds_both));
	cr_expect(holds(0xa));
	cr_expect_eq(active(), 0xb);
	cr_expect(strstr(cluster_keys_pending(keys), "lb-03 still sends with it"), "%s",
		cluster_keys_pending(keys));
	cr_expect(follow(&sends_b, &sends_b));
	cr_expect_not(holds(0xa));
	cr_expect_str_eq(cluster_keys_pending(keys), "");
}

Test(cluster_keys, replacing_the_only_key_keeps_the_old_one_while_members_use_it)
{
	write_keys(KEY_B "active\n");
	cr_expect(follow(&holds_a, &holds_a), "it is accepted");
	cr_expect(holds(0xa) && holds(0xb));
	cr_expect_eq(active(), 0xa);
	cr_expect(follow(&holds_both, &holds_both));
	cr_expect_eq(active(), 0xb);
	cr_expect(holds(0xa), "they still send with it");
	cr_expect(follow(&sends_b, &sends_b));
	cr_expect_not(holds(0xa));
}

Test(cluster_keys, reverted_change_is_no_longer_pending)
{
	write_keys(KEY_A "standby\n" KEY_B "active\n");
	cr_expect(follow(&holds_a, &holds_a));
	cr_expect(cluster_keys_pending(keys)[0]);
	write_keys(KEY_A "active\n");
	cr_expect(follow(&holds_a, &holds_a));
	cr_expect_str_eq(cluster_keys_pending(keys), "");
	cr_expect_not(holds(0xb));
}

Test(cluster_keys, changes_apply_at_once_without_members)
{
	write_keys(KEY_B "active\n");
	cluster_keys_read(keys);
	cluster_keys_load(keys);
	cr_expect(cluster_keys_update(keys, NULL, 0));
	cr_expect_eq(active(), 0xb);
	cr_expect_not(holds(0xa));
}

Test(cluster_keys, invalid_or_missing_file_changes_nothing)
{
	write_keys("nonsense\n");
	cr_expect_not(follow(&holds_a, &holds_a));
	cr_expect(holds(0xa));
	unlink(path);
	cr_expect_not(follow(&holds_a, &holds_a));
	cr_expect(holds(0xa));
	write_keys(KEY_A "active\n" KEY_B "standby\n");
	cr_expect(follow(&holds_a, &holds_a), "it is well again");
}

Test(cluster_keys, key_id_cannot_be_reused_for_another_key)
{
	write_keys(KEY_A_OTHER "active\n");
	cr_expect_not(follow(&holds_a, &holds_a));
	cr_expect_eq(seal_ring_key(cluster_keys_ring(keys), 0xa)[0], 0);
	cr_expect(strstr(cluster_keys_pending(keys), "0000000a"), "an upgrade would take it up");
	write_keys(KEY_A "active\n");
	cr_expect_not(follow(&holds_a, &holds_a));
	cr_expect_str_empty(cluster_keys_pending(keys));
}

static unsigned lines_of(const char *log)
{
	FILE *f = fopen(log, "r");
	unsigned n = 0;

	cr_assert(f);
	for (int c = getc(f); c != EOF; c = getc(f))
		n += c == '\n';
	fclose(f);
	return n;
}

Test(cluster_keys, persistent_error_is_logged_once)
{
	char log[80];
	struct config_log conf = {
		log, LOG_LEVEL_WARNING, LOG_FORMAT_TEXT, "off", ACCESS_FORMAT_UNSET};
	const char *what;

	snprintf(log, sizeof(log), "%s.log", path);
	write_keys(KEY_A "standby\n" KEY_B "active\n");
	cr_expect(follow(&holds_a, &holds_a));
	cr_assert_eq(log_open(&conf, &what), 0);
	write_keys("nonsense\n");
	for (unsigned second = 0; second < 5; second++)
		cr_expect_not(follow(&holds_a, &holds_a));
	log_close();
	cr_expect_eq(lines_of(log), 1, "%u lines", lines_of(log));
	unlink(log);
}

/* Writes the maximum number of keys, 000000b1 to 000000c0. The last one is active. */
static void write_all_keys(void)
{
	char text[SEAL_FILE_MAX] = "";
	size_t n = 0;

	for (unsigned id = 1; id <= SEAL_KEYS_MAX; id++)
		n += (size_t)snprintf(text + n, sizeof(text) - n, "%08x%s%s\n", id + 0xb0,
			KEY_B + 8, id == SEAL_KEYS_MAX ? "active" : "standby");
	write_keys(text);
}

Test(cluster_keys, full_ring_keeps_active_keys_before_standby_ones)
{
	struct cluster_node sends_a = {.active = 0xa, .n_keys = 2, .keys = {0xa, 0xc0}};
	struct cluster_node sends_last = {.active = 0xc0, .n_keys = 2, .keys = {0xa, 0xc0}};

	write_all_keys();
	cr_expect(follow(&sends_a, &sends_last));
	cr_expect_eq(active(), 0xc0);
	cr_expect(holds(0xa), "lb-02 sends with it");
	cr_expect(follow(&sends_last, &sends_last));
	cr_expect_eq(seal_ring_count(cluster_keys_ring(keys)), SEAL_KEYS_MAX);
	cr_expect_not(holds(0xa));
}
