/* Tests the backend queue: its length, timeout and order, departing clients, and descriptor
 * shortages. */
#include "../rig.h"

#include <stdio.h>
#include <string.h>
#include <sys/resource.h>

#define OK "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"
#define ROUTE "{ backend = \"b\"; }"

static int ask(struct rig *r, const char *path, const char *cookie)
{
	int client = rig_connect(r);
	char text[512];

	snprintf(text, sizeof(text), "GET %s HTTP/1.1\r\nHost: a\r\n%s%s%s\r\n", path,
		cookie ? "Cookie: sid=" : "", cookie ? cookie : "", cookie ? "\r\n" : "");
	CHECK(send_text(client, text));
	return client;
}

static uint64_t waiting(struct rig *r)
{
	return counter_get(&r->counters->backends[0].queued_now_up) -
	       counter_get(&r->counters->backends[0].queued_now_down);
}

/* Occupies the only slot of server 0 with a request, and returns the server's socket. */
static int fill(struct rig *r, int *ret_client)
{
	int server;

	*ret_client = ask(r, "/first", NULL);
	server = rig_accept(r, 0);
	CHECK(server >= 0 && begins(head(server), "GET /first "));
	return server;
}

static struct rig *rig_with(const char *queue)
{
	return rig_new(&(struct rig_options){.http = ROUTE,
		.server = "max_connections = 1;",
		.backend = queue,
		.listener = "timeouts = { connect = \"1h\"; };"});
}

static void queue_length_is_enforced(void)
{
	struct rig *r = rig_with("queue = { length = 2; };");
	int first, server = fill(r, &first), second = ask(r, "/second", NULL), third, fourth;

	CHECK(UNTIL(r, waiting(r) == 1));
	third = ask(r, "/third", NULL);
	CHECK(UNTIL(r, waiting(r) == 2));
	fourth = ask(r, "/fourth", NULL);
	CHECK(begins(head(fourth), "HTTP/1.1 503 "));
	CHECK(UNTIL(r, counter_get(&r->counters->backends[0].queue_full) == 1));
	CHECK(counter_get(&r->counters->requests_ended[END_QUEUE_FULL]) == 1);
	/* Queued requests are served in order as the slot becomes free. */
	CHECK(send_text(server, OK) && begins(head(first), "HTTP/1.1 200 "));
	CHECK(begins(head(server), "GET /second "));
	CHECK(waiting(r) == 1);
	CHECK(send_text(server, OK) && begins(head(second), "HTTP/1.1 200 "));
	CHECK(begins(head(server), "GET /third "));
	CHECK(send_text(server, OK) && begins(head(third), "HTTP/1.1 200 "));
	CHECK(atomic_load(&r->load->queued[0]) == 0);
	CHECK(counter_get(&r->counters->backends[0].queue.count) == 2);
	end(&first);
	end(&second);
	end(&third);
	end(&fourth);
	end(&server);
	rig_free(r);
}

static void queue_length_0_refuses_at_once(void)
{
	struct rig *r = rig_with("queue = { length = 0; };");
	int first, server = fill(r, &first), second = ask(r, "/second", NULL);
	const char *h = head(second);

	CHECK(begins(h, "HTTP/1.1 503 ") && strstr(h, "\r\nRetry-After: "));
	CHECK(waiting(r) == 0);
	end(&first);
	end(&second);
	end(&server);
	rig_free(r);
}

static void queue_timeout_overrides_the_connect_timeout(void)
{
	struct rig *r = rig_with("queue = { timeout = \"200ms\"; };");
	int first, server = fill(r, &first), second = ask(r, "/second", NULL);
	const char *h = head(second);

	CHECK(begins(h, "HTTP/1.1 503 ") && strstr(h, "\r\nRetry-After: "));
	CHECK(UNTIL(r, counter_get(&r->counters->requests_ended[END_SERVERS_FULL]) == 1));
	CHECK(atomic_load(&r->load->queued[0]) == 0);
	end(&first);
	end(&second);
	end(&server);
	rig_free(r);
}

