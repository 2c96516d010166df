/* The rules that tests/sim/dns does not reach. The node under test is n0. */
#include "dnssync/dnssync.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

enum { NODES = 10, NAMES = 50, V6 = 1000, CLUSTER = 1 };

static struct dnssync *d;
static struct mono now = {1000000};
static size_t n_names, n_members, n_records, n_changes;
static struct dnssync_member members[NODES];
static struct dnssync_status statuses[NODES];
static struct dnssync_record records[DNSSYNC_RECORDS_MAX]; /* of every name */
static const struct dnssync_change *changes;
static const char *removed = "";
static unsigned n_events;
static struct dnssync_event last_event;

static void on_changed(void *arg, const struct dnssync_event *e)
{
	(void)arg;
	n_events++;
	last_event = *e;
}

static bool is_removed(void *arg, const char *node)
{
	(void)arg;
	return strcmp(node, removed) == 0;
}

static void open_names(size_t n)
{
	const char *names[NAMES];

	for (size_t i = 0; i < n; i++)
		names[i] = "example.org";
	dnssync_free(d);
	d = dnssync_new(&(struct dnssync_config){names, n, on_changed, is_removed, NULL});
	n_names = n;
}

static void begin(void)
{
	open_names(1);
}

static void end(void)
{
	dnssync_free(d);
}

TestSuite(dnssync, .init = begin, .fini = end);

/* An address is a number below 256, plus V6 for IPv6. */
static struct dnssync_ip ip_of(unsigned a)
{
	return a >= V6 ? (struct dnssync_ip){{0x20, 0x01, 0x0d, 0xb8, [15] = (uint8_t)(a - V6)}}
		       : (struct dnssync_ip){{[10] = 0xff, 0xff, 203, 0, 113, (uint8_t)a}};
}

static void announce(size_t node, unsigned address)
{
	static const char *const names[NODES] = {
		"n0", "n1", "n2", "n3", "n4", "n5", "n6", "n7", "n8", "n9"};
	struct dnssync_status *s = &statuses[node];

	members[node] = (struct dnssync_member){.name = names[node], .is_live = true};
	s->addresses[s->n_addresses++] = (struct dnssync_public){ip_of(address), 443, true};
	n_members = node < n_members ? n_members : node + 1;
}

/* Adds a record, with the mark of `node` unless that is NULL. */
static struct dnssync_record *record(unsigned address, const char *node)
{
	struct dnssync_record *r = &records[n_records++];

	*r = (struct dnssync_record){.ip = ip_of(address), .ttl = 60};
	snprintf(r->id, sizeof(r->id), "id%zu", n_records);
	if (node)
		snprintf(r->comment, sizeof(r->comment), "aegislb 00000001/1 %s", node);
	return r;
}

static void update(void)
{
	uint8_t bufs[NODES][DNSSYNC_STATUS_BYTES_MAX];

	for (size_t i = 0; i < n_members; i++)
		members[i].status = dnssync_status_encode(&statuses[i], bufs[i]);
	dnssync_update(d, now, CLUSTER, members, n_members);
}

/* Runs a pass up to its plan, after a pause that is longer than any wait of the library. */
static void plan(void)
{
	update();
	now = mono_add_ms(now, 300000);
	cr_assert(dnssync_begin(d, now));
	for (size_t i = 0; i < n_names; i++)
		dnssync_set_records(d, now, i, records, n_records);
	update();
	n_changes = dnssync_plan(d, now, &changes);
}

/* The first pass starts the waits that depend on the records. */
static void plan_later(void)
{
	plan();
	dnssync_end(d, now, DNSSYNC_DONE, 0);
	plan();
}

static size_t count(enum dnssync_action action)
{
	size_t n = 0;

	for (size_t i = 0; i < n_changes; i++)
		n += changes[i].action == action;
	return n;
}

static const struct dnssync_record *planned(enum dnssync_action action, unsigned address)
{
	for (size_t i = 0; i < n_changes; i++)
		if (changes[i].action == action &&
			dnssync_ip_eq(changes[i].record.ip, ip_of(address)))
			return &changes[i].record;
	return NULL;
}

static void apply_all(void)
{
	for (size_t i = 0; i < n_changes; i++)
		dnssync_applied(d, now, i);
	dnssync_end(d, now, DNSSYNC_DONE, 0);
}

