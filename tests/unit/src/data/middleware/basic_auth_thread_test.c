/* Tests basic authentication: valid and invalid credentials, caching and throttling. */
#include "../rig.h"

#include "runtime/passwords/verify.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define OK "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"
/* "secret": SHA-256 with the minimum number of rounds */
#define HASH "$5$rounds=1000$salt$CCvcOM6b7TEJDPb37Aec/9UpOg4QhPNAxPpL9ZzjTB7"
#define BOB "Authorization: Basic Ym9iOnNlY3JldA==\r\n"		 /* bob:secret */
#define WRONG "Authorization: Basic Ym9iOndyb25n\r\n"		 /* bob:wrong */
#define UNKNOWN_USER "Authorization: Basic ZXZlOnNlY3JldA==\r\n" /* eve:secret */

static char users[] = "/tmp/aegislb-rig-users-XXXXXX";
static char routes[512];

static struct rig *rig_with(const char *more)
{
	snprintf(routes, sizeof(routes),
		"{ backend = \"b\"; auth = { realm = \"the lab\"; users = \"%s\"; %s }; },\n"
		"{ path = \"/own\"; respond = { body = \"own\"; }; auth = { users = \"%s\"; }; },\n"
		"{ path = \"/free\"; public = true; backend = \"b\"; }",
		users, more, users);
	return rig_new(&(struct rig_options){.http = routes});
}

static void send_get(int client, const char *path, const char *field)
{
	char text[512];

	snprintf(text, sizeof(text), "GET %s HTTP/1.1\r\nHost: a\r\n%s\r\n", path, field);
	CHECK(send_text(client, text));
}

static void discard(int fd, size_t n)
{
	char bytes[256];

	CHECK(n <= sizeof(bytes) && get(fd, bytes, n));
}

/* Sends a request with this header, expects 401, and discards the body. */
static void is_refused(int client, const char *field)
{
	const char *h;

	send_get(client, "/", field);
	h = head(client);
	CHECK(begins(h, "HTTP/1.1 401 "));
	CHECK(strstr(h, "\r\nWWW-Authenticate: Basic realm=\"the lab\", charset=\"UTF-8\"\r\n"));
	discard(client, strlen("401 Unauthorized\n"));
}

static void valid_password_is_accepted_and_not_forwarded(void)
{
	struct rig *r = rig_with("");
	int client = rig_connect(r), server;
	const char *h;

	send_get(client, "/first", BOB);
	server = rig_accept(r, 0);
	h = head(server);
	CHECK(begins(h, "GET /first ") && !strstr(h, "Authorization"));
	CHECK(send_text(server, OK) && begins(head(client), "HTTP/1.1 200 "));
	/* The login is now cached. */
	for (unsigned i = 0; i < 50; i++) {
		send_get(client, "/again", BOB);
		CHECK(begins(head(server), "GET /again "));
		CHECK(send_text(server, OK) && begins(head(client), "HTTP/1.1 200 "));
	}
	send_get(client, "/own", BOB);
	CHECK(begins(head(client), "HTTP/1.1 200 "));
	discard(client, 3);
	send_get(client, "/free", "Authorization: Bearer x\r\n");
	CHECK(strstr(head(server), "\r\nAuthorization: Bearer x\r\n"));
	end(&client);
	end(&server);
	rig_free(r);
}

static void forward_option_passes_the_credentials(void)
{
	struct rig *r = rig_with("forward = true;");
	int client = rig_connect(r), server;

	send_get(client, "/", BOB);
	server = rig_accept(r, 0);
	CHECK(strstr(head(server), "\r\n" BOB));
	end(&client);
	end(&server);
	rig_free(r);
}

