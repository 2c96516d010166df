/* Shows certificates and session ticket keys, without any secret, and renews or deletes automatic certificates. */
#include "control/admin/commands/certs.h"

#include "base/hostname.h"
#include "control/admin/commands/certs_acme.h"
#include "control/core/json.h"
#include "control/core/process.h"
#include "control/core/timer.h"
#include "control/security/certs/certificates.h"
#include "log/log.h"

#include <errno.h>
#include <event2/event.h>
#include <stdlib.h>
#include <string.h>

/* One line of the list. A placeholder is listed once for each order that it stands in for. */
struct row {
	const char *listener;
	const struct cert *cert;
	const char *const *names;
	size_t n_names;
	const struct acme_status *acme; /* NULL: not ordered by ACME */
};

static void write_row(struct command *cmd, const struct row *row)
{
	const struct cert *cert = row->cert;
	int64_t now_s = (int64_t)(log_wall_us() / 1000000), left_s = cert->not_after - now_s;
	char until[LOG_TIME_MAX];

	textbuf_fmt(
		cmd->out, "%s %s: %s", row->listener, cert->path, row->n_names ? "" : "no names");
	for (size_t i = 0; i < row->n_names; i++)
		textbuf_fmt(cmd->out, "%s%s", i > 0 ? " " : "", row->names[i]);
	textbuf_fmt(cmd->out, "; %s, issued by %s; ", cert->key_type, cert->issuer);
	textbuf_fmt(cmd->out, "%s %s", left_s < 0 ? "EXPIRED" : "until",
		log_time((uint64_t)cert->not_after * 1000000, until));
	if (left_s >= 0)
		textbuf_fmt(cmd->out, " (%lld days)", (long long)left_s / 86400);
	textbuf_str(cmd->out, cert_staples(cert, now_s) ? "; OCSP stapled\n" : "\n");
	if (row->acme) {
		textbuf_str(cmd->out, "  ");
		certs_acme_write(cmd->out, row->acme);
	}
}

static json_t *row_json(const struct acme *acme, const struct row *row)
{
	const struct cert *cert = row->cert;
	char from[LOG_TIME_MAX], until[LOG_TIME_MAX];
	int64_t now_s = (int64_t)(log_wall_us() / 1000000);
	json_t *names = json_array();

	for (size_t i = 0; names && i < row->n_names; i++)
		json_array_append_new(names, json_string(row->names[i]));
	return json_pack("{s:s,s:o,s:o,s:s,s:s,s:s,s:s,s:b,s:s?,s:o*}", "listener", row->listener,
		"file", json_escaped(cert->path), "names", names, "issuer", cert->issuer,
		"key_type", cert->key_type, "not_before",
		log_time((uint64_t)cert->not_before * 1000000, from), "not_after",
		log_time((uint64_t)cert->not_after * 1000000, until), "ocsp",
		cert_staples(cert, now_s), "trouble", cert_trouble(cert, now_s), "acme",
		row->acme ? certs_acme_json(acme, row->acme) : NULL);
}

/* `all` is the JSON array, or NULL for text. */
static void add_row(struct command *cmd, json_t *all, const struct row *row)
{
	if (all)
		json_array_append_new(all, row_json(cmd->deps->acme, row));
	else
		write_row(cmd, row);
}

/* Returns the certificate that clients get until the ordered one arrives, or NULL. */
static const struct cert *served_meanwhile(const struct certs *certs, const char *name)
{
	const struct cert *cert = certs_for(certs, span_str(name), CERT_ECDSA);

	return cert ? cert : certs_for(certs, span_str(name), CERT_RSA);
}

/* Tests whether the row of an order shows this certificate. */
static bool has_order_row(
	const struct acme *acme, size_t index, const struct certs *certs, const struct cert *cert)
{
	for (size_t i = 0; cert->origin != CERT_FILE && i < acme_count(acme); i++) {
		const char *name;
		const struct cert *issued = acme_certificate(acme, i, &name);

		if (acme_is_for_listener(acme, i, index) &&
			(cert->origin == CERT_PLACEHOLDER ||
				cert == (issued ? issued : served_meanwhile(certs, name))))
			return true;
	}
	return false;
}

