#include "config/lease.h"

#include "config/reader/text.h"
#include "sandbox/call.h"

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

/* Returns 0 or an errno. */
static int request(struct config_lease *lease, int source, struct span revision)
{
	int payload = keeper_payload_new(revision), error;
	const struct keeper_request q = {
		.kind = KEEPER_LEASE, .number = source, .fds = {payload}, .n_fds = 1};
	struct keeper_reply reply;

	if (payload < 0)
		return -payload;
	lease->_call = keeper_send_within(&q, KEEPER_NO_TIMEOUT);
	close(payload);
	if (lease->_call < 0)
		return -lease->_call;
	keeper_receive(lease->_call, &reply, KEEPER_NO_TIMEOUT);
	if (reply.result < 0)
		return -reply.result;
	lease->id = reply.result;
	error = textfile_read_opened(reply.fd, CONFIG_TEXT_MAX, 0, &lease->_reply);
	close(reply.fd);
	return error;
}

struct config_lease *config_lease_new(int source, struct span revision)
{
	struct config_lease *lease = malloc(sizeof(*lease));
	size_t at;
	int error;

	if (!lease)
		return NULL;
	*lease = (struct config_lease){._call = -1, ._references = 1};
	error = request(lease, source, revision);
	if (error || !lease->_reply.text) {
		config_lease_drop(lease);
		errno = error;
		return NULL;
	}
	lease->unapplied = lease->_reply.text + KEEPER_ID_SIZE;
	at = KEEPER_ID_SIZE + strlen(lease->unapplied) + 1;
	lease->variables = span_of(lease->_reply.text + at, lease->_reply.size - at);
	return lease;
}

bool config_lease_is_for(const struct config_lease *lease, const struct config_text *text)
{
	char id[KEEPER_ID_SIZE];

	return text_eq(
		lease->_reply.text, keeper_command_id(text ? config_text_string(text) : "", id));
}

struct config_lease *config_lease_use(struct config_lease *lease)
{
	if (lease)
		lease->_references++;
	return lease;
}

void config_lease_drop(struct config_lease *lease)
{
	if (!lease || --lease->_references > 0)
		return;
	if (lease->_call >= 0)
		close(lease->_call);
	textfile_release(&lease->_reply);
	free(lease);
}