static void invalid_credentials_get_401_and_are_reported(void)
{
	struct rig *r = rig_with("");
	int client = rig_connect(r);

	is_refused(client, "");
	is_refused(client, "Authorization: Bearer Ym9iOnNlY3JldA==\r\n");
	is_refused(client, "Authorization: Basic ???\r\n");
	is_refused(client, BOB BOB);
	rig_poll(r);
	CHECK(r->reports[WORKER_EVENT_AUTH_FAILED] == 0);
	is_refused(client, WRONG);
	is_refused(client, UNKNOWN_USER);
	CHECK(UNTIL(r, r->reports[WORKER_EVENT_AUTH_FAILED] == 2));
	CHECK(UNTIL(r, counter_get(&r->counters->requests_ended[END_UNAUTHORIZED]) == 6));
	CHECK(counter_get(&r->counters->backends[0].opened) == 0);
	end(&client);
	rig_free(r);
}

static void body_received_during_verification_is_forwarded(void)
{
	struct rig *r = rig_with("");
	int client = rig_connect(r), server;
	char body[11] = "";

	CHECK(send_text(client,
		"POST / HTTP/1.1\r\nHost: a\r\n" BOB
		"Content-Length: 10\r\n\r\n0123456789GET /next HTTP/1.1\r\nHost: a\r\n" BOB
		"\r\n"));
	server = rig_accept(r, 0);
	CHECK(begins(head(server), "POST / ") && get(server, body, 10));
	CHECK(strcmp(body, "0123456789") == 0);
	CHECK(send_text(server, OK) && begins(head(client), "HTTP/1.1 200 "));
	CHECK(begins(head(server), "GET /next "));
	end(&client);
	end(&server);
	rig_free(r);
}

static void guesses_from_one_source_are_throttled(void)
{
	struct rig *r = rig_with("");
	int client = rig_connect(r), server;
	unsigned refused = 0, limited = 0;

	for (unsigned i = 0; i < 60; i++) {
		char field[128];

		snprintf(field, sizeof(field), "Authorization: Basic Ym9iOn%c%cb25n\r\n",
			'A' + i % 26, 'w' + i / 26);
		send_get(client, "/", field);
		if (strstr(head(client), " 429 ")) {
			limited++;
			discard(client, strlen("429 Too Many Requests\n"));
		} else {
			refused++;
			discard(client, strlen("401 Unauthorized\n"));
		}
	}
	CHECK(refused >= 15 && limited >= 10);
	CHECK(counter_get(&r->counters->requests_ended[END_LIMIT_PASSWORDS]) > 0);
	/* Routes without authentication are not throttled. */
	send_get(client, "/free", "");
	server = rig_accept(r, 0);
	CHECK(begins(head(server), "GET /free "));
	end(&client);
	end(&server);
	rig_free(r);
}

/* Clients with a valid password reset their connection. Their request may already be at the silent
 * server, and a half-close would not cancel it. */
static void client_may_leave_during_verification(void)
{
	struct rig *r = rig_with("");

	for (unsigned i = 0; i < 10; i++) {
		int client = rig_connect(r);

		send_get(client, "/", i % 2 ? BOB : WRONG);
		if (i % 2 || i == 4)
			reset(&client);
		else
			end(&client);
	}
	CHECK(UNTIL(r, rig_open(r) == 0));
	rig_free(r);
}

int main(void)
{
	static const struct tap_case cases[] = {
#define CASE(name) {#name, name}
		CASE(valid_password_is_accepted_and_not_forwarded),
		CASE(forward_option_passes_the_credentials),
		CASE(invalid_credentials_get_401_and_are_reported),
		CASE(body_received_during_verification_is_forwarded),
		CASE(guesses_from_one_source_are_throttled),
		CASE(client_may_leave_during_verification),
	};
	static const char text[] = "bob:" HASH "\n";
	int fd = mkstemp(users), failed;

	if (fd < 0 || write(fd, text, sizeof(text) - 1) < 0)
		return 99;
	close(fd);
	failed = tap_run(cases, sizeof(cases) / sizeof(cases[0]));
	unlink(users);
	return failed;
}
