/* Each test asks its first questions before the verifier's thread starts, so they are all in flight together. */
#include "runtime/passwords/verify.h"

#include "base/list.h"
#include "runtime/message.h"

#include <criterion/criterion.h>
#include <crypt.h>
#include <poll.h>
#include <pthread.h>
#include <sodium.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

/* "secret": SHA-256 with the minimum number of rounds */
#define HASH "$5$rounds=1000$salt$CCvcOM6b7TEJDPb37Aec/9UpOg4QhPNAxPpL9ZzjTB7"

enum { WORKERS = 32, BURST = 20 };

static struct receiver {
	struct mailbox *mailbox;
	unsigned good, bad;
} workers[WORKERS];
static struct verifier *verifier;
static struct sources *throttle;
static struct mono now;
static pthread_t thread;
static bool is_running;
static atomic_uint hashes;

char *__real_crypt_r(const char *password, const char *setting, struct crypt_data *data);
char *__wrap_crypt_r(const char *password, const char *setting, struct crypt_data *data);
char *__wrap_crypt_r(const char *password, const char *setting, struct crypt_data *data)
{
	hashes++;
	return __real_crypt_r(password, setting, data);
}

static void on_results(struct mail *batch, void *arg)
{
	struct receiver *r = arg;

	for (struct mail *m = batch, *next; m; m = next) {
		struct worker_command *result = container_of(m, struct worker_command, mail);

		next = m->next;
		r->good += result->good;
		r->bad += !result->good;
		free(result);
	}
}

static void begin(void)
{
	cr_assert_geq(sodium_init(), 0);
	/* The sanitizers define crypt_r() themselves, so only this call keeps libcrypt linked. */
	cr_assert_neq(crypt_checksalt(HASH), CRYPT_SALT_INVALID);
	verifier = verifier_new();
	throttle = sources_new(4096);
	now = mono_now();
	for (unsigned i = 0; i < WORKERS; i++)
		workers[i].mailbox = mailbox_new(NULL, on_results, &workers[i]);
}

static void end(void)
{
	verifier_stop(verifier);
	if (is_running)
		pthread_join(thread, NULL);
	verifier_free(verifier);
	sources_free(throttle);
	for (unsigned i = 0; i < WORKERS; i++)
		mailbox_free(workers[i].mailbox, on_results, &workers[i]);
}

TestSuite(verify, .init = begin, .fini = end);

/* Only bob exists. Host 0 is the dashboard, which passes no address. */
static struct verify_reply ask(
	unsigned worker, uint8_t host, const char *user, const char *password)
{
	const struct addr client = {.family = AF_INET, .ip = {192, 0, 2, host}};
	const struct verify_question q = {.to = workers[worker].mailbox,
		.credentials = {span_str(user), span_str(password), HASH, strcmp(user, "bob") == 0},
		.client = host ? &client : NULL,
		.throttle = host ? throttle : NULL,
		.source = host * 0x9e3779b97f4a7c15,
		.now = now};

	return verifier_ask(verifier, &q);
}

/* Waits for the worker's only result. */
static bool result_of(unsigned worker)
{
	struct receiver *r = &workers[worker];

	if (!is_running)
		cr_assert_eq(pthread_create(&thread, NULL, verifier_run, verifier), 0);
	is_running = true;
	for (r->good = r->bad = 0; r->good + r->bad == 0; mailbox_read(r->mailbox))
		cr_assert_eq(
			poll(&(struct pollfd){mailbox_fd(r->mailbox), POLLIN, 0}, 1, 60000), 1);
	cr_assert_eq(r->good + r->bad, 1);
	return r->good;
}

static bool logs_in(uint8_t host, const char *user, const char *password)
{
	cr_assert_eq(ask(0, host, user, password).status, VERIFY_QUEUED);
	return result_of(0);
}

