/* The TXT records of one order's DNS-01 challenges, at either provider. */
#ifndef ACME_DNS_RECORDS_H
#define ACME_DNS_RECORDS_H

#include "acme/http.h"
#include "acme/job.h"

struct records;

/* Fails if the token or the program is unusable, so that this shows before an order is placed. */
struct records *records_new(struct channel *ch, struct http *http, const struct job *job);
void records_free(struct records *r);

/* Starts an order of `account`. Call it once, before records_add(). */
void records_begin(struct records *r, const char *account);

/* Publishes the record that proves control of `domain`, at most JOB_NAMES_MAX times. */
bool records_add(struct records *r, const char *domain, const char *key_authorization);

/* Waits until the records have propagated. */
bool records_await(struct records *r);

/* Removes the hook's one record, to make room for the next if `has_more`. Returns false only if the
 * job must end. */
bool records_withdraw(struct records *r, bool has_more);

/* Removes the records. With Cloudflare, also removes those that a killed job left for the same
 * account and certificate. Errors are warnings. `issued` tells whether the order succeeded. */
void records_remove(struct records *r, bool issued);

#endif
