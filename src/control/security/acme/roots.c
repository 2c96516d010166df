/* Keeps the roots of the internal CA (doc/internals/certificates.md). aegislb-acme signs with them.
 *
 * No root is ever discarded for another one, because clients may trust it. Nodes that meet with
 * different roots keep them all, and issue certificates that are valid under each. */
#include "control/core/event_log.h"
#include "control/core/problems/problems.h"
#include "control/security/acme/internal.h"

#include <stdio.h>
#include <stdlib.h>

enum { DAY_MS = 24 * 60 * 60 * 1000, REPLACEMENT_LISTED_MS = 7 * DAY_MS };

/* --- the set of roots --- */

const struct root *root_find(const struct acme *a, struct acme_hash hash)
{
	for (size_t i = 0; i < a->roots.n; i++)
		if (acme_hash_eq(a->roots.all[i].blob.hash, hash))
			return &a->roots.all[i];
	return NULL;
}

static void clear_root(struct root *r)
{
	blob_clear(&r->blob);
	cert_drop(r->cert);
}

static bool is_older(const struct root *x, const struct root *y)
{
	if (x->created_ms != y->created_ms)
		return x->created_ms < y->created_ms;
	return memcmp(&x->blob.hash, &y->blob.hash, sizeof(x->blob.hash)) < 0;
}

static bool parse_root(struct span blob, struct root *ret)
{
	json_t *json = json_loadb((const char *)blob.p, blob.n, 0, NULL);
	char why[CERT_WHY_MAX];

	*ret = (struct root){.cert = cert_parse("root", json_text_of(json, "key"), why),
		.created_ms = format_number(json, "updated_ms"),
		.is_replacement = json_is_true(json_object_get(json, "replacement"))};
	json_decref(json);
	if (ret->cert && blob_set(&ret->blob, blob))
		return true;
	clear_root(ret);
	return false;
}

bool root_load(struct acme *a, struct span blob)
{
	struct roots *set = &a->roots;
	struct root r;
	size_t at;

	if (root_find(a, acme_hash_of(blob)))
		return true;
	if (!parse_root(blob, &r))
		return false;
	if (set->n == ACME_ROOTS_MAX) {
		bool fits = is_older(&r, &set->all[set->n - 1]);
		struct root *youngest = fits ? &set->all[--set->n] : &r;

		log_error("acme",
			"the internal CA has more than %d roots, so clients that trust only "
			"\"%s\" reject its certificates",
			ACME_ROOTS_MAX, youngest->cert->subject);
		clear_root(youngest);
		if (!fits)
			return false;
	}
	for (at = set->n++; at > 0 && is_older(&r, &set->all[at - 1]); at--)
		set->all[at] = set->all[at - 1];
	set->all[at] = r;
	acme_changed(a, CHANGED_ENTRY);
	return true;
}

/* The blob has the members of an account, so a release without the internal CA keeps it in its file. */
bool root_create(struct acme *a, const char *pem)
{
	char hash[ACME_HASH_TEXT], name[ACME_HASH_TEXT + 16];
	bool is_replacement = a->roots.may_be_lost;
	struct blob b = {0};
	const struct root *r;

	snprintf(name, sizeof(name), CONFIG_ACME_INTERNAL ":%s",
		acme_hash_text(acme_hash_of(span_str(pem)), hash));
	if (blob_set_json(&b, json_pack("{s:s,s:b,s:I,s:b,s:s}", "account", name, "internal", true,
				      "updated_ms", (json_int_t)acme_now_ms(), "replacement",
				      is_replacement, "key", pem)))
		root_load(a, span_of(b.text, b.size));
	r = root_find(a, b.hash);
	blob_clear(&b);
	if (!r)
		return false;
	log_notice("acme",
		"created the root \"%s\"; `aegisctl show ca` prints it for clients to trust",
		r->cert->subject);
	event_log_add(a->deps.event_log, "root \"%s\" created", r->cert->subject);
	return true;
}

bool root_receive(struct acme *a, struct span blob, const char *node)
{
	struct acme_hash hash = acme_hash_of(blob);
	bool had_one = a->roots.n > 0;
	const char *name;

	if (root_find(a, hash))
		return true;
	if (!root_load(a, blob))
		return false;
	if (had_one)
		a->roots.merged = mono_now();
	name = root_find(a, hash)->cert->subject;
	log_notice("acme", "root \"%s\" received from node %s%s", name, node,
		had_one ? ", in addition to the one that this node had" : "");
	event_log_add(a->deps.event_log, "root \"%s\" received from %s", name, node);
	return true;
}