Test(verify, identical_logins_share_one_attempt_and_one_hash)
{
	struct verify_reply first = ask(0, 1, "bob", "secret");

	for (unsigned i = 1; i < 4 * VERIFY_WAITING_MAX; i++) {
		struct verify_reply reply = ask(i % WORKERS, 1, "bob", "secret");

		cr_assert(reply.status == VERIFY_JOINED && reply.tag == first.tag);
	}
	for (unsigned i = 0; i < WORKERS; i++)
		cr_assert(result_of(i));
	for (unsigned i = 0; i < WORKERS; i++)
		cr_assert_eq(ask(i, 1, "bob", "secret").status, VERIFY_CACHED);
	cr_assert_eq(hashes, 1);
}

Test(verify, shared_failure_is_claimed_once_and_not_cached)
{
	uint64_t tag = ask(0, 1, "bob", "wrong").tag;

	cr_assert_eq(ask(1, 1, "bob", "wrong").status, VERIFY_JOINED);
	cr_assert(!result_of(0) && !result_of(1));
	cr_assert(verifier_claim_failure(verifier, tag));
	cr_assert_not(verifier_claim_failure(verifier, tag));
	for (unsigned i = 1; i < BURST; i++)
		cr_assert_not(logs_in(1, "bob", "wrong"));
	cr_assert_eq(ask(0, 1, "bob", "wrong").status, VERIFY_THROTTLED);
	cr_assert_eq(hashes, BURST);
}

Test(verify, known_password_from_a_new_address_is_not_hashed)
{
	for (uint8_t host = 1; host < 10; host++)
		cr_assert(logs_in(host, "bob", "secret"));
	cr_assert_eq(hashes, 1);
}

Test(verify, throttled_client_learns_nothing_from_other_clients)
{
	char guess[16];

	for (unsigned i = 0; i < BURST; i++) {
		snprintf(guess, sizeof(guess), "%u", i);
		cr_assert_eq(ask(1 + i, 2, "bob", guess).status, VERIFY_QUEUED);
	}
	cr_assert_eq(ask(0, 1, "bob", "secret").status, VERIFY_QUEUED);
	cr_assert_eq(ask(0, 2, "bob", "secret").status, VERIFY_THROTTLED);
	cr_assert(result_of(0));
	cr_assert_eq(ask(0, 2, "bob", "secret").status, VERIFY_THROTTLED);
}

Test(verify, wrong_password_does_not_affect_the_right_one)
{
	cr_assert(logs_in(1, "bob", "secret"));
	cr_assert_not(logs_in(2, "bob", "wrong"));
	cr_assert(logs_in(2, "bob", "secret"));
	cr_assert_eq(hashes, 2);
}

Test(verify, unknown_user_is_always_hashed)
{
	cr_assert(logs_in(1, "bob", "secret"));
	for (uint8_t host = 1; host <= 3; host++)
		cr_assert_not(logs_in(host, "eve", "secret"));
	cr_assert_eq(hashes, 4);
}

Test(verify, cached_login_expires_after_five_minutes)
{
	struct verify_reply reply;

	cr_assert(logs_in(1, "bob", "secret"));
	reply = ask(1, 1, "bob", "secret");
	cr_assert_eq(reply.status, VERIFY_CACHED);
	cr_assert(mono_reached(mono_add_ms(mono_now(), 5 * 60 * 1000), reply.until));
	now = reply.until;
	cr_assert_eq(ask(1, 1, "bob", "secret").status, VERIFY_QUEUED);
}

Test(verify, full_queue_refuses_only_new_logins)
{
	for (unsigned host = 1; host <= VERIFY_WAITING_MAX; host++)
		cr_assert_eq(ask(0, (uint8_t)host, "bob", "secret").status, VERIFY_QUEUED);
	cr_assert_eq(ask(1, 200, "bob", "secret").status, VERIFY_BUSY);
	cr_assert_eq(ask(1, 1, "bob", "secret").status, VERIFY_JOINED);
}

Test(verify, logins_without_an_address_share_nothing)
{
	cr_assert_eq(ask(0, 0, "bob", "secret").status, VERIFY_QUEUED);
	cr_assert_eq(ask(1, 0, "bob", "secret").status, VERIFY_QUEUED);
	cr_assert(result_of(0) && result_of(1) && logs_in(0, "bob", "secret"));
	cr_assert_eq(hashes, 3);
}
