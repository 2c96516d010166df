#include "acme/dns/addresses.h"

#include "acme/dns/cloudflare.h"
#include "acme/text.h"

#include <string.h>

/* The other half of the result's line is for the names that have an error. */
enum { RECORDS_BYTES_MAX = CHANNEL_LINE_MAX / 2 };

struct addresses {
	struct channel *ch;
	const struct job *job;
	struct cloudflare *cf;
	json_t *listings; /* by zone: the array of its records, or the text of an error */
	json_t *found;	  /* by name: the entry of the `records` event */
	/* The failure that the job reports, if it has a message. */
	struct failure failure;
	bool must_stop;
	bool has_failed_lookup; /* so that an outage does not cost a request for each name */
};

/* --- the records of one name --- */

static bool is_within(const char *name, const char *domain)
{
	return text_eq(name, domain) ||
	       (text_ends(name, domain) && name[strlen(name) - strlen(domain) - 1] == '.');
}

/* NS records at the apex delegate nothing. No record of the zone lies outside the apex. */
static bool is_below_apex(const json_t *listing, const char *apex, const char *name)
{
	for (size_t i = 0; !apex && i < json_array_size(listing); i++) {
		if (!is_within(member_or(json_array_get(listing, i), "name", ""), name))
			return true;
	}
	return apex && !text_eq(apex, name);
}

static bool append_address(json_t *records, const json_t *record, struct failure *f)
{
	const char *id = member(record, "id"), *address = member_or(record, "content", "");
	const char *comment = member_or(record, "comment", "");
	size_t length = strnlen(comment, JOB_COMMENT_MAX);

	if (!text_is_base64url(id) || !addr_parse_ip(address, &(struct addr){0}))
		return fail(f, FAILURE_DNS, "Cloudflare has an invalid address record for %s",
			member_or(record, "name", ""));
	if (json_array_size(records) == ADDRESSES_RECORDS_MAX)
		return fail(f, FAILURE_DNS, "%s has more than %d address records",
			member_or(record, "name", ""), ADDRESSES_RECORDS_MAX);
	while ((comment[length] & 0xc0) == 0x80) /* keeps the last UTF-8 character whole */
		length--;
	json_array_append_new(
		records, must(json_pack("{ss ss sI sb ss%}", "id", id, "address", address, "ttl",
				 json_integer_value(json_object_get(record, "ttl")), "proxied",
				 json_is_true(json_object_get(record, "proxied")), "comment",
				 comment, length)));
	return true;
}

json_t *addresses_select(
	const json_t *listing, const char *apex, const char *name, struct failure *f)
{
	json_auto_t *records = must(json_array());
	bool ok = true;

	for (size_t i = 0; ok && i < json_array_size(listing); i++) {
		const json_t *record = json_array_get(listing, i);
		const char *owner = member_or(record, "name", ""), *type = member(record, "type");

		if (text_eq(type, "NS") && is_within(name, owner) &&
			is_below_apex(listing, apex, owner))
			ok = fail(f, FAILURE_DNS,
				"%s is delegated to other nameservers by the NS records of %s",
				name, owner);
		else if (text_eq(type, "CNAME") && text_eq(owner, name))
			ok = fail(f, FAILURE_DNS,
				"%s is a CNAME for %s; list that name instead, or delete the CNAME "
				"record",
				name, member_or(record, "content", ""));
		else if ((text_eq(type, "A") || text_eq(type, "AAAA")) && text_eq(owner, name))
			ok = append_address(records, record, f);
	}
	return ok ? json_incref(records) : NULL;
}

/* --- reading --- */

/* Makes the current failure that of the job. A conflict yields to any other failure. */
static void keep_failure(struct addresses *a, enum cloudflare_error error)
{
	if (!a->failure.message[0] || a->failure.kind == FAILURE_CONFLICT ||
		error == CLOUDFLARE_FINAL) {
		a->failure = a->ch->failure;
		if (error == CLOUDFLARE_CONFLICT)
			a->failure.kind = FAILURE_CONFLICT;
	}
	a->must_stop |= error == CLOUDFLARE_FINAL || a->job->kind == JOB_READ_RECORDS;
}

/* A refusal concerns only the names of one zone. Returns whether the job has failed. */
static bool keep_unless_refused(struct addresses *a)
{
	if (cloudflare_last_error(a->cf) == CLOUDFLARE_REFUSED)
		return false;
	keep_failure(a, cloudflare_last_error(a->cf));
	return true;
}

/* Returns the records of a zone, borrowed. It asks only once for each zone, even if that fails. */
static const json_t *listing_of(struct addresses *a, const char *zone)
{
	json_t *listing = json_object_get(a->listings, zone);

	if (!listing) {
		listing = cloudflare_list_records(a->cf, zone);
		if (!listing) {
			keep_unless_refused(a);
			listing = must(json_string(a->ch->failure.message));
		}
		json_object_set_new(a->listings, zone, listing);
	}
	if (json_is_array(listing))
		return listing;
	fail(&a->ch->failure, FAILURE_DNS, "%s", json_string_value(listing));
	return NULL;
}

static bool has_member(const json_t *array, const char *key, const char *value)
{
	for (size_t i = 0; i < json_array_size(array); i++) {
		if (member_is(json_array_get(array, i), key, value))
			return true;
	}
	return false;
}