static size_t count_rows(const struct subsystems *deps, size_t index)
{
	const struct certs *certs = certificates_of(deps->certificates, index);

	return certs ? certs_count(certs) + acme_count(deps->acme) : 0;
}

/* Describes row `i` of a listener, which may borrow `s`. The orders come last. Returns false if the row is not listed. */
static bool find_row(const struct subsystems *deps, size_t index, size_t i, struct acme_status *s,
	struct row *ret)
{
	const struct certs *certs = certificates_of(deps->certificates, index);
	const char *listener = deps->process->config->listeners[index].name;
	const struct cert *cert;

	if (i < certs_count(certs)) {
		cert = certs_at(certs, i);
		*ret = (struct row){
			listener, cert, (const char *const *)cert->names, cert->n_names, NULL};
		return !has_order_row(deps->acme, index, certs, cert);
	}
	i -= certs_count(certs);
	if (!acme_is_for_listener(deps->acme, i, index))
		return false;
	acme_status(deps->acme, i, s);
	cert = s->cert ? s->cert : served_meanwhile(certs, s->names[0]);
	*ret = (struct row){listener, cert, s->names, s->n_names, s};
	return cert != NULL;
}

static void add_listener(struct command *cmd, json_t *all, size_t index)
{
	struct acme_status s;
	struct row row;

	for (size_t i = 0; i < count_rows(cmd->deps, index); i++)
		if (find_row(cmd->deps, index, i, &s, &row))
			add_row(cmd, all, &row);
}

bool certs_write_entry(const struct subsystems *deps, struct report_cursor *at, struct textbuf *out)
{
	struct acme_status s;
	struct row row;

	if (at->listener >= deps->process->config->n_listeners)
		return false;
	if (at->row >= count_rows(deps, at->listener)) {
		at->listener++;
		at->row = 0;
	} else if (find_row(deps, at->listener, at->row++, &s, &row)) {
		report_put(out, REPORT_CERTIFICATE, "", row_json(deps->acme, &row));
	}
	return true;
}

static bool has_catch_all(const struct config_listener *l)
{
	for (size_t i = 0; i < l->n_routes; i++)
		if (l->routes[i].n_names == 0 && l->routes[i].nesting == 0 &&
			!config_route_refuses(&l->routes[i]))
			return true;
	return l->default_backend >= 0;
}

/* Behind a catch-all route, clients may depend on a certificate that no route names. */
static void write_unrenewed(struct command *cmd, size_t index, const struct certs *certs)
{
	const struct config_listener *l = &cmd->deps->process->config->listeners[index];
	const struct cert *cert;

	if (!has_catch_all(l))
		return;
	for (size_t i = 0; (cert = certs_unused_at(certs, i)); i++) {
		struct row row = {
			l->name, cert, (const char *const *)cert->names, cert->n_names, NULL};
		bool is_presented = false;

		for (size_t k = 0; k < cert->n_names; k++)
			is_presented |= !certs_cover(certs, span_str(cert->names[k])) &&
					served_meanwhile(certs, cert->names[k]) == cert;
		if (!is_presented)
			continue;
		write_row(cmd, &row);
		textbuf_str(cmd->out, "  not renewed; if clients still use its names, add them to "
				      "a route's `host`\n");
	}
}

static void run_certs(struct command *cmd)
{
	bool some = false;
	const struct acme *acme = cmd->deps->acme;
	json_t *all = cmd->json ? json_array() : NULL;

	for (size_t i = 0; (all || !cmd->json) && i < cmd->deps->process->config->n_listeners;
		i++) {
		const struct certs *certs = certificates_of(cmd->deps->certificates, i);

		some |= certs != NULL;
		add_listener(cmd, all, i);
		if (certs && !cmd->json)
			write_unrenewed(cmd, i, certs);
	}
	if (all || !cmd->json)
		some |= certs_add_members(cmd, all);
	if (cmd->json)
		return command_json(cmd, all);
	if (!some)
		command_reply(cmd, SEVERITY_INFO, "No listener terminates TLS here.");
	if (acme_sharing(acme))
		textbuf_fmt(cmd->out, "ACME: %s\n", acme_sharing(acme));
	if (acme_storage_error(acme))
		textbuf_fmt(cmd->out, "ACME: cannot save certificates in %s: %s\n",
			cmd->deps->process->config->state_dir, strerror(acme_storage_error(acme)));
}

