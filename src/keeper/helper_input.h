/* Builds the input of aegislb-acme and aegislb-alert. Both open the files that their input names, and the
 * first also runs a program and sends the DNS token to a URL. Those members come from the configuration.
 * Each function returns a new reference, or NULL. */
#ifndef KEEPER_HELPER_INPUT_H
#define KEEPER_HELPER_INPUT_H

#include "keeper/policy.h"

/* Returns the members of an ACME job that the serving process cannot choose. */
json_t *helper_input_acme_settings(const struct config_acme *conf);

/* The same for read_records and change_records. Returns NULL if the group is absent. */
json_t *helper_input_records_settings(const struct config_dns_failover *conf);

/* Build a job, or an HTTP request, from the untrusted `wanted`. NULL means that it is denied. */
json_t *helper_input_acme(struct policy *p, int lease, const json_t *wanted);
json_t *helper_input_alert(struct policy *p, const json_t *wanted);

/* Copies the members with these names, which end with NULL, into a new object. */
json_t *helper_input_pick(const json_t *from, const char *const *names);

#endif
