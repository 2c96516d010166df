/* The settings of server health checks, and of the commands that a node tracks for its VIPs. */
#ifndef CONFIG_HEALTH_H
#define CONFIG_HEALTH_H

#include "base/span.h"

/* The steps that a check can perform. The table in config/schema/health.c lists those of each type. */
enum {
	HEALTH_STEP_CONNECT = 1 << 0,
	HEALTH_STEP_TLS = 1 << 1,     /* a TLS handshake */
	HEALTH_STEP_HTTP = 1 << 2,    /* an HTTP request and its response */
	HEALTH_STEP_DATA = 1 << 3,    /* accepts the keys `send` and `expect_reply` */
	HEALTH_STEP_COMMAND = 1 << 4, /* runs a program in place of the other steps */
	HEALTH_STEP_MYSQL = 1 << 5,   /* a MySQL login */
};

enum { CONFIG_HEALTH_HEADERS_MAX = 16 };

/* The PROXY header of a check. Apart from the first, the order is that of enum config_proxy. */
enum config_health_proxy {
	HEALTH_PROXY_BACKEND,
	HEALTH_PROXY_OFF,
	HEALTH_PROXY_V1,
	HEALTH_PROXY_V2
};

struct config_status_range {
	uint16_t from, to;
};

struct config_health_header {
	const char *name, *value;
};

/* The Host header of an HTTP check whose health.host is not a name. */
enum config_health_host { HEALTH_HOST_DEFAULT, HEALTH_HOST_SERVER, HEALTH_HOST_NONE };

struct config_health {
	const char *type;
	unsigned steps;	     /* HEALTH_STEP_* bits; 0: the servers are not checked */
	const char *command; /* for /bin/sh -c */
	const char *user;    /* the MySQL account, or NULL */
	const char *method;  /* NULL: GET */
	const char *path;
	const char *host;	    /* Host header and SNI; NULL: those of the server */
	const char *site_host;	    /* without `host`: the one Host that all routes send, or NULL */
	const struct span *ca_text; /* the contents of `ca` */
	const char *ca;		    /* PEM file to verify certificates against, or NULL */
	const struct config_health_header *headers;
	size_t n_headers;
	struct span send;     /* the request body, or the bytes that a TCP or TLS check sends */
	struct span contains; /* must occur in the response body, or in the TCP or TLS reply */
	const struct config_status_range *expect;
	size_t n_expect;
	uint64_t interval_ms, timeout_ms;
	unsigned fall, rise;
	uint16_t port; /* 0: the server's own */
	enum config_health_proxy proxy_protocol;
	enum config_health_host host_rule;
};

/* A command that must succeed for this node to hold VIPs. */
struct config_track {
	const char *name;
	const char *command; /* for /bin/sh -c */
	bool required;	     /* false: a failing node only yields to one that passes */
	uint64_t interval_ms, timeout_ms;
	unsigned fall, rise;
};

#endif
