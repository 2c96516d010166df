/* The `dns_failover` group: the DNS names whose records follow the members that can serve. */
#ifndef CONFIG_DNS_FAILOVER_H
#define CONFIG_DNS_FAILOVER_H

#include <stddef.h>

enum { CONFIG_DNS_FAILOVER_NAMES_MAX = 50 };

struct config_dns_failover {
	const char **names; /* normalized and unique; one may start with "*." */
	size_t n_names;	    /* 0: the group is absent */
	/* For Cloudflare. Both default to those of acme.dns, and api_url may be NULL. */
	const char *token_file, *api_url;
};

#endif
