/* Tests how passthrough connections reach a server: retries, server limits, and the alert when no
 * server is available. */
#include "../rig.h"

#include <dirent.h>
#include <errno.h>
#include <netinet/in.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum { ALERT_INTERNAL_ERROR = 80 };

static const struct rig_options plain;
static const struct rig_options two = {.n_servers = 2};

static struct counters_server *server_counters(struct rig *r, unsigned i)
{
	return &r->counters->servers[i];
}

/* Accepts one connection at this server and checks that its response reaches the client. */
static void serve_and_answer(struct rig *r, unsigned server, int client)
{
	int fd = rig_serve(r, server);
	char answer;

	CHECK(put(fd, "a", 1) && get(client, &answer, 1));
	end(&fd);
}

static void connections_alternate(void)
{
	struct rig *r = rig_new(&two);

	for (unsigned i = 0; i < 10; i++) {
		int client = rig_client(r);

		serve_and_answer(r, i % 2, client);
		end(&client);
	}
	CHECK(UNTIL(r, rig_open(r) == 0));
	CHECK(counter_get(&server_counters(r, 0)->opened) == 5);
	CHECK(counter_get(&server_counters(r, 1)->closed) == 5);
	rig_free(r);
}

static void refused_connect_goes_to_another_server(void)
{
	struct rig *r = rig_new(&two);

	end(&r->servers[0]);
	for (int i = 0; i < 10; i++) {
		int client = rig_client(r);

		serve_and_answer(r, 1, client);
		end(&client);
	}
	CHECK(UNTIL(r, r->reports[WORKER_EVENT_CONNECT_FAILED] == 5));
	CHECK(r->last_error == ECONNREFUSED);
	CHECK(counter_get(&server_counters(r, 0)->connect_errors) == 5);
	CHECK(counter_get(&server_counters(r, 0)->redispatches) == 5);
	CHECK(counter_get(&r->counters->backends[0].redispatches) == 5);
	CHECK(counter_get(&r->counters->backends[0].connect_errors) == 0);
	rig_free(r);
}

static void connect_that_takes_too_long_goes_to_another_server(void)
{
	const struct rig_options o = {
		.n_servers = 2, .listener = "timeouts = { connect = \"200ms\"; };"};
	struct rig *r = rig_new(&o);
	int client;

	rig_fall_silent(r, 0);
	client = rig_client(r);
	serve_and_answer(r, 1, client);
	CHECK(UNTIL(r, r->reports[WORKER_EVENT_CONNECT_FAILED] == 1));
	CHECK(r->last_error == ETIMEDOUT);
	end(&client);
	rig_free(r);
}

static void retry_is_skipped_if_the_client_left(void)
{
	const struct rig_options o = {
		.n_servers = 2, .listener = "timeouts = { connect = \"500ms\"; };"};
	struct rig *r = rig_new(&o);
	int client;

	rig_fall_silent(r, 0);
	client = rig_client(r);
	CHECK(UNTIL(r, atomic_load(&r->load->active[0]) == 1));
	end(&client);
	CHECK(UNTIL(r, rig_open(r) == 0));
	CHECK(rig_ended(r, END_CLIENT_CLOSED) == 1);
	CHECK(counter_get(&server_counters(r, 1)->chosen) == 0);
	rig_free(r);
}

/* With on_down = "close", a failed health check redispatches before the connect times out. */
static void connect_is_redispatched_when_its_server_goes_down(void)
{
	const struct rig_options o = {.n_servers = 2,
		.listener = "timeouts = { connect = \"60s\"; };",
		.backend = "retries = 0;"};
	struct rig *r = rig_new(&o);
	int client;

	rig_fall_silent(r, 0);
	client = rig_client(r);
	CHECK(UNTIL(r, atomic_load(&r->load->active[0]) == 1));
	rig_order(r, &rig_server_0_goes);
	serve_and_answer(r, 1, client);
	CHECK(atomic_load(&r->load->active[0]) == 0);
	end(&client);
	rig_free(r);
}

