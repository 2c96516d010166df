/* No message confuses the keeper's decoder, and no string in one gets past its rules. Nothing is carried out. */
#include "base/bug.h"
#include "config/reader/errors.h"
#include "keeper/file_access.h"
#include "keeper/helper_input.h"

#include <fcntl.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct keeper keeper = {.file = "/c/main", .state_dir = "/s", .status_socket = "/r/socket"};

static void set_up(void)
{
	struct config_needs needs = {0};
	struct config_errors e = {.needs = &needs};
	struct config c = {.acme = {.directory = "https://ca.test",
				   .challenge = ACME_DNS_01,
				   .dns.token_file = "/c/tls/token.key"}};

	config_need(&e, NEED_CERTIFICATES, "/c/tls");
	config_need(&e, NEED_SECRET, c.acme.dns.token_file);
	config_need(&e, NEED_PATTERN, "/c/*/*.conf");
	config_need(&e, NEED_LOG, "/l/log");
	config_need(&e, NEED_ALERT, "");
	c.needs = span_of(needs.list.buf, needs.list.len);
	policy_init(&keeper.policy);
	keeper.first = policy_add(&keeper.policy, &c);
	textbuf_release(&needs.list);
}

static void check_path(const char *path, int flags)
{
	if (file_access_open(&keeper, path, flags) == FILE_DENIED)
		return;
	BUG_ON(strstr(path, "/../") || text_ends(path, "/.."));
	BUG_ON(text_eq(path, "/c/tls/token.key") && !(flags & O_DIRECTORY));
	if (flags & (O_ACCMODE | O_CREAT | O_TRUNC))
		BUG_ON(!text_eq(path, "/l/log") &&
			(!text_starts(path, "/s/") || strchr(path + 3, '/') || path[3] == '.'));
}

static void check_helper_input(const char *text)
{
	const struct grant *grant = keeper.first;
	json_auto_t *wanted = json_loads(text, 0, NULL);
	json_auto_t *job = helper_input_acme(&keeper.policy, grant->id, wanted);
	json_auto_t *alert = helper_input_alert(&keeper.policy, wanted);
	const char *name, *kind = json_string_value(json_object_get(wanted, "job"));
	json_t *value;

	/* The configuration has no dns_failover. */
	BUG_ON(!job != (text_eq(kind, "read_records") || text_eq(kind, "change_records")));
	json_object_foreach(grant->acme, name, value)
	{
		BUG_ON(job && !json_equal(value, json_object_get(job, name)));
	}
	BUG_ON(json_string_length(json_object_get(alert, "ca")) > 0);
}

/* The first byte is the number of descriptors. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static struct fdpass_message m;
	char again[KEEPER_REQUEST_MAX];
	struct keeper_request q;

	if (!keeper.first)
		set_up();
	/* `data` has its exact size, so a sanitizer sees any read past its end. */
	if (size == 0 || !keeper_request_decode(span_of(data + 1, size - 1), &q))
		return 0;
	m.n_fds = data[0] % (FDPASS_FDS_MAX + 1);
	m.n_bytes = size - 1;
	memcpy(m.bytes, data + 1, m.n_bytes);
	if (!keeper_decode(&m, &q))
		return 0;
	BUG_ON(q.n_fds > KEEPER_FDS_MAX || q.args[KEEPER_ARGS_MAX]);
	BUG_ON(!span_eq(
		span_of(again, keeper_request_encode(&q, again)), span_of(m.bytes, m.n_bytes)));
	for (const char **arg = q.args; *arg; arg++) {
		check_path(*arg, q.number);
		check_helper_input(*arg);
	}
	return 0;
}
