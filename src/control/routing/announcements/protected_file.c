#include "control/routing/announcements/protected_file.h"

#include "base/textfile.h"
#include "control/cluster/cluster.h"
#include "control/core/store/store.h"
#include "hostmatch/announcement.h"

#include <inttypes.h>
#include <limits.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

#define NAME "protected-hosts"
#define HEADER "aegislb protected hosts 1\n"
#define ADDRESSES "addresses "
#define BASE64 sodium_base64_VARIANT_ORIGINAL

enum { FILE_MAX = 256 << 20, ID_DIGITS = 16, IP_BYTES = 16 };

/* Returns the member, or else the end of the list. */
static struct protected_member *find(struct protected_members *all, uint64_t id)
{
	struct protected_member *at = all->at;

	while (at < all->at + all->n && at->id != id)
		at++;
	return at;
}

bool protected_members_set(
	struct protected_members *all, const struct protected_member *m, struct span announcement)
{
	struct protected_member *at = find(all, m->id), next = *m;
	uint8_t *copy;

	if (at == all->at + GOSSIP_MEMBERS_MAX ||
		span_eq(span_of(at->bytes, at->n_bytes), announcement) ||
		announcement_count_hosts(announcement) < 0 || !(copy = malloc(announcement.n)))
		return false;
	all->n += at == all->at + all->n;
	free(at->bytes);
	next.addresses = at->addresses;
	next.n_addresses = at->n_addresses;
	*at = next;
	memcpy(copy, announcement.p, announcement.n);
	at->bytes = copy;
	at->n_bytes = announcement.n;
	return true;
}

void protected_members_remove(struct protected_members *all, size_t i)
{
	free(all->at[i].bytes);
	free(all->at[i].addresses);
	all->at[i] = all->at[--all->n];
	all->at[all->n] = (struct protected_member){0};
}

struct addr protected_member_addr(const struct protected_member *m)
{
	return m->addresses ? addr_from_ipv6(m->addresses, 0) : (struct addr){0};
}

struct span protected_member_record(const struct protected_member *m)
{
	return m->addresses ? span_of(m->addresses + IP_BYTES, m->n_addresses - IP_BYTES)
			    : span_str("");
}

bool protected_members_set_addresses(
	struct protected_members *all, uint64_t id, const struct addr *gossip, struct span record)
{
	struct protected_member *m = find(all, id);
	uint8_t next[IP_BYTES + CLUSTER_VALUE_MAX], *copy;
	size_t n;

	if (m == all->at + all->n || record.n > CLUSTER_VALUE_MAX)
		return false;
	if (record.n == 0)
		record = protected_member_record(m);
	addr_to_ipv6(gossip, next);
	memcpy(next + IP_BYTES, record.p, record.n);
	n = IP_BYTES + record.n;
	if (span_eq(span_of(m->addresses, m->n_addresses), span_of(next, n)) || !(copy = malloc(n)))
		return false;
	free(m->addresses);
	memcpy(copy, next, n);
	m->addresses = copy;
	m->n_addresses = n;
	return true;
}

/* Reads ID_DIGITS bytes. */
static bool parse_id(const uint8_t *text, uint64_t *ret)
{
	uint8_t id[ID_DIGITS / 2];

	if (sodium_hex2bin(id, sizeof(id), (const char *)text, ID_DIGITS, NULL, NULL, NULL) != 0)
		return false;
	*ret = wire_u64(&(struct wire_reader){id, id + sizeof(id), false});
	return true;
}

static void parse_addresses(struct span line, struct protected_members *all)
{
	const size_t id_at = strlen(ADDRESSES), value_at = id_at + ID_DIGITS + 1;
	uint8_t bytes[IP_BYTES + CLUSTER_VALUE_MAX];
	struct addr gossip;
	uint64_t id;
	size_t n;

	if (line.n <= value_at || !parse_id(line.p + id_at, &id) ||
		sodium_base642bin(bytes, sizeof(bytes), (const char *)line.p + value_at,
			line.n - value_at, NULL, &n, NULL, BASE64) != 0 ||
		n < IP_BYTES)
		return;
	gossip = addr_from_ipv6(bytes, 0);
	protected_members_set_addresses(all, id, &gossip, span_of(bytes + IP_BYTES, n - IP_BYTES));
}

static void parse_line(struct span line, struct protected_members *all)
{
	const size_t name_at = ID_DIGITS + 1;
	const uint8_t *space =
		line.n > name_at ? memchr(line.p + name_at, ' ', line.n - name_at) : NULL;
	struct protected_member m = {0};
	uint8_t *bytes;
	size_t n;

	if (line.n > strlen(ADDRESSES) && memcmp(line.p, ADDRESSES, strlen(ADDRESSES)) == 0)
		return parse_addresses(line, all);
	if (!space || space - line.p > (ptrdiff_t)(name_at + CONFIG_NAME_MAX) ||
		!parse_id(line.p, &m.id))
		return;
	memcpy(m.name, line.p + name_at, (size_t)(space - line.p) - name_at);
	bytes = config_name(m.name) ? malloc(line.n) : NULL;
	if (bytes && sodium_base642bin(bytes, line.n, (const char *)space + 1,
			     (size_t)(span_end(line) - space - 1), NULL, &n, NULL, BASE64) == 0)
		protected_members_set(all, &m, span_of(bytes, n));
	free(bytes);
}

void protected_file_parse(struct span text, struct protected_members *all)
{
	const uint8_t *end;

	if (text.n < strlen(HEADER) || memcmp(text.p, HEADER, strlen(HEADER)) != 0)
		return;
	for (const uint8_t *p = text.p + strlen(HEADER);
		(end = memchr(p, '\n', (size_t)(span_end(text) - p))); p = end + 1)
		parse_line(span_of(p, (size_t)(end - p)), all);
}

void protected_file_read(const char *state_dir, struct protected_members *all)
{
	struct textfile file;
	char path[PATH_MAX];

	snprintf(path, sizeof(path), "%s/" NAME, state_dir);
	if (textfile_read(path, FILE_MAX, TEXTFILE_NORMALIZE, &file) == 0)
		protected_file_parse(span_of(file.text, file.size), all);
	free(file.text);
}

/* Ends a line with the bytes in base64, and returns the new end. */
static char *put_value(char *end, const uint8_t *bytes, size_t n)
{
	end += strlen(
		sodium_bin2base64(end, sodium_base64_encoded_len(n, BASE64), bytes, n, BASE64));
	return stpcpy(end, "\n");
}

bool protected_file_write(struct store *store, const struct protected_members *all)
{
	size_t size = sizeof(HEADER);
	char *text, *end;

	for (const struct protected_member *m = all->at; m < all->at + all->n; m++)
		size += ID_DIGITS + sizeof(m->name) + 2 +
			sodium_base64_encoded_len(m->n_bytes, BASE64) + sizeof(ADDRESSES) +
			ID_DIGITS + sodium_base64_encoded_len(m->n_addresses, BASE64);
	text = malloc(size);
	if (!text)
		return false;
	end = stpcpy(text, HEADER);
	for (const struct protected_member *m = all->at; m < all->at + all->n; m++) {
		if (m->is_self)
			continue;
		end += snprintf(
			end, size - (size_t)(end - text), "%016" PRIx64 " %s ", m->id, m->name);
		end = put_value(end, m->bytes, m->n_bytes);
		if (!m->addresses)
			continue;
		end += snprintf(
			end, size - (size_t)(end - text), ADDRESSES "%016" PRIx64 " ", m->id);
		end = put_value(end, m->addresses, m->n_addresses);
	}
	store_write(store, NAME, text);
	return true;
}