static void pair_in_dns(void)
{
	announce(0, 1);
	announce(1, 2);
	record(1, "n0");
	record(2, "n1");
}

/* --- new records --- */

Test(dnssync, the_first_record_has_a_ttl_of_60_s_and_no_proxy)
{
	announce(0, 1);
	plan();
	cr_assert(n_changes == 1 && planned(DNSSYNC_ADD, 1));
	cr_expect(changes[0].record.ttl == 60 && !changes[0].record.is_proxied);
}

Test(dnssync, an_automatic_ttl_is_not_copied)
{
	announce(0, 1);
	record(9, NULL)->ttl = 1;
	plan();
	cr_expect_eq(planned(DNSSYNC_ADD, 1)->ttl, 60);
}

Test(dnssync, a_new_record_copies_one_of_its_own_type)
{
	announce(0, 1);
	announce(0, V6 + 1);
	record(V6 + 9, NULL)->ttl = 600;
	record(9, NULL)->ttl = 1;
	records[1].is_proxied = true;
	plan();
	cr_assert_eq(count(DNSSYNC_ADD), 2);
	cr_expect(planned(DNSSYNC_ADD, 1)->ttl == 1 && planned(DNSSYNC_ADD, 1)->is_proxied);
	cr_expect(planned(DNSSYNC_ADD, V6 + 1)->ttl == 600 &&
		  !planned(DNSSYNC_ADD, V6 + 1)->is_proxied);
}

Test(dnssync, the_first_record_of_a_type_copies_the_other_type)
{
	announce(0, V6 + 1);
	record(9, NULL)->is_proxied = true;
	plan();
	cr_assert(planned(DNSSYNC_ADD, V6 + 1));
	cr_expect(planned(DNSSYNC_ADD, V6 + 1)->is_proxied);
}

Test(dnssync, a_mark_keeps_the_operators_comment)
{
	announce(0, 1);
	snprintf(record(1, NULL)->comment, DNSSYNC_COMMENT_SIZE, "Büro");
	plan();
	cr_assert(n_changes == 1 && planned(DNSSYNC_MARK, 1));
	cr_expect_str_eq(changes[0].record.comment, "aegislb 00000001/1 n0; Büro");
}

Test(dnssync, a_skipped_name_gets_no_record)
{
	announce(0, 1);
	update();
	cr_assert(dnssync_begin(d, now));
	dnssync_skip_name(d, 0);
	cr_expect_eq(dnssync_plan(d, now, &changes), 0);
	cr_expect_null(dnssync_records(d, 0, &(size_t){0}));
}

/* --- address families --- */

Test(dnssync, the_last_ipv6_record_goes_if_no_member_can_serve_ipv6)
{
	pair_in_dns();
	announce(1, V6 + 2);
	record(V6 + 2, "n1");
	members[1].is_live = false;
	plan_later();
	cr_expect(planned(DNSSYNC_DELETE, 2) && planned(DNSSYNC_DELETE, V6 + 2) &&
		  planned(DNSSYNC_MARK, 1));
}

Test(dnssync, the_last_ipv6_record_stays_until_its_replacement_is_there)
{
	pair_in_dns();
	announce(0, V6 + 1);
	announce(1, V6 + 2);
	record(V6 + 2, "n1");
	members[1].is_live = false;
	plan_later();
	cr_expect(planned(DNSSYNC_DELETE, 2) && planned(DNSSYNC_ADD, V6 + 1));
	cr_expect_not(planned(DNSSYNC_DELETE, V6 + 2));
}

Test(dnssync, the_last_ipv4_record_stays_until_its_member_is_forgotten)
{
	announce(0, V6 + 1);
	announce(1, 2);
	record(V6 + 1, "n0");
	record(2, "n1");
	members[1].is_live = false;
	plan_later();
	cr_expect_eq(count(DNSSYNC_DELETE), 0);
	dnssync_end(d, now, DNSSYNC_DONE, 0);
	removed = "n1";
	plan();
	cr_expect(planned(DNSSYNC_DELETE, 2));
}

/* --- whose record it is --- */

Test(dnssync, a_foreign_record_is_no_anchor)
{
	announce(0, 1);
	record(1, "n0");
	record(9, NULL);
	members[0].is_drained = true;
	plan_later();
	cr_expect_eq(n_changes, 0);
}