static void unanswered_hello_is_replayed_when_its_server_goes_down(void)
{
	struct rig *r = rig_new(&two);
	int client = rig_client(r), silent = rig_serve(r, 0);

	rig_order(r, &rig_server_0_goes);
	CHECK(got_end(silent));
	serve_and_answer(r, 1, client);
	end(&silent);
	end(&client);
	rig_free(r);
}

/* With on_down = "keep", a hung server has accepted the ClientHello and will never respond. */
static void only_unanswered_connections_leave_a_server_that_is_down(void)
{
	struct rig *r = rig_new(&two);
	struct rig_pair served = rig_pair(r);
	int other = rig_client(r), at_other = rig_serve(r, 1);
	int client = rig_client(r), silent = rig_serve(r, 0);
	char byte;

	rig_order(r, &(struct worker_command){.kind = WORKER_REDISPATCH, .server = 0});
	CHECK(got_end(silent));
	serve_and_answer(r, 1, client);
	CHECK(put(served.server, "b", 1) && get(served.client, &byte, 1));
	CHECK(put(at_other, "a", 1) && get(other, &byte, 1));
	rig_close(&served);
	end(&other);
	end(&at_other);
	end(&client);
	end(&silent);
	rig_free(r);
}

/* The server died with the connection in its accept queue, so the kernel resets the connection. */
static void reset_before_the_first_byte_goes_to_another_server(void)
{
	struct rig *r = rig_new(&two);
	int client = rig_client(r), dying = rig_serve(r, 0);

	reset(&dying);
	serve_and_answer(r, 1, client);
	CHECK(counter_get(&server_counters(r, 0)->redispatches) == 1);
	CHECK(r->reports[WORKER_EVENT_CONNECT_FAILED] == 0);
	end(&client);
	CHECK(UNTIL(r, rig_open(r) == 0));
	CHECK(atomic_load(&r->load->active[0]) == 0 && atomic_load(&r->load->active[1]) == 0);
	rig_free(r);
}

static void end_before_the_first_byte_goes_to_another_server(void)
{
	struct rig *r = rig_new(&two);
	int client = rig_client(r), dying = rig_serve(r, 0);

	end(&dying);
	serve_and_answer(r, 1, client);
	end(&client);
	rig_free(r);
}

static void early_data_reaches_one_server_only(void)
{
	struct rig *r = rig_new(&two);
	struct span hello = rig_hello("aegisagent.ai");
	char bytes[2048];
	int client = rig_connect(r), dying;

	memcpy(bytes, hello.p, hello.n);
	memcpy(bytes + hello.n, "early", 5);
	CHECK(put(client, bytes, hello.n + 5));
	dying = rig_serve(r, 0);
	CHECK(get(dying, bytes, 5) && memcmp(bytes, "early", 5) == 0);
	reset(&dying);
	CHECK(got_reset(client));
	CHECK(UNTIL(r, rig_ended(r, END_SERVER_RESET) == 1));
	end(&client);
	rig_free(r);
}

static void half_closed_client_is_not_redispatched(void)
{
	struct rig *r = rig_new(&two);
	int client = rig_client(r), server = rig_serve(r, 0);

	shutdown(client, SHUT_WR);
	CHECK(got_end(server));
	end(&server);
	CHECK(got_end(client));
	CHECK(counter_get(&r->counters->backends[0].redispatches) == 0);
	end(&client);
	rig_free(r);
}

static void client_gets_an_alert_when_every_server_refuses(void)
{
	struct rig *r = rig_new(&(struct rig_options){.n_servers = 2, .backend = "retries = 1;"});
	int client;

	end(&r->servers[0]);
	end(&r->servers[1]);
	client = rig_client(r);
	CHECK(got_alert(client, ALERT_INTERNAL_ERROR));
	end(&client);
	CHECK(UNTIL(r, rig_ended(r, END_CONNECT_FAILED) == 1));
	CHECK(counter_get(&r->counters->backends[0].connect_errors) == 1);
	rig_free(r);
}

