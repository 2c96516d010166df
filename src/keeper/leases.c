/* Reads the configuration for a lease (config/lease.h), and keeps its grant while the call is open. */
#include "base/system_memory.h"
#include "config/load.h"
#include "keeper/requests.h"
#include "revision/revision.h"

#include <errno.h>
#include <poll.h>

/* Requests that the serving process sent just before the end of a lease may still be under way. */
enum { GRACE_MS = 2000 };

/* Returns 0, a negative errno or KEEPER_DENIED. */
static int survey(struct keeper_call *call, struct grant **ret)
{
	struct keeper *k = call->keeper;
	struct config_text *local = policy_text(&k->policy, call->request.number);
	struct textfile revision;
	struct config *c = NULL;
	int error;

	if (!local && call->request.number != KEEPER_LEASE_FROM_FILE)
		return KEEPER_DENIED;
	error = keeper_read_payload(call, REVISION_SAVED_MAX, &revision);
	if (!error)
		c = config_survey(k->file, local, span_of(revision.text, revision.size));
	*ret = c ? policy_add(&k->policy, c) : NULL;
	config_free(c);
	config_text_free(local);
	textfile_release(&revision);
	return *ret ? 0 : error ? -error : -ENOMEM;
}

static void hold(struct keeper_call *call)
{
	system_memory_trim();
	call->keeper->n_awaited--;
	while (poll(&(struct pollfd){.fd = call->socket}, 1, -1) < 0)
		continue;
	poll(NULL, 0, GRACE_MS);
	call->keeper->n_awaited++;
}

int serve_lease(struct keeper_call *call)
{
	struct grant *g = NULL;
	int result = KEEPER_DENIED;

	if (call->request.number == KEEPER_LEASE_FIRST)
		g = atomic_exchange(&call->keeper->first, NULL);
	else
		result = survey(call, &g);
	if (!g)
		return result;
	call->reply_fd = keeper_payload_new(span_of(g->reply.buf, g->reply.len));
	result = call->reply_fd < 0 ? call->reply_fd : -ECOMM;
	if (call->reply_fd >= 0 && keeper_reply(call, g->id, span_str("")))
		hold(call);
	policy_remove(&call->keeper->policy, g);
	return result;
}
