#include "tls/mtls_policy.h"

#include "hostmatch/hostmatch.h"

static struct config_mtls copy_settings(struct arena *arena, const struct config_mtls *conf)
{
	struct config_mtls copy = *conf;

	copy.ca = conf->ca ? arena_strdup(arena, conf->ca) : NULL;
	copy.crl = conf->crl ? arena_strdup(arena, conf->crl) : NULL;
	copy.hosts = arena_array(arena, conf->n_hosts, sizeof(*copy.hosts));
	for (size_t i = 0; i < conf->n_hosts; i++)
		copy.hosts[i] = arena_strdup(arena, conf->hosts[i]);
	return copy;
}

void mtls_policies_init(
	struct mtls_policies *p, struct arena *arena, const struct config_mtls *conf, size_t n)
{
	struct config_mtls *copies;
	int other;

	if (n == 0)
		return;
	p->conf = copies = arena_array(arena, n, sizeof(*copies));
	p->all = arena_array(arena, n, sizeof(*p->all));
	p->match = hostmatch_new(arena);
	for (size_t i = 0; i < n; i++) {
		struct config_mtls *c = &copies[i];

		*c = copy_settings(arena, &conf[i]);
		p->all[i] = (struct mtls_policy){.mode = c->mode, .ca = c->ca, .crl = c->crl};
		for (size_t k = 0; k < c->n_hosts; k++)
			hostmatch_add(p->match, span_str(c->hosts[k]), (int)i, &other);
	}
	p->n = n;
}

static uint64_t stamp_of(const struct mtls_policy *policy)
{
	return pem_files_stamp(pem_files_stamp(0, policy->ca), policy->crl);
}

/* Shares the trust store of an earlier policy that names the same files. */
static bool share(const struct mtls_policies *p, struct mtls_policy *policy)
{
	for (const struct mtls_policy *other = p->all; other < policy; other++) {
		if (other->trust && text_eq(other->ca, policy->ca) &&
			text_eq(other->crl, policy->crl)) {
			policy->trust = mtls_trust_use(other->trust);
			policy->stamp = other->stamp;
			policy->load_failed = other->load_failed;
			return true;
		}
	}
	return false;
}

static bool load(struct mtls_policy *policy, const struct mtls_policy *before,
	pem_files_report_cb *report, void *arg)
{
	char why[CERT_WHY_MAX];
	const char *path;

	policy->stamp = stamp_of(policy);
	if (!before || before->load_failed || before->stamp != policy->stamp) {
		policy->trust = mtls_trust_load(policy->ca, policy->crl, &path, why);
		if (policy->trust)
			return true;
		policy->load_failed = true;
		policy->trust = before ? mtls_trust_if_withdrawn(policy->ca) : NULL;
		if (policy->trust)
			report(arg, policy->ca,
				"it is missing or has no CA, so all client certificates are "
				"refused",
				false);
		else
			report(arg, path, why, before != NULL);
	}
	if (before && !policy->trust)
		policy->trust = mtls_trust_use(before->trust);
	return before != NULL;
}

bool mtls_policies_load(struct mtls_policies *p, const struct mtls_policies *previous,
	pem_files_report_cb *report, void *arg)
{
	for (size_t i = 0; i < p->n; i++)
		if (p->all[i].mode != CLIENT_AUTH_OFF && !share(p, &p->all[i]) &&
			!load(&p->all[i], previous ? &previous->all[i] : NULL, report, arg))
			return false;
	return true;
}

void mtls_policies_release(struct mtls_policies *p)
{
	for (size_t i = 0; i < p->n; i++)
		mtls_trust_drop(p->all[i].trust);
}

/* A load can fail for lack of descriptors, and must then succeed without a change to the files. */
static bool has_recovered(const struct mtls_policy *policy)
{
	char why[CERT_WHY_MAX];
	const char *path;
	struct mtls_trust *trust =
		policy->load_failed ? mtls_trust_load(policy->ca, policy->crl, &path, why) : NULL;
	bool loaded = trust != NULL;

	mtls_trust_drop(trust);
	return loaded;
}

bool mtls_policies_are_stale(const struct mtls_policies *p)
{
	for (size_t i = 0; i < p->n; i++)
		if (p->all[i].trust &&
			(p->all[i].stamp != stamp_of(&p->all[i]) || has_recovered(&p->all[i])))
			return true;
	return false;
}

const struct mtls_policy *mtls_policy_for(const struct mtls_policies *p, struct span name)
{
	int found = p->n > 1 ? hostmatch_find(p->match, name) : HOSTMATCH_NONE;
	size_t i = found == HOSTMATCH_NONE ? 0 : (size_t)found;

	return p->n > 0 && p->all[i].mode != CLIENT_AUTH_OFF ? &p->all[i] : NULL;
}
