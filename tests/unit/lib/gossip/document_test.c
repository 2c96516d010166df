#include "gossip/document.h"

#include "base/wire.h"
#include "net.h"

#include <criterion/criterion.h>
#include <sodium.h>
#include <stdlib.h>

enum { HEARTBEAT_MS = 50, FIRST_KEY = 16, BODY = 2, BODY_KEY = 256, KIND = 24, CHUNK = 400 };

struct node {
	struct document *d; /* NULL: the test speaks for this node */
	unsigned changes, attachments, messages;
	struct span last_page; /* only its size stays valid */
	uint8_t message[GOSSIP_MESSAGE_MAX];
	size_t message_size;
};

static struct net *net;
static struct node nodes[NET_MAX];
static uint8_t content[DOCUMENT_BLOB_MAX + 1];
static const struct document_keys first_key = {.all = {{1}}, .n = 1};

/* Returns random bytes that differ for each `variant`. */
static struct span text(int variant, size_t n)
{
	return span_of(content + variant, n);
}

static const uint8_t *hash_of(struct span bytes)
{
	static uint8_t hash[DOCUMENT_HASH_BYTES];

	crypto_generichash(hash, sizeof(hash), bytes.p, bytes.n, NULL, 0);
	return hash;
}

static struct span attachment(void)
{
	return text(999, 5000);
}

static void on_changed(void *arg, uint64_t origin, unsigned page, struct span value)
{
	struct node *n = arg;

	cr_assert(span_eq(value, document_page(n->d, origin, page)));
	n->changes++;
	n->last_page = value;
}

static struct span on_find(void *arg, const uint8_t *hash)
{
	(void)arg;
	return memcmp(hash, hash_of(attachment()), DOCUMENT_HASH_BYTES) == 0 ? attachment()
									     : span_of(NULL, 0);
}

static void on_fetched(void *arg, uint64_t origin, struct span value)
{
	cr_assert(origin == net_id(0) && span_eq(value, attachment()));
	((struct node *)arg)->attachments++;
}

static const struct document_type public = {
	FIRST_KEY, BODY, BODY_KEY, KIND, false, false, on_changed, NULL, on_find, on_fetched};
static const struct document_type secret = {
	FIRST_KEY, BODY, BODY_KEY, KIND, true, false, on_changed, NULL, on_find, on_fetched};
static const struct document_type copying = {
	FIRST_KEY, BODY, BODY_KEY, KIND, false, true, on_changed, NULL, on_find, on_fetched};

static void flush(void *arg)
{
	net_send(net, (int)((struct node *)arg - nodes));
}

static void on_event(void *arg, int i, const struct gossip_event *e)
{
	(void)arg;
	nodes[i].messages += e->event == GOSSIP_EVENT_MESSAGE;
	if (nodes[i].d) {
		document_on_event(nodes[i].d, net_time(net, i), e);
	} else if (e->event == GOSSIP_EVENT_MESSAGE && e->kind == KIND && e->value.n > 0) {
		memcpy(nodes[i].message, e->value.p, e->value.n);
		nodes[i].message_size = e->value.n;
	}
}

static void add_document(int i, const struct document_type *type)
{
	const struct document_node node = {
		net_id(i), net->nodes[i].g, flush, &nodes[i], randombytes_buf};

	nodes[i].d = document_new(&node, net_time(net, i), type, &nodes[i]);
	cr_assert_not_null(nodes[i].d);
}

/* Starts `n` nodes, of which the first `n_documents` have a document. */
static void start(int n, int n_documents, const struct document_type *type, uint64_t seed)
{
	static const uint8_t content_seed[randombytes_SEEDBYTES];

	cr_assert_geq(sodium_init(), 0);
	randombytes_buf_deterministic(content, sizeof(content), content_seed);
	net = net_new(n, n, HEARTBEAT_MS, 12 * HEARTBEAT_MS, seed);
	net->event_tap = on_event;
	net_start_all(net);
	for (int i = 0; i < n_documents; i++)
		add_document(i, type);
	cr_assert(net_until(net, 5000, net_agrees));
	net_run(net, 500);
}

static void stop(void)
{
	for (int i = 0; i < net->n; i++)
		if (nodes[i].d)
			document_free(nodes[i].d);
	memset(nodes, 0, sizeof(nodes));
	net_free(net);
}