static void departing_client_frees_its_queue_entry(void)
{
	struct rig *r = rig_with("queue = { length = 1; };");
	int first, server = fill(r, &first), second = ask(r, "/second", NULL), third;

	CHECK(UNTIL(r, waiting(r) == 1));
	end(&second); /* a clean close */
	CHECK(UNTIL(r, waiting(r) == 0 && atomic_load(&r->load->queued[0]) == 0));
	CHECK(UNTIL(r, counter_get(&r->counters->requests_ended[END_CLIENT_CLOSED]) == 1));
	third = ask(r, "/third", NULL);
	CHECK(UNTIL(r, waiting(r) == 1));
	reset(&third);
	CHECK(UNTIL(r, waiting(r) == 0 && atomic_load(&r->load->queued[0]) == 0));
	third = ask(r, "/fourth", NULL);
	CHECK(UNTIL(r, waiting(r) == 1));
	CHECK(send_text(server, OK) && begins(head(first), "HTTP/1.1 200 "));
	CHECK(begins(head(server), "GET /fourth "));
	end(&first);
	end(&third);
	end(&server);
	rig_free(r);
}

static void cookie_of(const char *reply, char ret[128])
{
	const char *at = strstr(reply, "\r\nSet-Cookie: sid=");

	ret[0] = '\0';
	if (at)
		sscanf(at, "\r\nSet-Cookie: sid=%127[^;]", ret);
	CHECK(*ret);
}

/* Both servers are full. A sticky request for server 0 is queued ahead of a request for any server. */
static void sticky_request_does_not_block_the_queue(void)
{
	struct rig *r = rig_new(&(struct rig_options){.http = ROUTE,
		.server = "max_connections = 1;",
		.backend = "sticky = { cookie = \"sid\"; };",
		.listener = "timeouts = { connect = \"1h\"; };",
		.n_servers = 2});
	int first = ask(r, "/a", NULL), s0 = rig_accept(r, 0), second, s1, loyal, any;
	char cookie[128];

	CHECK(*head(s0) && send_text(s0, OK));
	cookie_of(head(first), cookie);
	CHECK(send_text(first, "GET /b HTTP/1.1\r\nHost: a\r\nCookie: sid="));
	CHECK(send_text(first, cookie) && send_text(first, "\r\n\r\n") && *head(s0));
	second = ask(r, "/c", NULL);
	s1 = rig_accept(r, 1);
	CHECK(*head(s1));
	loyal = ask(r, "/loyal", cookie);
	CHECK(UNTIL(r, waiting(r) == 1));
	any = ask(r, "/any", NULL);
	CHECK(UNTIL(r, waiting(r) == 2));
	CHECK(send_text(s1, OK) && begins(head(second), "HTTP/1.1 200 "));
	CHECK(begins(head(s1), "GET /any "));
	CHECK(send_text(s0, OK) && begins(head(first), "HTTP/1.1 200 "));
	CHECK(begins(head(s0), "GET /loyal "));
	CHECK(send_text(s0, OK) && begins(head(loyal), "HTTP/1.1 200 "));
	CHECK(waiting(r) == 0);
	end(&first);
	end(&second);
	end(&loyal);
	end(&any);
	end(&s0);
	end(&s1);
	rig_free(r);
}

/* Otherwise every request queued behind this one would also wait for the full server. */
static void queued_request_without_retries_tries_a_failed_server_again(void)
{
	struct rig *r = rig_new(&(struct rig_options){.http = ROUTE,
		.n_servers = 2,
		.server = "max_connections = 1;",
		.backend = "retries = 1;",
		.listener = "timeouts = { connect = \"1h\"; };"});
	int first, full = fill(r, &first), second = ask(r, "/second", NULL), server;

	server = rig_accept(r, 1);
	CHECK(begins(head(server), "GET /second "));
	reset(&server);
	CHECK(UNTIL(r, waiting(r) == 1));
	server = rig_accept(r, 1);
	CHECK(begins(head(server), "GET /second "));
	CHECK(send_text(server, OK) && begins(head(second), "HTTP/1.1 200 "));
	end(&server);
	end(&second);
	end(&full);
	end(&first);
	rig_free(r);
}