/* `show ca` waits for the root and the certificates that are on their way, so that a script can use
 * both right after a start. It must respond within the 10 s that aegisctl waits. */
enum { ROOT_POLL_MS = 100, ROOT_POLLS_MAX = 80 };

struct root_wait {
	struct event *timer;
	unsigned polls;
};

static void write_root(struct command *cmd, const struct cert *root)
{
	char *pem = cert_pem(root, false);

	if (!pem)
		command_error(cmd, "Out of memory.");
	else if (cmd->json)
		command_json(cmd, json_pack("{s:s,s:s}", "subject", root->subject, "pem", pem));
	else
		textbuf_str(cmd->out, pem);
	free(pem);
}

static bool respond_ca(struct command *cmd)
{
	const struct acme *acme = cmd->deps->acme;
	struct root_wait *w = cmd->state;

	cmd->waiting = acme_awaits_internal_ca(acme) && w->polls++ < ROOT_POLLS_MAX &&
		       timer_add_ms(w->timer, ROOT_POLL_MS) >= 0;
	if (cmd->waiting)
		return true;
	if (acme_root(acme))
		write_root(cmd, acme_root(acme));
	else if (cmd->json)
		command_json(cmd, json_pack("{s:n,s:n}", "subject", "pem"));
	else if (acme_awaits_internal_ca(acme))
		command_error(cmd, "The internal CA has no root yet. \"show certs\" has the state "
				   "of its first certificate.");
	else if (!cmd->deps->process->config->acme.directory)
		command_error(cmd,
			"This node has no `acme` group, so it has not loaded a root of the "
			"internal CA. Ask a node that uses it. Any root from earlier is still in "
			"%s/" ACME_FILE ".",
			cmd->deps->process->config->state_dir);
	else
		command_error(cmd, "This node has no root of the internal CA. A node that "
				   "terminates TLS gets it "
				   "with the first internal certificate; see acme.directory.");
	return false;
}

static void on_root_poll(evutil_socket_t fd, short what, void *arg)
{
	(void)fd;
	(void)what;
	command_resume(arg);
}

static void free_root_wait(void *state)
{
	event_free_if(((struct root_wait *)state)->timer);
	free(state);
}

static void run_ca(struct command *cmd)
{
	struct root_wait *w = calloc(1, sizeof(*w));

	if (!w || !(w->timer = evtimer_new(cmd->deps->base, on_root_poll, cmd))) {
		free(w);
		return command_error(cmd, "Out of memory.");
	}
	cmd->state = w;
	cmd->state_free = free_root_wait;
	cmd->more = respond_ca;
}

static void renew_one(struct command *cmd, size_t i)
{
	bool is_requested = acme_renew(cmd->deps->acme, i);
	char when[LOG_TIME_MAX];
	struct acme_status s;

	acme_status(cmd->deps->acme, i, &s);
	if (!is_requested)
		command_reply(cmd, SEVERITY_INFO, "%s is already being ordered on %s.", s.names[0],
			s.node);
	else if (s.next_order > (int64_t)(log_wall_us() / 1000000))
		command_reply(cmd, SEVERITY_WARNING,
			"Renewal of %s requested. The certificate authority asked to wait until "
			"%s.",
			s.names[0], log_time((uint64_t)s.next_order * 1000000, when));
	else
		command_reply(cmd, SEVERITY_INFO,
			"Renewal of %s requested. \"show certs\" has the result.", s.names[0]);
}

