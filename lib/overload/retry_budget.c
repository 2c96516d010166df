#include "overload/retry_budget.h"

/* Amounts are in microseconds of refill time. */
enum {
	RETRY = 1000000,
	PER_REQUEST = RETRY / 10,
	CAPACITY = 20 * RETRY,
	/* A successful retry earns more than its refund. Otherwise a page that fails everywhere
	 * would use up the retries that hide a broken server. */
	REWARD = 2 * RETRY,
	SERVER_BITS = 64,
};

static uint64_t spent(uint64_t full_at_us, struct mono now)
{
	return mono_diff_us(now, (struct mono){full_at_us});
}

/* Spends `amount`, or earns it if negative. If too little is left, returns false when `is_optional`,
 * and otherwise spends the rest. */
static bool spend(struct retry_budget *b, int64_t amount, bool is_optional, struct mono now)
{
	uint64_t old = atomic_load_explicit(&b->_full_at_us, memory_order_relaxed), next;

	do {
		int64_t total = (int64_t)spent(old, now) + amount;

		if (total > CAPACITY && is_optional)
			return false;
		next = total <= 0 ? 0 : now.us + (uint64_t)(total < CAPACITY ? total : CAPACITY);
	} while (!atomic_compare_exchange_weak_explicit(
		&b->_full_at_us, &old, next, memory_order_relaxed, memory_order_relaxed));
	return true;
}

/* Marks the server as failing. Returns true if all servers now are. */
static bool mark_failing(struct retry_budget *b, struct retry_failure f)
{
	uint64_t bit = (uint64_t)1 << f.server % SERVER_BITS;
	uint64_t all = f.n_servers < SERVER_BITS ? ((uint64_t)1 << f.n_servers) - 1 : UINT64_MAX;
	uint64_t failing = atomic_fetch_or_explicit(&b->_failing, bit, memory_order_relaxed) | bit;

	return (failing & all) == all;
}

bool retry_budget_fail(struct retry_budget *b, struct retry_account *account,
	struct retry_failure failure, struct mono now)
{
	bool all_fail = mark_failing(b, failure);
	bool is_low = spent(atomic_load_explicit(&b->_full_at_us, memory_order_relaxed), now) >
		      CAPACITY / 2;
	/* A crash closes many connections at once, and even a backend's only server may be back
	 * for the retry. A close therefore needs both signs. */
	bool pays_first = failure.is_close ? all_fail && is_low : all_fail || is_low;

	if (account->_made == 0)
		spend(b, -PER_REQUEST, false, now);
	if (failure.can_retry && (!pays_first || spend(b, RETRY, true, now))) {
		account->_made++;
		account->_paid += pays_first;
		return true;
	}
	spend(b, (int64_t)(account->_made - account->_paid) * RETRY, false, now);
	account->_paid = account->_made;
	return false;
}

void retry_budget_succeed(struct retry_budget *b, struct retry_account *account, struct mono now)
{
	int64_t earned =
		account->_made > 0 ? (int64_t)account->_paid * RETRY + REWARD : PER_REQUEST;

	atomic_store_explicit(&b->_failing, 0, memory_order_relaxed);
	spend(b, -earned, false, now);
	*account = (struct retry_account){0};
}
