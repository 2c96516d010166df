/* Tests rate limits against a fake Redis that replies correctly, late or wrongly. tests/e2e uses a
 * real Redis. */
#include "../rig.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define OK "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"
#define ROUTE                                                                                      \
	"{ backend = \"b\"; rate_limit = { requests = 9; by = \"header:X-Key\"; store = "          \
	"\"redis\"; }; %s }"

static int redis; /* the fake's listening socket */
static const char *redis_timeout = "10s", *redis_scheme = "";
static void (*before_run)(struct rig *r);

/* Starts the rig, and stores the worker's Redis connection in *ret. The caller must reply to its
 * probe. */
static struct rig *rig_with(const char *route, const char *on_failure, int *ret)
{
	struct sockaddr_in in = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	const struct timeval limit = {.tv_sec = WAIT_MS / 1000};
	socklen_t len = sizeof(in);
	char http[512], more[256];
	struct rig *r;

	redis = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	setsockopt(redis, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof(limit));
	CHECK(bind(redis, (struct sockaddr *)&in, len) == 0 && listen(redis, 5) == 0 &&
		getsockname(redis, (struct sockaddr *)&in, &len) == 0);
	snprintf(http, sizeof(http), ROUTE, route);
	snprintf(more, sizeof(more),
		"redis = { address = \"%s127.0.0.1:%u\"; timeout = \"%s\"; on_failure = \"%s\"; "
		"};\n",
		redis_scheme, ntohs(in.sin_port), redis_timeout, on_failure);
	r = rig_new(&(struct rig_options){.http = http, .more = more, .before_run = before_run});
	*ret = accept(redis, NULL, NULL);
	setsockopt(*ret, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof(limit));
	return r;
}

/* Reads the next EVAL command. Returns its key, or "" if there is no valid command. */
static const char *read_query(int fd)
{
	static char key[64];
	char line[16], word[1024];

	key[0] = '\0';
	if (!get(fd, line, 4) || memcmp(line, "*7\r\n", 4) != 0)
		return key;
	for (unsigned i = 0; i < 7; i++) {
		size_t n = 0, size;

		while (n < sizeof(line) - 1 && get(fd, &line[n], 1) && line[n++] != '\n')
			;
		line[n] = '\0';
		size = strtoul(line + 1, NULL, 10) + 2;
		if (line[0] != '$' || size > sizeof(word) || !get(fd, word, size))
			return "";
		if (i == 3)
			snprintf(key, sizeof(key), "%.*s", (int)size - 2, word);
	}
	return key;
}

static void reply_with(int fd, const char *reply)
{
	CHECK(begins(read_query(fd), "aegislb:limit:"));
	CHECK(send_text(fd, reply));
}

static void finish(struct rig *r, int *connection)
{
	end(connection);
	end(&redis);
	rig_free(r);
}

static void body_and_pipelined_requests_wait_for_redis(void)
{
	int fd, client, server;
	struct rig *r = rig_with("", "deny", &fd);

	reply_with(fd, ":0\r\n");
	client = rig_connect(r);
	CHECK(send_text(client,
		"POST /a HTTP/1.1\r\nHost: a\r\nX-Key: secret\r\nContent-Length: 4\r\n\r\n"
		"bodyGET /b HTTP/1.1\r\nHost: a\r\n\r\n"));
	reply_with(fd, ":0\r\n");
	server = rig_accept(r, 0);
	CHECK(begins(head(server), "POST /a "));
	CHECK(get(server, (char[4]){0}, 4) && send_text(server, OK));
	CHECK(begins(head(client), "HTTP/1.1 200 "));
	reply_with(fd, ":2500000\r\n");
	{
		const char *h = head(client);

		CHECK(begins(h, "HTTP/1.1 429 ") && strstr(h, "\r\nRetry-After: 3\r\n"));
	}
	end(&client);
	end(&server);
	finish(r, &fd);
}

static void password_is_checked_after_the_limit(void)
{
	static const char hash[] =
		"bob:$5$rounds=1000$salt$CCvcOM6b7TEJDPb37Aec/9UpOg4QhPNAxPpL9ZzjTB7\n";
	char users[] = "/tmp/aegislb-rig-users-XXXXXX", route[128];
	int file = mkstemp(users), fd, client, server;
	struct rig *r;

	CHECK(write(file, hash, sizeof(hash) - 1) == sizeof(hash) - 1);
	close(file);
	snprintf(route, sizeof(route), "auth = { users = \"%s\"; };", users);
	r = rig_with(route, "deny", &fd);
	reply_with(fd, ":0\r\n");
	client = rig_connect(r);
	CHECK(send_text(client,
		"POST /a HTTP/1.1\r\nHost: a\r\nAuthorization: Basic Ym9iOnNlY3JldA==\r\n"
		"Content-Length: 4\r\n\r\nbody"));
	reply_with(fd, ":0\r\n");
	server = rig_accept(r, 0);
	CHECK(begins(head(server), "POST /a "));
	CHECK(get(server, (char[4]){0}, 4) && send_text(server, OK));
	CHECK(begins(head(client), "HTTP/1.1 200 "));
	unlink(users);
	end(&client);
	end(&server);
	finish(r, &fd);
}