TestSuite(document, .fini = stop);

static void run(unsigned ms)
{
	for (unsigned done = 0; done < ms; done += HEARTBEAT_MS) {
		net_run(net, HEARTBEAT_MS);
		for (int i = 0; i < net->n; i++)
			if (nodes[i].d)
				document_tick(nodes[i].d, net_time(net, i));
	}
}

static bool has(int at, int origin, unsigned page, struct span value)
{
	return span_eq(document_page(nodes[at].d, net_id(origin), page), value);
}

static const struct document_status *status(int at, int origin)
{
	return document_status(nodes[at].d, net_id(origin));
}

Test(document, bodies_of_every_size_arrive_and_larger_ones_are_refused)
{
	static const size_t sizes[] = {1, 399, 400, 401, 3200, 3201, DOCUMENT_BLOB_MAX};

	start(2, 2, &public, 1);
	for (unsigned i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
		cr_assert(document_publish(nodes[0].d, BODY, text(0, sizes[i])));
		run(3000);
		cr_expect(has(1, 0, BODY, text(0, sizes[i])), "%zu bytes", sizes[i]);
		cr_expect_eq(nodes[1].changes, i + 1);
	}
	cr_expect_not(document_publish(nodes[0].d, BODY, text(0, DOCUMENT_BLOB_MAX + 1)));
	cr_expect_not(document_publish(nodes[0].d, 0, text(0, RECORDS_VALUE_MAX + 1)));
	run(100);
	cr_expect(has(1, 0, BODY, text(0, DOCUMENT_BLOB_MAX)));
}

Test(document, pages_before_the_body_are_plain_records)
{
	start(3, 2, &public, 1);
	document_publish(nodes[0].d, 1, span_str("mine"));
	gossip_publish(net->nodes[2].g, net_time(net, 2), FIRST_KEY, span_str("theirs"));
	gossip_publish(net->nodes[2].g, net_time(net, 2), FIRST_KEY - 1, span_str("below"));
	gossip_publish(net->nodes[2].g, net_time(net, 2), FIRST_KEY + BODY, span_str("above"));
	run(100);
	cr_expect(span_eq(
		gossip_record(net->nodes[2].g, net_id(0), FIRST_KEY + 1), span_str("mine")));
	cr_expect(has(0, 2, 0, span_str("theirs")));
	cr_expect_eq(nodes[0].changes, 1);
}

Test(document, body_goes_when_it_is_withdrawn_or_its_origin_is_removed)
{
	start(3, 3, &public, 1);
	document_publish(nodes[0].d, BODY, text(0, 1000));
	document_publish(nodes[1].d, BODY, text(1, 1000));
	run(100);
	document_publish(nodes[0].d, BODY, span_of(NULL, 0));
	run(100);
	cr_expect(!status(2, 0) && nodes[2].changes == 3 && nodes[2].last_page.n == 0);
	document_free(nodes[1].d);
	nodes[1].d = NULL;
	net_kill(net, 1);
	run(2000);
	cr_expect(has(2, 1, BODY, text(1, 1000)));
	cr_assert(gossip_forget(net->nodes[0].g, net_time(net, 0), net_id(1)));
	run(500);
	cr_expect(!status(2, 1) && nodes[2].changes == 4);
}

Test(document, old_body_stays_while_the_origin_is_unreachable)
{
	start(3, 3, &public, 1);
	document_publish(nodes[0].d, BODY, text(0, 1000));
	run(100);
	net_cut(net, 0, 1, true);
	document_publish(nodes[0].d, BODY, text(1, 1000));
	run(1000);
	cr_expect(!status(1, 0)->is_current && has(1, 0, BODY, text(0, 1000)));
	net_cut(net, 0, 1, false);
	run(1000);
	cr_expect(status(1, 0)->is_current && has(1, 0, BODY, text(1, 1000)));
}

Test(document, known_body_is_copied_after_one_request)
{
	start(3, 3, &copying, 1);
	document_publish(nodes[0].d, BODY, text(0, 50000));
	run(1000);
	nodes[1].messages = 0;
	document_publish(nodes[1].d, BODY, text(0, 50000));
	run(1000);
	cr_expect_eq(nodes[1].messages, 2);
	cr_expect(status(0, 1)->is_current && has(0, 1, BODY, text(0, 50000)));
	cr_expect_eq(nodes[2].changes, 2);
	document_publish(nodes[0].d, BODY, text(1, 50000));
	run(1000);
	cr_expect(has(2, 0, BODY, text(1, 50000)) && has(2, 1, BODY, text(0, 50000)));
}