static void only_server_is_retried_after_a_backoff(void)
{
	const struct rig_options o = {.listener = "timeouts = { connect = \"300ms\"; };"};
	struct rig *r = rig_new(&o);
	struct sockaddr_storage sa;
	socklen_t len = sizeof(sa);
	int client, on = 1;

	getsockname(r->servers[0], (struct sockaddr *)&sa, &len);
	end(&r->servers[0]);
	client = rig_client(r);
	CHECK(UNTIL(r, r->reports[WORKER_EVENT_CONNECT_FAILED] == 1));
	r->servers[0] = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	setsockopt(r->servers[0], SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
	CHECK(bind(r->servers[0], (struct sockaddr *)&sa, len) == 0);
	CHECK(listen(r->servers[0], 8) == 0);
	serve_and_answer(r, 0, client);
	CHECK(counter_get(&r->counters->backends[0].retries) == 1);
	end(&client);
	rig_free(r);
}

static void connections_wait_for_a_server_that_is_full(void)
{
	struct rig *r = rig_new(&(struct rig_options){.server = "max_connections = 1;"});
	struct rig_pair first = rig_pair(r);
	int second = rig_client(r), third = rig_client(r);

	CHECK(UNTIL(r, counter_get(&r->counters->backends[0].queued_now_up) == 2));
	CHECK(atomic_load(&r->load->active[0]) == 1);
	rig_close(&first);
	serve_and_answer(r, 0, second);
	end(&second);
	serve_and_answer(r, 0, third);
	end(&third);
	CHECK(UNTIL(r, counter_get(&r->counters->backends[0].queued_now_down) == 2));
	rig_free(r);
}

static void wait_for_a_full_server_times_out(void)
{
	struct rig *r = rig_new(&(struct rig_options){.server = "max_connections = 1;",
		.listener = "timeouts = { connect = \"200ms\"; };"});
	struct rig_pair first = rig_pair(r);
	int second = rig_client(r);

	CHECK(got_alert(second, ALERT_INTERNAL_ERROR));
	end(&second);
	CHECK(UNTIL(r, rig_ended(r, END_SERVERS_FULL) == 1));
	CHECK(counter_get(&r->counters->backends[0].full) == 1);
	rig_close(&first);
	rig_free(r);
}

/* Otherwise every client queued behind this one would also wait for the full server. */
static void queued_client_without_retries_tries_a_failed_server_again(void)
{
	struct rig *r = rig_new(&(struct rig_options){
		.n_servers = 2, .backend = "retries = 1;", .server = "max_connections = 1;"});
	struct rig_pair first = rig_pair(r);
	int second = rig_client(r), dying = rig_serve(r, 1), third;

	reset(&dying);
	CHECK(UNTIL(r, counter_get(&r->counters->backends[0].queued_now_up) == 1));
	third = rig_client(r);
	serve_and_answer(r, 1, second);
	end(&second);
	serve_and_answer(r, 1, third);
	end(&third);
	rig_close(&first);
	rig_free(r);
}

static void proxy_header_comes_before_the_hello(void)
{
	static const uint8_t signature[] = "\r\n\r\n\0\r\nQUIT\n";
	struct rig *r = rig_new(&(struct rig_options){.backend = "proxy_protocol = \"v2\";"});
	struct span hello = rig_hello("aegisagent.ai");
	int client = rig_client(r), server = rig_accept(r, 0);
	uint8_t head[16] = {0}, rest[600] = {0}, bytes[2048];
	struct sockaddr_in in;
	socklen_t len = sizeof(in);
	size_t n;

	CHECK(get(server, head, sizeof(head)) && memcmp(head, signature, 12) == 0);
	n = (size_t)head[14] << 8 | head[15];
	CHECK(head[12] == 0x21 && head[13] == 0x11 && n <= sizeof(rest) && get(server, rest, n));
	CHECK(getsockname(client, (struct sockaddr *)&in, &len) == 0);
	CHECK(memcmp(rest, &in.sin_addr, 4) == 0 && memcmp(rest + 8, &in.sin_port, 2) == 0);
	CHECK(rest[10] == r->port >> 8 && rest[11] == (r->port & 255));
	CHECK(get(server, bytes, hello.n) && memcmp(bytes, hello.p, hello.n) == 0);
	CHECK(counter_get(&r->counters->listeners[0].bytes_in) == hello.n);
	end(&client);
	end(&server);
	rig_free(r);
}

static void close_commands_close_only_matching_connections(void)
{
	struct rig *r = rig_new(&two);
	struct rig_pair p = rig_pair(r);
	int other = rig_client(r), server = rig_serve(r, 1);

	rig_order(r, &(struct worker_command){.kind = WORKER_LIST_SESSIONS, .max = 10, .tag = 42});
	CHECK(UNTIL(r, r->reports[WORKER_EVENT_SESSIONS] == 1));
	CHECK(r->last->n == 2 && r->last->tag == 42);
	CHECK(strcmp(r->last->items.sessions[0].name, "aegisagent.ai") == 0);
	CHECK(strcmp(r->last->items.sessions[0].state, "pump") == 0);
	CHECK(r->last->items.sessions[0].server.family == AF_INET);
	rig_order(r, &rig_server_0_goes);
	CHECK(got_end(p.client) && got_end(p.server));
	CHECK(UNTIL(r, rig_open(r) == 1));
	rig_order(r, &(struct worker_command){.kind = WORKER_CLOSE_ALL, .reason = END_STOPPING});
	CHECK(got_end(other));
	CHECK(UNTIL(r, rig_ended(r, END_STOPPING) == 1));
	CHECK(rig_ended(r, END_SERVER_SHUTDOWN) == 1);
	rig_close(&p);
	end(&other);
	end(&server);
	rig_free(r);
}

static unsigned open_descriptors(void)
{
	DIR *d = opendir("/proc/self/fd");
	unsigned n = 0;

	while (d && readdir(d))
		n++;
	if (d)
		closedir(d);
	return n;
}

/* The next connection reuses the socket, but none of the previous connection's state. */
static void cleanly_closed_socket_is_reused(void)
{
	struct rig *r = rig_new(&plain);
	unsigned before = open_descriptors();
	char bytes[4];

	for (unsigned n = 1; n <= 3; n++) {
		struct rig_pair p = rig_pair(r);

		CHECK(open_descriptors() == before + 4);
		CHECK(put(p.client, "and", 3) && get(p.server, bytes, 3));
		CHECK(put(p.server, "back", 4) && get(p.client, bytes, 4));
		end(&p.client);
		CHECK(got_end(p.server));
		end(&p.server);
		CHECK(UNTIL(r, rig_ended(r, END_CLIENT_CLOSED) == n));
		CHECK(UNTIL(r, open_descriptors() == before + 1));
	}
	rig_free(r);
}

/* The socket cannot be reused: its last bytes may be unsent or unacknowledged. */
static void socket_is_not_reused_if_the_server_closed_first(void)
{
	struct rig *r = rig_new(&plain);
	unsigned before = open_descriptors();
	struct rig_pair p = rig_pair(r);

	end(&p.server);
	CHECK(got_end(p.client));
	end(&p.client);
	CHECK(UNTIL(r, rig_ended(r, END_SERVER_CLOSED) == 1));
	CHECK(UNTIL(r, open_descriptors() == before));
	rig_free(r);
}

static void socket_that_is_bound_to_an_interface_is_closed(void)
{
	struct rig *r = rig_new(&(struct rig_options){.has_scope = true});
	unsigned before = open_descriptors();
	struct rig_pair p = rig_pair(r);

	end(&p.client);
	CHECK(got_end(p.server));
	end(&p.server);
	CHECK(UNTIL(r, rig_ended(r, END_CLIENT_CLOSED) == 1));
	CHECK(UNTIL(r, open_descriptors() == before));
	rig_free(r);
}

static int gate[2];

/* Blocks the worker in a signal handler. The call succeeds, so errno is preserved. */
static void wait_at_the_gate(int signal)
{
	char byte;

	(void)signal;
	while (read(gate[0], &byte, 1) < 0)
		;
}

/* The worker sees both closes at once. The client no longer reads and its close is handled after the
 * server's, so no FIN is forwarded. */
static void socket_is_not_reused_if_no_fin_was_sent(void)
{
	struct rig *r = rig_new(&plain);
	struct rig_pair p = rig_pair(r);

	CHECK(socketpair(AF_UNIX, SOCK_STREAM, 0, gate) == 0 &&
		signal(SIGUSR1, wait_at_the_gate) != SIG_ERR);
	pthread_kill(r->thread, SIGUSR1);
	CHECK(put(p.server, "last", 4));
	shutdown(p.server, SHUT_WR);
	shutdown(p.client, SHUT_WR);
	reset(&p.client);
	CHECK(put(gate[1], "", 1));
	CHECK(got_reset(p.server));
	CHECK(UNTIL(r, rig_ended(r, END_CLIENT_RESET) == 1));
	rig_close(&p);
	rig_free(r);
	end(&gate[0]);
	end(&gate[1]);
}

int main(void)
{
	static const struct tap_case cases[] = {
		{"upstream, connections_alternate", connections_alternate},
		{"upstream, refused_connect_goes_to_another_server",
			refused_connect_goes_to_another_server},
		{"upstream, connect_that_takes_too_long_goes_to_another_server",
			connect_that_takes_too_long_goes_to_another_server},
		{"upstream, retry_is_skipped_if_the_client_left",
			retry_is_skipped_if_the_client_left},
		{"upstream, connect_is_redispatched_when_its_server_goes_down",
			connect_is_redispatched_when_its_server_goes_down},
		{"upstream, unanswered_hello_is_replayed_when_its_server_goes_down",
			unanswered_hello_is_replayed_when_its_server_goes_down},
		{"upstream, "
		 "only_unanswered_connections_leave_a_server_that_is_down",
			only_unanswered_connections_leave_a_server_that_is_down},
		{"upstream, reset_before_the_first_byte_goes_to_another_server",
			reset_before_the_first_byte_goes_to_another_server},
		{"upstream, end_before_the_first_byte_goes_to_another_server",
			end_before_the_first_byte_goes_to_another_server},
		{"upstream, early_data_reaches_one_server_only",
			early_data_reaches_one_server_only},
		{"upstream, half_closed_client_is_not_redispatched",
			half_closed_client_is_not_redispatched},
		{"upstream, client_gets_an_alert_when_every_server_refuses",
			client_gets_an_alert_when_every_server_refuses},
		{"upstream, only_server_is_retried_after_a_backoff",
			only_server_is_retried_after_a_backoff},
		{"upstream, connections_wait_for_a_server_that_is_full",
			connections_wait_for_a_server_that_is_full},
		{"upstream, wait_for_a_full_server_times_out", wait_for_a_full_server_times_out},
		{"upstream, "
		 "queued_client_without_retries_tries_a_failed_server_again",
			queued_client_without_retries_tries_a_failed_server_again},
		{"upstream, proxy_header_comes_before_the_hello",
			proxy_header_comes_before_the_hello},
		{"upstream, cleanly_closed_socket_is_reused", cleanly_closed_socket_is_reused},
		{"upstream, socket_is_not_reused_if_the_server_closed_first",
			socket_is_not_reused_if_the_server_closed_first},
		{"upstream, socket_that_is_bound_to_an_interface_is_closed",
			socket_that_is_bound_to_an_interface_is_closed},
		{"upstream, socket_is_not_reused_if_no_fin_was_sent",
			socket_is_not_reused_if_no_fin_was_sent},
		{"upstream, close_commands_close_only_matching_connections",
			close_commands_close_only_matching_connections},
	};

	return tap_run(cases, sizeof(cases) / sizeof(*cases));
}
