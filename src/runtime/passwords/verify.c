#include "runtime/passwords/verify.h"

#include "apr1/apr1.h"
#include "base/list.h"
#include "runtime/message.h"

#include <crypt.h>
#include <event2/event.h>
#include <pthread.h>
#include <sodium.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

enum { NICE = 10, CLAIMS = 4 * VERIFY_WAITING_MAX };

static const struct sources_limit attempts_per_client = {
	.count = 1, .per_us = 1000000, .burst = 20};

struct verifier {
	struct event_base *base;
	struct mailbox *mailbox;
	atomic_bool stopping;
	_Atomic uint64_t claimed[CLAIMS]; /* the tags of recent failures */

	/* Only for the verifier's thread: */
	struct crypt_data *crypt;     /* scratch space for crypt_r(); allocated on first use */
	struct login_cache passwords; /* valid logins, without the client's address */

	pthread_mutex_t lock;	    /* for the rest */
	struct login_cache clients; /* valid logins, with the client's address */
	struct list jobs;
	unsigned n_jobs;
	uint64_t last_tag;
};

/* A mailbox that waits for a job. */
struct waiter {
	struct waiter *next;
	struct mailbox *to;
	struct worker_command *result;
};

struct job {
	struct mail mail;
	struct list node;	/* in `jobs` */
	struct waiter *waiters; /* under the lock while the job is in `jobs` */
	uint64_t tag;
	bool is_shared; /* identical logins may join it, and its result is cached */
	struct login_digest in_clients, in_passwords;
	bool known;
	char hash[USERS_HASH_MAX];
	char password[VERIFY_PASSWORD_MAX];
};

/* --- the verifier's thread --- */

static bool password_matches(struct verifier *v, const struct job *j)
{
	char apr1[APR1_SIZE];
	const char *computed;
	size_t n = strlen(j->hash);
	bool same;

	if (!v->crypt)
		v->crypt = calloc(1, sizeof(*v->crypt));
	if (!v->crypt)
		return false;
	if (strncmp(j->hash, APR1_PREFIX, strlen(APR1_PREFIX)) == 0)
		computed = apr1_crypt(j->password, j->hash, apr1);
	else
		computed = crypt_r(j->password, j->hash, v->crypt);
	same = computed && strlen(computed) == n && sodium_memcmp(computed, j->hash, n) == 0;
	sodium_memzero(v->crypt, sizeof(*v->crypt));
	return same && j->known;
}

/* The lookup is here rather than in verifier_ask(), so that every guess needs room in the queue.
 * Otherwise a full queue would refuse only the wrong guesses, and nobody would count them. */
static bool is_valid(struct verifier *v, const struct job *j)
{
	struct mono now = mono_now(), until = mono_add_ms(now, LOGIN_CACHE_MS);
	bool good;

	if (!j->is_shared)
		return password_matches(v, j);
	if (login_cache_find(&v->passwords, &j->in_passwords, now, NULL))
		return true;
	good = password_matches(v, j);
	if (good)
		login_cache_add(&v->passwords, &j->in_passwords, until);
	return good;
}

/* Takes a job off the list and caches its result in one step, so that an identical login finds one
 * of the two. Each client gets the full cache time. With the expiry of the entry in `passwords`,
 * all clients of one user would come back at once and overflow the queue. */
static void retire(struct verifier *v, struct job *j, bool good)
{
	struct mono until = mono_add_ms(mono_now(), LOGIN_CACHE_MS);

	pthread_mutex_lock(&v->lock);
	list_del(&j->node);
	v->n_jobs--;
	if (good && j->is_shared)
		login_cache_add(&v->clients, &j->in_clients, until);
	pthread_mutex_unlock(&v->lock);
}

/* Verifies a batch of passwords, or only frees the jobs once the verifier is stopping. */
static void on_jobs(struct mail *batch, void *arg)
{
	struct verifier *v = arg;

	for (struct mail *m = batch, *next; m; m = next) {
		struct job *j = container_of(m, struct job, mail);
		bool stopping = atomic_load_explicit(&v->stopping, memory_order_relaxed);
		bool good = !stopping && is_valid(v, j);

		next = m->next;
		retire(v, j, good);
		while (j->waiters) {
			struct waiter *w = j->waiters;

			j->waiters = w->next;
			w->result->good = good;
			if (stopping)
				free(w->result);
			else
				mailbox_send(w->to, &w->result->mail);
			free(w);
		}
		sodium_memzero(j, sizeof(*j));
		free(j);
	}
}

struct verifier *verifier_new(void)
{
	struct verifier *v = calloc(1, sizeof(*v));
	struct event_config *conf;