Test(dnssync, a_shared_address_stays_while_one_of_its_members_serves)
{
	pair_in_dns();
	announce(2, 2);
	members[1].is_drained = true;
	plan_later();
	cr_expect_eq(count(DNSSYNC_DELETE), 0);
	cr_expect_str_eq(dnssync_owner(d, &records[1])->node, "n2");
}

Test(dnssync, a_member_that_gives_up_its_public_addresses_is_deleted)
{
	pair_in_dns();
	members[1].is_private = true;
	plan_later();
	cr_expect(planned(DNSSYNC_DELETE, 2));
}

Test(dnssync, duplicate_records_are_all_deleted)
{
	size_t n;

	pair_in_dns();
	record(2, "n1");
	members[1].is_drained = true;
	plan_later();
	cr_expect_eq(count(DNSSYNC_DELETE), 2);
	apply_all();
	cr_expect_str_eq(dnssync_records(d, 0, &n)[0].id, "id1");
	cr_expect_eq(n, 1);
}

Test(dnssync, duplicate_records_are_marked_in_one_pass)
{
	announce(0, 1);
	record(1, NULL);
	record(1, NULL);
	plan();
	cr_expect_eq(count(DNSSYNC_MARK), 2);
	apply_all();
	cr_expect_not(dnssync_begin(d, mono_add_ms(now, 30000)));
}

Test(dnssync, only_changes_after_the_first_read_are_events)
{
	pair_in_dns();
	plan_later();
	cr_expect_eq(n_events, 0);
	apply_all();
	n_records--;
	plan();
	cr_expect(n_events == 1 && !last_event.is_added && !last_event.is_own);
	apply_all();
	cr_expect(n_events == 2 && last_event.is_added && last_event.is_own);
	cr_expect(dnssync_ip_eq(last_event.ip, ip_of(2)));
}

/* --- limits --- */

Test(dnssync, a_name_gets_at_most_32_records)
{
	announce(0, 1);
	announce(1, 2);
	while (n_records < DNSSYNC_RECORDS_MAX - 1)
		record(100 + (unsigned)n_records, NULL);
	plan();
	cr_expect_eq(n_changes, 1);
}

Test(dnssync, records_beyond_64_addresses_are_left_alone)
{
	for (unsigned i = 0; i < NODES * DNSSYNC_PUBLIC_MAX; i++)
		announce(i / DNSSYNC_PUBLIC_MAX, 1 + i);
	record(1, "n0");
	record(80, "n9");
	record(200, "gone");
	plan_later();
	cr_expect(dnssync_announced(d, DNSSYNC_ADDRESSES_MAX - 1));
	cr_expect_null(dnssync_announced(d, DNSSYNC_ADDRESSES_MAX));
	cr_expect_eq(count(DNSSYNC_DELETE), 0);
}

Test(dnssync, the_limit_of_200_changes_never_parts_a_deletion_from_its_mark)
{
	open_names(NAMES);
	announce(0, 1);
	record(1, "n0");
	for (unsigned i = 2; i < 8; i++)
		record(i, "n0");
	plan_later();
	cr_expect_eq(count(DNSSYNC_MARK), 28);
	cr_expect_eq(count(DNSSYNC_DELETE), 28 * 6);
	apply_all();
	cr_expect(dnssync_begin(d, mono_add_ms(now, 20000)), "the other names follow");
}

/* --- failures --- */

static unsigned pause_after_failure(unsigned retry_after_s)
{
	unsigned s = 0;

	dnssync_end(d, now, DNSSYNC_FAILED, retry_after_s);
	for (; !dnssync_begin(d, now); s++)
		now = mono_add_ms(now, 1000);
	return s;
}

Test(dnssync, the_pause_doubles_up_to_a_limit)
{
	static const unsigned expected[] = {3, 6, 12, 24, 28};

	announce(0, 1);
	plan();
	for (size_t i = 0; i < 100; i++)
		cr_assert_eq(pause_after_failure(0), expected[i < 4 ? i : 4]);
	cr_expect_eq(dnssync_failures(d), 100);
}

Test(dnssync, the_provider_can_ask_for_a_pause_of_up_to_5_minutes)
{
	announce(0, 1);
	plan();
	cr_expect_eq(pause_after_failure(200), 200);
	cr_expect_eq(pause_after_failure(86400), 300);
}
