/* A kind of failed request or connection, as workers report it and as the nodes exchange it. */
#ifndef RUNTIME_FAILURE_H
#define RUNTIME_FAILURE_H

#include "net/addr.h"

#include <string.h>

/* The User-Agent of test requests starts with this. */
#define FAILURE_TEST_AGENT "aegislb-diagnose/"

/* The client may be a proxy. The text is the request's forwarding header, if it has exactly one. */
#define CLUE_NEAR_PROXY "near_proxy"	   /* a private or loopback address */
#define CLUE_FAR_PROXY "far_proxy"	   /* a public one */
#define CLUE_TRUSTED_PROXY "trusted_proxy" /* but client_address is unset */
#define CLUE_NO_VISITOR "no_visitor"	   /* client_address found no other address */
#define CLUE_LISTENER_LIST "listener_list" /* refused before its first request */
#define CLUE_CONNECTION "connection"	   /* only a PROXY header could name the visitor */

/* The server refuses connections. The text is an address. */
#define CLUE_LOOPBACK "loopback"	   /* its port is open there */
#define CLUE_OTHER_ADDRESS "other_address" /* the same, but not only on loopback */
#define CLUE_REMOTE "remote"		   /* it is on another machine */
#define CLUE_OWN_CONTAINER "own_container" /* it is the loopback of this node's container */

/* A container refuses connections. The text has the ports to consider. */
#define CLUE_PUBLISHED_PORT "published_port"
#define CLUE_OLD_PORT_LABEL "old_port_label" /* traefik.port */
#define CLUE_UNEXPOSED_PORT "unexposed_port"
#define CLUE_SEVERAL_PORTS "several_ports"
#define CLUE_CONTAINER "container" /* its port looks right */
#define CLUE_LABEL_URL "label_url" /* a label has the whole URL */

/* The text is the status from the forward_auth service, or "" for none. failure.detail is its URL. */
#define CLUE_AUTH_RESPONSE "auth_response"

/* The server has not closed the connection, but has sent an invalid body. */
#define CLUE_BROKEN_BODY "broken_body"

/* A route with `files` has failed. The text is the errno of its folder (paths/folder.h), or the name of the cause for
 * which the helper has not sent a file (files/causes.h). */
#define CLUE_FOLDER "folder"
#define CLUE_FILE "file"

/* The keys of a CORS preflight whose response makes the browser block its request. The cause is that of
 * any complete response. failure.detail has the missing names, in quotes and separated by commas. */
#define FAILURE_KEY_CORS_METHODS "cors.methods"
#define FAILURE_KEY_CORS_HEADERS "cors.headers"
#define CLUE_CORS_LINE "cors_line" /* the text is the key's line, with those names added */
#define CLUE_CORS_LABEL                                                                            \
	"cors_label" /* the route is a container's; the text is the label's last word */

/* The key of a refusal by the rule of a path that the request spells in another way. failure.detail is its path. */
#define FAILURE_KEY_SPELLING "paths"

/* The key of a refusal on a route to the status server that has no access rule. */
#define FAILURE_KEY_STATUS "status.http"

/* The same for the rule that a site keeps of a router. failure.detail is the container. */
#define FAILURE_KEY_ROUTER "public"

/* The same for a rule that a route of the file or a router inherits, or that a rewritten path has. failure.detail says
 * where the rule is. */
#define FAILURE_KEY_INHERITED "sites"
#define FAILURE_KEY_LABELS "labels"
#define FAILURE_KEY_REWRITE "rewrite"

/* The key of a request that needed a member which was down or unreachable. failure.detail is its name. */
#define FAILURE_KEY_MEMBER "cluster.forward"

/* What the node knows beyond the cause. It selects more exact advice. Nodes exchange the names. */
struct failure_clue {
	char name[16]; /* CLUE_*, or "" */
	char text[ADDR_TEXT_MAX];
};

static inline struct failure_clue failure_clue(const char *name, const char *text)
{
	struct failure_clue clue = {0};

	for (size_t i = 0; name[i] && i + 1 < sizeof(clue.name); i++)
		clue.name[i] = name[i];
	for (size_t i = 0; text[i] && i + 1 < sizeof(clue.text); i++)
		clue.text[i] = text[i];
	return clue;
}

/* Each string is printable ASCII, truncated to fit, padded with zeros, and "" if it does not apply. The members up to
 * `status` identify the kind. The others describe its latest instance. */
struct failure {
	char host[128];
	char path[48];	/* of the route, not of the request */
	char cause[24]; /* as in the access log */
	char listener[48];
	char backend[64];
	char key[28];	     /* the configuration key that ended it, if the cause has several */
	uint16_t status;     /* 0: no response */
	bool is_named;	     /* a route has exactly this host, so the client has not invented it */
	bool is_test;	     /* a member's test request */
	bool is_root;	     /* a GET or HEAD of "/" without a query; nodes do not exchange it */
	bool is_maintenance; /* the server has sent 503 with Retry-After; not exchanged either */
	uint32_t
		blamed; /* 1 + the slot of the backend whose alert counts it; not exchanged either */
	char value[16]; /* of `key` */
	char detail[100];
	char server[ADDR_TEXT_MAX];
	struct failure_clue clue;
	struct addr client;
	uint32_t count;
};

static inline bool failure_is_preflight(const struct failure *f)
{
	return strcmp(f->key, FAILURE_KEY_CORS_METHODS) == 0 ||
	       strcmp(f->key, FAILURE_KEY_CORS_HEADERS) == 0;
}

static inline bool failure_is_same_kind(const struct failure *a, const struct failure *b)
{
	return a->status == b->status && memcmp(a, b, offsetof(struct failure, status)) == 0;
}

#endif