/* Redis replies in the order of the queries. */
static void reply_to_a_cancelled_query_is_dropped(void)
{
	int fd, first, second;
	struct rig *r = rig_with("", "allow", &fd);

	reply_with(fd, ":0\r\n");
	first = rig_connect(r);
	CHECK(send_text(first, "GET / HTTP/1.1\r\nHost: a\r\nX-Key: a\r\n\r\n"));
	CHECK(*read_query(fd));
	reset(&first);
	CHECK(UNTIL(r, rig_open(r) == 0));
	second = rig_connect(r);
	CHECK(send_text(second, "GET / HTTP/1.1\r\nHost: a\r\nX-Key: b\r\n\r\n"));
	CHECK(*read_query(fd) && send_text(fd, ":0\r\n:1\r\n"));
	CHECK(begins(head(second), "HTTP/1.1 429 "));
	end(&second);
	finish(r, &fd);
}

static void timeout_is_detected_after_the_client_has_left(void)
{
	int fd, client;
	struct rig *r;

	redis_timeout = "2s";
	r = rig_with("", "allow", &fd);
	redis_timeout = "10s";
	reply_with(fd, ":0\r\n");
	client = rig_connect(r);
	CHECK(send_text(client, "GET / HTTP/1.1\r\nHost: a\r\n\r\n"));
	CHECK(*read_query(fd));
	reset(&client);
	CHECK(UNTIL(r, r->reports[WORKER_EVENT_REDIS] == 1));
	finish(r, &fd);
}

/* Requests send no queries during the outage, which ends with a valid reply to a probe. */
static void unexpected_reply_is_an_outage(void)
{
	static const char *const wrong[] = {"-OOM command not allowed\r\n", "+OK\r\n",
		"*2147483647\r\n", "$5\r\nhello\r\n", "HTTP/1.1 400 Bad Request\r\n\r\n"};

	for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
		int fd, client;
		struct rig *r = rig_with("", "deny", &fd);

		reply_with(fd, ":0\r\n");
		client = rig_connect(r);
		CHECK(send_text(client, "GET / HTTP/1.1\r\nHost: a\r\n\r\n"));
		reply_with(fd, wrong[i]);
		CHECK(begins(head(client), "HTTP/1.1 503 "));
		CHECK(get(client, (char[24]){0}, 24));
		CHECK(UNTIL(r, r->reports[WORKER_EVENT_REDIS] == 1));
		CHECK(send_text(client, "GET / HTTP/1.1\r\nHost: a\r\n\r\n"));
		CHECK(begins(head(client), "HTTP/1.1 503 "));
		CHECK(counter_get(&r->counters->limits_unknown) == 2);
		end(&fd);
		fd = accept(redis, NULL, NULL);
		reply_with(fd, ":0\r\n");
		CHECK(UNTIL(r, r->reports[WORKER_EVENT_REDIS] == 2));
		end(&client);
		finish(r, &fd);
	}
}

static void unsolicited_reply_only_closes_the_connection(void)
{
	int fd, client;
	struct rig *r = rig_with("", "allow", &fd);

	reply_with(fd, ":0\r\n:0\r\n");
	CHECK(UNTIL(r, r->reports[WORKER_EVENT_REDIS] == 1));
	client = rig_connect(r);
	CHECK(send_text(client, "GET / HTTP/1.1\r\nHost: a\r\n\r\n"));
	end(&fd);
	fd = rig_accept(r, 0);
	CHECK(begins(head(fd), "GET / "));
	end(&client);
	finish(r, &fd);
}

static int early_client;

static void ban_and_connect(struct rig *r)
{
	rig_ban(r, "127.0.0.1");
	qsbr_reclaim(r->snapshots);
	early_client = rig_connect(r);
	CHECK(send_text(early_client, "GET / HTTP/1.1\r\nHost: a\r\n\r\n"));
}

/* Starting TLS reads the snapshot, which the control thread replaces before the worker runs. */
static void first_client_meets_the_newest_snapshot(void)
{
	struct rig *r;
	int fd;

	redis_scheme = "rediss://";
	before_run = ban_and_connect;
	r = rig_with("", "allow", &fd);
	redis_scheme = "";
	before_run = NULL;
	CHECK(fd >= 0);
	CHECK(UNTIL(r, counter_get(&r->counters->listeners[0].banned) == 1));
	end(&early_client);
	finish(r, &fd);
}

int main(void)
{
	static const struct tap_case cases[] = {
#define CASE(name) {#name, name}
		CASE(body_and_pipelined_requests_wait_for_redis),
		CASE(password_is_checked_after_the_limit),
		CASE(reply_to_a_cancelled_query_is_dropped),
		CASE(timeout_is_detected_after_the_client_has_left),
		CASE(unexpected_reply_is_an_outage),
		CASE(unsolicited_reply_only_closes_the_connection),
		CASE(first_client_meets_the_newest_snapshot),
	};

	return tap_run(cases, sizeof(cases) / sizeof(cases[0]));
}
