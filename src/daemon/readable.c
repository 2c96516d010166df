#include "daemon/readable.h"

#include "config/middleware/settings.h"
#include "tls/cert_paths.h"
#include "tls/certs.h"
#include "tls/client.h"
#include "tls/mtls_policy.h"

#include <errno.h>
#include <unistd.h>

/* Accepts NULL. Returns false after reporting the file. */
static bool check(const char *path, bool may_be_missing, const struct readable_visitor *report)
{
	if (!path || access(path, R_OK) == 0 ||
		(errno != EACCES && (may_be_missing || errno != ENOENT)))
		return true;
	report->visit(report->arg, path, errno);
	return false;
}

static void note_progress(const char *path, const struct readable_visitor *report)
{
	if (path && report->progress)
		*report->progress = path;
}

static void check_file(const char *path, const struct readable_visitor *report)
{
	note_progress(path, report);
	check(path, false, report);
}

/* Reports at most one file, because the others usually have the same permissions. */
static bool check_certificate(const struct cert *cert, const struct readable_visitor *report)
{
	struct cert_paths_companions files;

	note_progress(cert->path, report);
	cert_paths_companions(cert->path, cert->key_path, &files);
	return check(cert->path, true, report) && check(cert->key_path, true, report) &&
	       check(files.ocsp, true, report);
}

static void check_listener(const struct config_listener *l, const struct readable_visitor *report)
{
	const struct certs *certs = l->tls ? l->tls->certs : NULL;

	for (size_t i = 0; certs && i < certs_count(certs); i++)
		if (!check_certificate(certs_at(certs, i), report))
			break;
	for (size_t i = 0; certs && i < certs_policies(certs)->n; i++) {
		check_file(certs_policies(certs)->all[i].ca, report);
		check_file(certs_policies(certs)->all[i].crl, report);
	}
}

static void check_middleware(
	const struct config_middleware *m, const struct readable_visitor *report)
{
	check_file(m->auth.file, report);
	for (size_t i = 0; i < m->n_error_pages; i++)
		if (!m->error_pages[i].unreadable) /* a problem reports it */
			check_file(m->error_pages[i].file, report);
}

static void check_alert_target(
	const struct config_alert_target *t, const struct readable_visitor *report)
{
	if (t->unusable) /* the alerts report it */
		return;
	check_file(t->url_file, report);
	check_file(t->token_file, report);
	check_file(t->ca, report);
}

void readable_check(const struct config *c, const struct readable_visitor *report)
{
	const char *const acme_files[] = {c->cluster.tls_keys.path, c->acme.ca,
		c->acme.dns.token_file, c->acme.eab.hmac_key_file,
		c->cluster.n_public_addresses == 0 ||
				text_eq(c->dns_failover.token_file, c->acme.dns.token_file)
			? NULL
			: c->dns_failover.token_file};

	check_file(c->file, report);
	check_file(c->cluster.keys, report);
	for (size_t i = 0; i < sizeof(acme_files) / sizeof(acme_files[0]); i++)
		check_file(acme_files[i], report);
	for (size_t i = 0; i < c->anycast.n_neighbors; i++)
		check_file(c->anycast.neighbors[i].password_file, report);
	check_file(c->redis.password_file, report);
	if (c->status.actions.auth)
		check_file(c->status.actions.auth->file, report);
	for (const struct tls_client *t = c->tls_clients; t; t = t->next) {
		check_file(t->ca, report);
		check_file(t->certificate, report);
		check_file(t->key, report);
	}
	for (size_t i = 0; i < c->n_listeners; i++)
		check_listener(&c->listeners[i], report);
	for (const struct config_middleware *m = c->middleware; m; m = m->next)
		check_middleware(m, report);
	for (size_t i = 0; i < c->alerts.n_targets; i++)
		check_alert_target(&c->alerts.targets[i], report);
}