Test(document, attachment_arrives_once_and_only_on_request)
{
	start(3, 3, &public, 1);
	document_publish(nodes[0].d, BODY, text(0, 10));
	run(100);
	net->loss = 0.2;
	document_fetch(nodes[1].d, net_id(0), hash_of(attachment()));
	document_fetch(nodes[2].d, net_id(0), hash_of(span_str("unknown")));
	run(5000);
	cr_expect(nodes[1].attachments == 1 && nodes[2].attachments == 0);
	cr_expect(has(1, 0, BODY, text(0, 10)));
}

Test(document, secret_body_needs_a_common_key)
{
	const struct document_keys other = {.all = {{2}}, .n = 1}, none = {0};
	const struct document_keys both = {.all = {{2}, {1}}, .n = 2};

	start(3, 3, &secret, 1);
	document_publish(nodes[0].d, BODY, text(0, 1000));
	run(100);
	cr_expect_null(status(1, 0), "nothing is announced without keys");
	cr_expect(document_set_keys(nodes[0].d, &first_key));
	cr_expect_not(document_set_keys(nodes[0].d, &first_key));
	document_set_keys(nodes[1].d, &other);
	run(500);
	for (int i = 1; i <= 2; i++)
		cr_expect(!status(i, 0)->is_readable && nodes[i].changes == 0);
	document_set_keys(nodes[1].d, &both);
	document_set_keys(nodes[0].d, &both);
	run(500);
	cr_expect(has(1, 0, BODY, text(0, 1000)));
	document_set_keys(nodes[1].d, &first_key);
	cr_expect(!status(1, 0)->is_readable && has(1, 0, BODY, span_of(NULL, 0)));
	document_set_keys(nodes[0].d, &none);
	run(100);
	cr_expect_null(status(1, 0));
}

/* --- The wire format, written out independently. Node 1 has no document. --- */

struct wire_message {
	uint8_t type;
	struct span blob;
	uint32_t offset, total;
	struct span data;
};

static struct span seal(uint64_t from, uint64_t to, struct wire_message m)
{
	static uint8_t buf[GOSSIP_MESSAGE_MAX] = {1};
	uint8_t context[17];
	struct wire_writer c = wire_write(context, sizeof(context)), w = wire_write(buf + 25, 439);

	wire_put_u8(&c, 1);
	wire_put_u64(&c, from);
	wire_put_u64(&c, to);
	wire_put_u8(&w, m.type);
	wire_put_bytes(&w, span_of(hash_of(m.blob), 16));
	wire_put_u32(&w, m.offset);
	wire_put_u32(&w, m.total);
	wire_put_bytes(&w, m.data);
	crypto_aead_xchacha20poly1305_ietf_encrypt(buf + 25, NULL, buf + 25, wire_written(&w),
		context, sizeof(context), NULL, buf + 1, first_key.all[0]);
	return span_of(buf, 25 + wire_written(&w) + 16);
}

static void send_sealed(struct span sealed)
{
	gossip_send(net->nodes[1].g, net_time(net, 1), net_id(0), KIND, sealed);
	net_drain(net, 1);
	net_run(net, 2);
}

static struct span seal_data(struct span blob, uint32_t offset, struct span data)
{
	return seal(net_id(1), net_id(0),
		(struct wire_message){3, blob, offset, (uint32_t)blob.n, data});
}

static void announce(struct span blob)
{
	gossip_publish(net->nodes[1].g, net_time(net, 1), BODY_KEY,
		seal(net_id(1), 0, (struct wire_message){.type = 1, .blob = blob}));
	run(100);
	cr_assert(status(0, 1)->is_readable && nodes[1].message_size == 66);
}

static void start_announcing(struct span blob)
{
	start(2, 1, &secret, 1);
	document_set_keys(nodes[0].d, &first_key);
	announce(blob);
}