static void passthrough_has_the_same_queue_limits(void)
{
	struct rig *r = rig_new(&(struct rig_options){.server = "max_connections = 1;",
		.backend = "queue = { length = 1; timeout = \"200ms\"; };",
		.listener = "timeouts = { connect = \"1h\"; };"});
	struct rig_pair open = rig_pair(r);
	int second = rig_client(r), third;

	CHECK(UNTIL(r, waiting(r) == 1));
	third = rig_client(r);
	CHECK(got_alert(third, 80));
	CHECK(got_alert(second, 80));
	end(&second);
	end(&third);
	CHECK(UNTIL(r, rig_ended(r, END_QUEUE_FULL) == 1 && rig_ended(r, END_SERVERS_FULL) == 1));
	second = rig_client(r);
	CHECK(UNTIL(r, waiting(r) == 1));
	end(&second);
	CHECK(UNTIL(r, waiting(r) == 0));
	CHECK(atomic_load(&r->load->queued[0]) == 0);
	rig_close(&open);
	rig_free(r);
}

/* Sets the soft descriptor limit and returns the previous one. */
static rlim_t limit_descriptors(rlim_t max)
{
	struct rlimit limit;
	rlim_t before;

	CHECK(getrlimit(RLIMIT_NOFILE, &limit) == 0);
	before = limit.rlim_cur;
	limit.rlim_cur = max;
	CHECK(setrlimit(RLIMIT_NOFILE, &limit) == 0);
	return before;
}

/* Sends a request that the worker cannot open a socket for. Sets the limit to restore. */
static int ask_without_descriptors(struct rig *r, rlim_t *ret_limit)
{
	int client = rig_connect(r);

	CHECK(send_text(client, "GET /short HTTP/1.1\r\n"));
	CHECK(UNTIL(r, rig_open(r) == 1));
	*ret_limit = limit_descriptors(3);
	CHECK(send_text(client, "Host: a\r\n\r\n"));
	return client;
}

static void request_waits_for_a_descriptor_even_without_a_queue(void)
{
	struct rig *r = rig_with("queue = { length = 0; }; retries = 0;");
	rlim_t limit;
	int client = ask_without_descriptors(r, &limit), server;

	CHECK(UNTIL(r, waiting(r) == 1 && r->reports[WORKER_EVENT_PAUSED] == 1));
	limit_descriptors(limit);
	server = rig_accept(r, 0);
	CHECK(begins(head(server), "GET /short "));
	CHECK(send_text(server, OK) && begins(head(client), "HTTP/1.1 200 "));
	CHECK(waiting(r) == 0);
	CHECK(counter_get(&r->counters->servers[0].chosen) == 1);
	CHECK(counter_get(&r->counters->servers[0].connect_errors) == 0);
	end(&client);
	end(&server);
	rig_free(r);
}

static void wait_for_a_descriptor_ends_with_503_at_the_queue_timeout(void)
{
	struct rig *r = rig_with("queue = { timeout = \"200ms\"; };");
	rlim_t limit;
	int client = ask_without_descriptors(r, &limit);

	CHECK(begins(head(client), "HTTP/1.1 503 "));
	limit_descriptors(limit);
	CHECK(UNTIL(r, counter_get(&r->counters->requests_ended[END_NO_DESCRIPTORS]) == 1));
	CHECK(counter_get(&r->counters->backends[0].queue.count) == 1);
	CHECK(atomic_load(&r->load->queued[0]) == 0 && atomic_load(&r->load->active[0]) == 0);
	end(&client);
	rig_free(r);
}

int main(void)
{
	static const struct tap_case cases[] = {
#define CASE(name) {#name, name}
		CASE(queue_length_is_enforced),
		CASE(queue_length_0_refuses_at_once),
		CASE(queue_timeout_overrides_the_connect_timeout),
		CASE(departing_client_frees_its_queue_entry),
		CASE(sticky_request_does_not_block_the_queue),
		CASE(queued_request_without_retries_tries_a_failed_server_again),
		CASE(passthrough_has_the_same_queue_limits),
		CASE(request_waits_for_a_descriptor_even_without_a_queue),
		CASE(wait_for_a_descriptor_ends_with_503_at_the_queue_timeout),
	};

	return tap_run(cases, sizeof(cases) / sizeof(cases[0]));
}