	if (!v)
		return NULL;
	pthread_mutex_init(&v->lock, NULL);
	list_init(&v->jobs);
	login_cache_init(&v->passwords);
	login_cache_init(&v->clients);
	conf = event_config_new();
	if (conf) {
		event_config_set_flag(conf, EVENT_BASE_FLAG_NOLOCK);
		v->base = event_base_new_with_config(conf);
		event_config_free(conf);
	}
	if (v->base)
		v->mailbox = mailbox_new(v->base, on_jobs, v);
	if (v->mailbox)
		return v;
	verifier_free(v);
	return NULL;
}

void verifier_free(struct verifier *v)
{
	if (!v)
		return;
	atomic_store_explicit(&v->stopping, true, memory_order_relaxed);
	mailbox_free(v->mailbox, on_jobs, v);
	if (v->base)
		event_base_free(v->base);
	login_cache_release(&v->passwords);
	login_cache_release(&v->clients);
	pthread_mutex_destroy(&v->lock);
	free(v->crypt);
	free(v);
}

/* On Linux, setpriority() with pid 0 affects only the calling thread. */
void *verifier_run(void *arg)
{
	struct verifier *v = arg;

	setpriority(PRIO_PROCESS, 0, NICE);
	while (!atomic_load_explicit(&v->stopping, memory_order_relaxed))
		event_base_loop(v->base, EVLOOP_ONCE);
	return NULL;
}

void verifier_stop(struct verifier *v)
{
	atomic_store_explicit(&v->stopping, true, memory_order_relaxed);
	mailbox_wake(v->mailbox);
}

/* --- questions, on any thread --- */

static struct job *find_job(struct verifier *v, const struct login_digest *in_clients)
{
	list_for_each (it, &v->jobs) {
		struct job *j = container_of(it, struct job, node);

		if (j->is_shared && login_digest_eq(&j->in_clients, in_clients))
			return j;
	}
	return NULL;
}

/* Lists each mailbox once, so that a job's memory is bounded. Returns false if out of memory. */
static bool add_waiter(struct job *j, struct mailbox *to)
{
	struct worker_command *result;
	struct waiter *w;

	for (w = j->waiters; w; w = w->next)
		if (w->to == to)
			return true;
	w = malloc(sizeof(*w));
	result = w ? worker_command_new(WORKER_VERIFIED) : NULL;
	if (!result) {
		free(w);
		return false;
	}
	result->tag = j->tag;
	*w = (struct waiter){j->waiters, to, result};
	j->waiters = w;
	return true;
}

/* Returns NULL if the queue is full or memory is short. */
static struct job *add_job(
	struct verifier *v, const struct verify_question *q, const struct login_digest *in_clients)
{
	const struct credentials *c = &q->credentials;
	struct job *j = v->n_jobs < VERIFY_WAITING_MAX ? calloc(1, sizeof(*j)) : NULL;

	if (!j)
		return NULL;
	j->tag = ++v->last_tag;
	if (!add_waiter(j, q->to)) {
		free(j);
		return NULL;
	}
	j->is_shared = q->client != NULL;
	j->in_clients = *in_clients;
	j->in_passwords = login_cache_digest(&v->passwords, c, NULL);
	j->known = c->known;
	memcpy(j->hash, c->hash, strlen(c->hash) + 1);
	memcpy(j->password, c->password.p, c->password.n);
	list_add_tail(&v->jobs, &j->node);
	v->n_jobs++;
	return j;
}

/* The lock also covers the throttle, so that of several identical logins only the first is counted. */
struct verify_reply verifier_ask(struct verifier *v, const struct verify_question *q)
{
	struct login_digest digest = login_cache_digest(&v->clients, &q->credentials, q->client);
	struct verify_reply reply = {0};
	struct job *j = NULL;

	pthread_mutex_lock(&v->lock);
	if (q->client && login_cache_find(&v->clients, &digest, q->now, &reply.until)) {
		reply.status = VERIFY_CACHED;
	} else if (q->client && (j = find_job(v, &digest)) != NULL) {
		reply.status = add_waiter(j, q->to) ? VERIFY_JOINED : VERIFY_BUSY;
	} else if (q->throttle && sources_take(q->throttle, q->source, q->now, &attempts_per_client,
					  &reply.wait_us) == SOURCES_TOO_FAST) {
		reply.status = VERIFY_THROTTLED;
	} else {
		j = add_job(v, q, &digest);
		reply.status = j ? VERIFY_QUEUED : VERIFY_BUSY;
	}
	reply.tag = j ? j->tag : 0;
	pthread_mutex_unlock(&v->lock);
	if (j && reply.status == VERIFY_QUEUED)
		mailbox_send(v->mailbox, &j->mail);
	return reply;
}

bool verifier_claim_failure(struct verifier *v, uint64_t tag)
{
	return atomic_exchange_explicit(&v->claimed[tag % CLAIMS], tag, memory_order_relaxed) !=
	       tag;
}