static bool is_issuer(const struct root *r, const X509 *x)
{
	return X509_NAME_cmp(X509_get_issuer_name(x), X509_get_subject_name(r->cert->leaf)) == 0;
}

bool roots_vouch_for(const struct acme *a, const struct cert *cert)
{
	for (size_t i = 0; i < a->roots.n; i++) {
		bool is_found = is_issuer(&a->roots.all[i], cert->leaf);

		for (int k = 0; k < sk_X509_num(cert->chain); k++)
			is_found |= is_issuer(&a->roots.all[i], sk_X509_value(cert->chain, k));
		if (!is_found)
			return false;
	}
	return acme_is_in_date(cert);
}

void roots_free(struct acme *a)
{
	for (size_t i = 0; i < a->roots.n; i++)
		clear_root(&a->roots.all[i]);
	a->roots = (struct roots){0};
}

/* --- reports --- */

const struct cert *acme_root(const struct acme *a)
{
	return a->roots.n > 0 ? a->roots.all[0].cert : NULL;
}

/* Returns whether the configuration needs the internal CA, or with `first_time` one more certificate from it. */
static bool is_needed(const struct acme *a, bool first_time)
{
	for (size_t i = 0; i < a->n_wanted; i++)
		if (a->wanted[i]->is_internal && !(first_time && a->wanted[i]->cert))
			return true;
	return false;
}

bool acme_awaits_internal_ca(const struct acme *a)
{
	return is_needed(a, true);
}

PROBLEM_KIND(ca_lost, PROBLEM_WARNING,
	"The root of the [internal CA](certificates.md#the-internal-ca) is missing from "
	"`acme.jsonl`, or was replaced for that reason within 7 days.",
	"Restore the file, or make clients trust the new root.");
PROBLEM_KIND(ca_merged, PROBLEM_NOTICE,
	"Nodes with different roots of the internal CA met within 24 hours. Clients may trust "
	"either.",
	"None.");
PROBLEM_KIND(ca_not_shared, PROBLEM_WARNING,
	"Nodes cannot share the root of the internal CA, so clients must trust one root per node.",
	"Give the nodes the same `cluster.tls_keys`.");

PROBLEM_KIND(ca_clocks_differ, PROBLEM_WARNING,
	"A peer's internal certificate is not valid yet by this node's clock, so one of the two "
	"issues invalid ones.",
	"Correct the clock.");

void roots_report(const struct acme *a, struct problems *list)
{
	const struct root *first = &a->roots.all[0];
	const char *dir = a->deps.process->config->state_dir;

	if (!is_needed(a, false))
		return;
	if (a->roots.n == 0 && a->roots.may_be_lost)
		problems_add(list, &problem_ca_lost, NULL,
			"the root of the internal CA is missing, so the next certificate will have "
			"a "
			"new one: stop the daemon, and restore %s/" ACME_FILE " from a backup",
			dir);
	else if (first->is_replacement &&
		 llabs(acme_now_ms() - first->created_ms) < REPLACEMENT_LISTED_MS)
		problems_add(list, &problem_ca_lost, NULL,
			"the internal CA has a new root, because " ACME_FILE
			" was damaged: make clients "
			"trust the one in `aegisctl show ca`, or restore the file from a backup");
	if (a->roots.merged.us && !acme_is_older(a->roots.merged, DAY_MS))
		problems_add(list, &problem_ca_merged, NULL,
			"nodes had created %zu roots for the internal CA; `aegisctl show ca` now "
			"prints "
			"\"%s\" on all of them, and clients may keep trusting any",
			a->roots.n, first->cert->subject);
	if (peers_with_other_clock(a))
		problems_add(list, &problem_ca_clocks_differ, NULL,
			"a certificate of %s is not valid yet by this node's clock, so clients "
			"reject those of "
			"one node: compare `date` on both",
			peers_with_other_clock(a));
	if (peers_not_sharing(a))
		problems_add(list, &problem_ca_not_shared, NULL,
			"%s cannot get the root of this node's internal CA, so clients need one "
			"root for "
			"each node: set the same cluster.tls_keys on both",
			peers_not_sharing(a));
}