/* Returns a new entry with `name`, with `zone` if that is known, and with `records` or `error`. */
static json_t *read_name(struct addresses *a, const char *name)
{
	const char *zone = member(a->job->zones, name);
	const json_t *listing = text_is_base64url(zone) ? listing_of(a, zone) : NULL;
	const json_t *looked_up = NULL;
	json_t *records = NULL;

	/* In a zone that does not contain the name, Cloudflare would add NAME.ZONE. */
	if (a->job->kind == JOB_CHANGE_RECORDS && !has_member(listing, "name", name))
		listing = NULL;
	if (!listing && !a->must_stop && !a->has_failed_lookup) {
		looked_up = cloudflare_find_zone(a->cf, name);
		zone = member(looked_up, "id");
		if (zone)
			listing = listing_of(a, zone);
		else
			a->has_failed_lookup = keep_unless_refused(a);
	}
	if (listing)
		records =
			addresses_select(listing, member(looked_up, "name"), name, &a->ch->failure);
	return must(json_pack("{ss ss* so* ss*}", "name", name, "zone", zone, "records", records,
		"error", records ? NULL : a->ch->failure.message));
}

static json_t *read_all(struct addresses *a)
{
	json_t *names = must(json_array());
	size_t room = RECORDS_BYTES_MAX;

	for (size_t i = 0; i < a->job->n_names && !a->must_stop; i++) {
		json_t *entry = read_name(a, a->job->names[i]);
		size_t size = member(entry, "error") ? 0 : json_dumpb(entry, NULL, 0, JSON_COMPACT);

		if (size > room)
			json_object_set_new(entry, "error",
				json_string(
					"dns_failover.names have too many address records in all"));
		else
			room -= size;
		if (member(entry, "error")) {
			json_object_del(entry, "zone");
			json_object_del(entry, "records");
		}
		json_array_append_new(names, entry);
	}
	return must(json_pack("{ss so}", "event", "records", "names", names));
}

/* --- changing --- */

/* The serving process chooses the identifier, and Cloudflare would accept that of any record. */
static bool append_change(struct addresses *a, json_t *batch, const json_t *change)
{
	const char *name = member(change, "name"), *id = member(change, "id");
	const char *comment = member_or(change, "comment", ""),
		   *address = member(change, "address");
	const json_t *records = json_object_get(json_object_get(a->found, name), "records");

	if (!records) /* change_all() has kept the failure */
		return false;
	if (member_is(change, "action", "add")) {
		json_array_append_new(json_object_get(batch, "posts"),
			must(json_pack("{ss ss ss sO sb ss}", "type",
				strchr(address, ':') ? "AAAA" : "A", "name", name, "content",
				address, "ttl", json_object_get(change, "ttl"), "proxied",
				json_is_true(json_object_get(change, "proxied")), "comment",
				comment)));
	} else if (!has_member(records, "id", id)) {
		fail(&a->ch->failure, FAILURE_DNS, "%s no longer has the address record %s", name,
			id);
		keep_failure(a, CLOUDFLARE_CONFLICT);
		return false;
	} else if (member_is(change, "action", "mark")) {
		json_array_append_new(json_object_get(batch, "patches"),
			must(json_pack("{ss ss}", "id", id, "comment", comment)));
	} else {
		json_array_append_new(
			json_object_get(batch, "deletes"), must(json_pack("{ss}", "id", id)));
	}
	return true;
}

/* Sends either the additions of a zone, or all its other changes. It never sends only some. */
static void send_batch(struct addresses *a, const char *zone, bool adds)
{
	json_auto_t *batch = must(
		adds ? json_pack("{s[]}", "posts") : json_pack("{s[] s[]}", "deletes", "patches"));
	json_auto_t *indexes = must(json_array());

	for (size_t i = 0; i < json_array_size(a->job->changes) && !a->must_stop; i++) {
		const json_t *change = json_array_get(a->job->changes, i);

		if (member_is(change, "action", "add") != adds ||
			!member_is(json_object_get(a->found, member(change, "name")), "zone", zone))
			continue;
		if (!append_change(a, batch, change))
			return;
		json_array_append_new(indexes, json_integer((json_int_t)i));
	}
	if (json_array_size(indexes) == 0)
		return;
	if (cloudflare_send_batch(
		    a->cf, zone, adds ? "add address records" : "change address records", batch))
		channel_send(json_pack("{ss sO}", "event", "applied", "changes", indexes));
	else
		keep_failure(a, cloudflare_last_error(a->cf));
}

static json_t *change_all(struct addresses *a)
{
	for (size_t i = 0; i < a->job->n_names && !a->must_stop; i++) {
		const char *name = a->job->names[i];

		if (!has_member(a->job->changes, "name", name))
			continue;
		json_object_set_new(a->found, name, read_name(a, name));
		if (member(json_object_get(a->found, name), "error"))
			keep_failure(a, CLOUDFLARE_REFUSED);
	}
	for (void *i = json_object_iter(a->listings); i;
		i = json_object_iter_next(a->listings, i)) {
		send_batch(a, json_object_iter_key(i), false);
		send_batch(a, json_object_iter_key(i), true);
	}
	return must(json_pack("{ss}", "event", "changed"));
}

json_t *addresses_run(struct channel *ch, const struct job *job)
{
	struct http *http = http_new(ch);
	json_auto_t *listings = must(json_object());
	json_auto_t *found = must(json_object());
	json_auto_t *result = NULL;
	struct addresses a = {.ch = ch,
		.job = job,
		.cf = cloudflare_new(ch, http, job),
		.listings = listings,
		.found = found};

	ch->step = "records";
	if (a.cf) {
		result = job->kind == JOB_READ_RECORDS ? read_all(&a) : change_all(&a);
		ch->failure = a.failure;
		cloudflare_free(a.cf);
	}
	http_free(http);
	return ch->failure.message[0] ? NULL : json_incref(result);
}
