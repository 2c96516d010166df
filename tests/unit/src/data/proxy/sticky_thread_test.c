/* Sticky sessions: a cookie keeps a client with its server. */
#include "../rig.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define OK "HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"

static const struct rig_options two = {
	.http = "{ backend = \"b\"; }, { path = \"/own\"; respond = { }; }",
	.backend = "sticky = { cookie = \"sid\"; };",
	.n_servers = 2,
};

/* Extracts the value and attributes of the Set-Cookie header. Both are empty if there is none. */
static void keep_cookie(const char *reply, char ret[128], char attributes[256])
{
	const char *at = strstr(reply, "\r\nSet-Cookie: sid=");

	ret[0] = attributes[0] = '\0';
	if (at)
		sscanf(at, "\r\nSet-Cookie: sid=%127[^;]%255[^\r]", ret, attributes);
}

static void ask(struct rig *r, int client, const char *path, const char *cookie)
{
	char text[512];

	(void)r;
	snprintf(text, sizeof(text), "GET %s HTTP/1.1\r\nHost: a\r\n%s%s%s\r\n", path,
		cookie ? "Cookie: x=y; sid=" : "", cookie ? cookie : "", cookie ? "; z=1\r\n" : "");
	CHECK(send_text(client, text));
}

/* Sends a request, checks that this server gets it, and returns the response head. */
static const char *request_via(struct rig *r, unsigned server, const char *cookie)
{
	int client = rig_connect(r), fd;
	static char reply[8192];

	ask(r, client, "/", cookie);
	fd = rig_accept(r, server);
	CHECK(fd >= 0 && *head(fd) && send_text(fd, OK));
	snprintf(reply, sizeof(reply), "%s", head(client));
	CHECK(strncmp(reply, "HTTP/1.1 200 ", 13) == 0);
	end(&client);
	end(&fd);
	return reply;
}

static void client_stays_with_its_server(void)
{
	struct rig *r = rig_new(&two);
	char cookie[128], again[128], attributes[256];

	keep_cookie(request_via(r, 0, NULL), cookie, attributes);
	CHECK(strlen(cookie) == 70);
	CHECK(strcmp(attributes, "; Path=/; HttpOnly; SameSite=Lax") == 0);
	for (unsigned i = 0; i < 4; i++)
		CHECK(!strstr(request_via(r, 0, cookie), "Set-Cookie"));
	/* Clients without a cookie are balanced round-robin. */
	keep_cookie(request_via(r, 1, NULL), again, attributes);
	CHECK(*again && strcmp(again, cookie) != 0);
	CHECK(!strstr(request_via(r, 1, again), "Set-Cookie"));
	rig_free(r);
}

static void forged_cookie_is_ignored(void)
{
	struct rig *r = rig_new(&two);
	char cookie[128] = "", attributes[256];

	keep_cookie(request_via(r, 0, NULL), cookie, attributes);
	cookie[5] = cookie[5] == 'A' ? 'B' : 'A';
	CHECK(strstr(request_via(r, 1, cookie), "Set-Cookie: sid="));
	CHECK(strstr(request_via(r, 0, "short"), "Set-Cookie: sid="));
	CHECK(strstr(request_via(r, 1, ""), "Set-Cookie: sid="));
	rig_free(r);
}

static void server_that_fails_is_left_for_another(void)
{
	struct rig *r = rig_new(&two);
	char cookie[128], attributes[256];

	keep_cookie(request_via(r, 0, NULL), cookie, attributes);
	end(&r->servers[0]);
	CHECK(strstr(request_via(r, 1, cookie), "Set-Cookie: sid="));
	rig_free(r);
}

static void local_responses_set_no_cookie(void)
{
	struct rig *r = rig_new(&two);
	int client = rig_connect(r);

	ask(r, client, "/own", NULL);
	CHECK(!strstr(head(client), "Set-Cookie"));
	end(&client);
	rig_free(r);
}

static void old_cookie_is_renewed_with_max_age(void)
{
	struct rig_options o = two;
	struct rig *r;
	char cookie[128], attributes[256];

	o.backend = "sticky = { cookie = \"sid\"; max_age = \"1s\"; same_site = \"strict\"; };";
	r = rig_new(&o);
	keep_cookie(request_via(r, 0, NULL), cookie, attributes);
	CHECK(strcmp(attributes, "; Path=/; HttpOnly; SameSite=Strict; Max-Age=1") == 0);
	usleep(2100 * 1000); /* the cookie has expired after this */
	CHECK(strstr(request_via(r, 1, cookie), "Set-Cookie: sid="));
	rig_free(r);
}

static void cookie_is_secure_behind_a_trusted_tls_proxy(void)
{
	struct rig_options o = two;
	struct rig *r;
	int client, server;

	o.listener = "trusted_proxies = [\"127.0.0.0/8\"];";
	o.backend = "sticky = { cookie = \"__Host-sid\"; same_site = \"none\"; };";
	r = rig_new(&o);
	client = rig_connect(r);
	CHECK(send_text(client, "GET / HTTP/1.1\r\nHost: a\r\nX-Forwarded-Proto: https\r\n\r\n"));
	server = rig_accept(r, 0);
	CHECK(server >= 0 && *head(server) && send_text(server, OK));
	CHECK(strstr(head(client), "; Path=/; HttpOnly; SameSite=None; Secure\r\n"));
	end(&client);
	end(&server);
	rig_free(r);
}

int main(void)
{
	static const struct tap_case cases[] = {
#define CASE(name) {#name, name}
		CASE(client_stays_with_its_server),
		CASE(forged_cookie_is_ignored),
		CASE(server_that_fails_is_left_for_another),
		CASE(local_responses_set_no_cookie),
		CASE(old_cookie_is_renewed_with_max_age),
		CASE(cookie_is_secure_behind_a_trusted_tls_proxy),
	};

	return tap_run(cases, sizeof(cases) / sizeof(cases[0]));
}