static void run_renew(struct command *cmd)
{
	const char *given = cmd->args[1];
	size_t star = strncmp(given, "*.", 2) == 0 ? 2 : 0, found = 0;
	char name[HOSTNAME_SIZE + 2] = "*.";

	if (cmd->n_args != 2 || hostname_normalize(span_str(given + star), name + star) <= 0)
		return command_error(cmd, "Usage: renew <name>");
	for (size_t i = 0; i < acme_count(cmd->deps->acme); i++) {
		if (!acme_covers(cmd->deps->acme, i, name))
			continue;
		renew_one(cmd, i);
		found++;
	}
	if (found == 0)
		command_error(cmd, "No automatic certificate covers %s. \"show certs\" lists them.",
			name);
}

struct purging {
	struct acme_purge request;
	struct command *cmd;
	int files; /* or a negative errno */
};

static bool respond_purge(struct command *cmd)
{
	const char *dir = cmd->deps->process->config->state_dir;
	int files = ((const struct purging *)cmd->state)->files;

	if (files == -EBUSY)
		command_error(cmd,
			"This node uses automatic certificates. Remove the `acme` group and reload "
			"first.");
	else if (files < 0)
		command_error(cmd, "Cannot delete %s/" ACME_FILE ": %s.", dir, strerror(-files));
	else if (files == 0)
		command_reply(cmd, SEVERITY_INFO, "%s has no automatic certificates.", dir);
	else
		command_reply(cmd, SEVERITY_INFO,
			"Deleted the automatic certificates, their keys and the ACME account from "
			"%s. That includes the root of the internal CA, if this node had it.",
			dir);
	return false;
}

static void on_purged(void *arg, int result)
{
	struct purging *p = arg;

	p->files = result;
	command_resume(p->cmd);
}

static void free_purging(void *state)
{
	struct purging *p = state;

	acme_cancel_purge(p->cmd->deps->acme, &p->request);
	free(p);
}

static void run_purge(struct command *cmd)
{
	struct purging *p = malloc(sizeof(*p));

	if (!p)
		return command_error(cmd, "Out of memory.");
	*p = (struct purging){.request = {on_purged, p}, .cmd = cmd};
	cmd->state = p;
	cmd->state_free = free_purging;
	cmd->more = respond_purge;
	p->files = acme_purge(cmd->deps->acme, &p->request);
	cmd->waiting = p->files == 0;
}

static void write_tickets(struct command *cmd, const char *kind, const struct tickets *t)
{
	char until[LOG_TIME_MAX];

	if (!t)
		return;
	log_time((t->period + 1) * TICKETS_PERIOD_S * 1000000, until);
	if (cmd->json)
		return command_json_item(cmd, json_pack("{s:s,s:i,s:s}", "scope", kind, "keys",
						      (int)t->n_keys, "rotates", until));
	textbuf_fmt(cmd->out, "%s: %u keys, the current key encrypts until %s\n", kind, t->n_keys,
		until);
}

static void run_tickets(struct command *cmd)
{
	const struct snapshot_tls *tls = certificates_served(cmd->deps->certificates);

	write_tickets(cmd, "local", tls ? tls->local : NULL);
	write_tickets(cmd, "cluster", tls ? tls->cluster : NULL);
	if (cmd->json)
		command_json_end(cmd);
	else if (!tls || (!tls->local && !tls->cluster))
		command_reply(cmd, SEVERITY_INFO, "No listener issues session tickets.");
}

const struct command_def certs_commands[] = {
	{.name = "show certs",
		.run = run_certs,
		.flags = COMMAND_JSON,
		.help = "list certificates with names, issuer, expiry and key type"},
	{.name = "show ca",
		.run = run_ca,
		.flags = COMMAND_JSON,
		.help = "print the root certificate of the internal CA"},
	{.name = "renew",
		.usage = " <name>",
		.run = run_renew,
		.level = LEVEL_ADMIN,
		.flags = COMMAND_CHANGES,
		.help = "order the automatic certificate for a name again"},
	{.name = "purge certs",
		.run = run_purge,
		.level = LEVEL_ADMIN,
		.flags = COMMAND_CHANGES,
		.help = "delete the stored certificates and keys of a node without ACME",
		.expects = "Usage: purge certs"},
	{.name = "show tickets",
		.run = run_tickets,
		.flags = COMMAND_JSON,
		.help = "show the number of TLS session ticket keys and the next rotation"},
	{0},
};