Test(document, chunk_counts_only_unchanged_and_with_its_sender_and_receiver)
{
	const struct span blob = span_str("key");
	const struct wire_message m = {3, blob, 0, 3, blob};
	uint8_t buf[GOSSIP_MESSAGE_MAX];
	size_t n;

	start_announcing(blob);
	send_sealed(seal(net_id(2), net_id(0), m));
	send_sealed(seal(net_id(1), net_id(2), m));
	n = seal_data(blob, 0, blob).n;
	memcpy(buf, seal_data(blob, 0, blob).p, n);
	for (size_t i = 0; i < n; i++) {
		send_sealed(span_of(buf, i));
		buf[i] ^= 1;
		send_sealed(span_of(buf, n));
		buf[i] ^= 1;
	}
	cr_expect_eq(nodes[0].changes, 0);
	send_sealed(span_of(buf, n));
	cr_expect(has(0, 1, BODY, blob));
}

Test(document, blob_with_the_wrong_hash_is_fetched_again)
{
	start_announcing(span_str("{}"));
	send_sealed(seal_data(span_str("{}"), 0, span_str("[}")));
	cr_expect_eq(nodes[0].changes, 0);
	nodes[1].message_size = 0;
	run(250);
	cr_expect_gt(nodes[1].message_size, 0);
	send_sealed(seal_data(span_str("{}"), 0, span_str("{}")));
	cr_expect(has(0, 1, BODY, span_str("{}")));
}

Test(document, gap_is_requested_again_at_once_and_later_chunks_are_kept)
{
	const struct span blob = span_of(content, 2 * CHUNK);

	start_announcing(blob);
	nodes[1].message_size = 0;
	send_sealed(seal_data(blob, CHUNK, text(CHUNK, CHUNK)));
	cr_expect_gt(nodes[1].message_size, 0);
	send_sealed(seal_data(blob, 0, text(0, CHUNK)));
	cr_expect(has(0, 1, BODY, blob));
}

Test(document, random_messages_with_a_valid_key_deliver_no_wrong_body)
{
	static const uint32_t numbers[] = {
		0, 1, 2, 399, 400, 401, 800, 1000, DOCUMENT_BLOB_MAX + 1, UINT32_MAX};
	const struct span blob = span_str("body");
	struct prng prng;

	prng_init(&prng, 1);
	start_announcing(blob);
	document_publish(nodes[0].d, BODY, blob);
	for (int i = 0; i < 5000; i++) {
		struct wire_message m = {.type = (uint8_t)prng_below(&prng, 5), .blob = blob};

		m.offset = numbers[prng_below(&prng, 10)];
		m.total = numbers[prng_below(&prng, 10)];
		m.data = text(i, numbers[prng_below(&prng, 5)]);
		send_sealed(seal(net_id(1), net_id(0), m));
	}
	cr_expect_eq(nodes[0].changes, 0);
	announce(span_str("next"));
	send_sealed(seal_data(span_str("next"), 0, span_str("next")));
	cr_expect(has(0, 1, BODY, span_str("next")));
}

/* --- A large cluster --- */

enum { NODES = 20, BODY_BYTES = 40000 }; /* 1,000 host names of 40 bytes */

static void publish_everywhere(int round)
{
	for (int i = 0; i < NODES; i++) {
		cr_assert(document_publish(nodes[i].d, 0, text(round + i, 100)));
		cr_assert(document_publish(nodes[i].d, BODY, text(round + i, BODY_BYTES)));
	}
}

static bool has_converged(int round)
{
	for (int at = 0; at < NODES; at++)
		for (int i = 0; i < NODES; i++)
			if (at != i && !(has(at, i, 0, text(round + i, 100)) &&
					       has(at, i, BODY, text(round + i, BODY_BYTES))))
				return false;
	return true;
}

Test(document, twenty_nodes_converge_after_loss_a_partition_and_a_restart)
{
	start(NODES, NODES, &public, 34);
	net->loss = 0.2;
	net->duplicates = 0.1;
	publish_everywhere(0);
	run(300);
	for (int at = 0; at < NODES; at++)
		for (int i = 0; i < NODES; i++)
			cr_expect_eq(net->nodes[at].deaths[i], 0);
	net_split(net, 8, true);
	publish_everywhere(100);
	run(1500);
	document_free(nodes[3].d);
	net_kill(net, 3);
	net_start(net, 3);
	add_document(3, &public);
	publish_everywhere(200);
	net_split(net, 8, false);
	for (unsigned ms = 0; ms < 6000 && !has_converged(200); ms += 250)
		run(250);
	cr_expect(has_converged(200));
}
