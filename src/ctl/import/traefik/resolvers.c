/* Translates certificate resolvers to the ACME settings. aegislb has one account, so the first
 * resolver that is in use stands for all. */
#include "ctl/import/traefik/document.h"
#include "ctl/import/traefik/internal.h"

static void read_dns(const struct traefik *t, struct section *s, struct conf *acme)
{
	const char *provider = traefik_string(&s->o, "acme.dnschallenge.provider");
	int64_t delay = traefik_ms(&s->o, "acme.dnschallenge.propagation.delaybeforechecks",
		traefik_ms(&s->o, "acme.dnschallenge.delaybeforecheck", 0));
	struct conf *dns = conf_group(acme, "dns");

	if (strcmp(provider, "cloudflare") == 0) {
		conf_string(dns, "provider", "cloudflare");
		conf_string(dns, "token_file", TOKEN_FILE);
		if (node_child(t->root, DOCUMENT_GLOBAL_KEY))
			traefik_differs(&s->o, "acme.dnschallenge.provider",
				"the Global API Key in CF_API_KEY is not supported; " CREATE_TOKEN);
		else
			traefik_note(&s->o, "acme.dnschallenge.provider",
				"put the value of CF_DNS_API_TOKEN in " TOKEN_FILE);
	} else if (strcmp(provider, "exec") == 0) {
		conf_string(dns, "provider", "exec");
		conf_string(dns, "program", "/etc/aegislb/dns-hook");
		traefik_differs(&s->o, "acme.dnschallenge.provider",
			"copy the program in EXEC_PATH to /etc/aegislb/dns-hook (see "
			"acme.dns.program)");
	} else {
		conf_string(dns, "provider", "exec");
		conf_string(dns, "program", "/usr/share/aegislb/acme-sh-hook");
		traefik_differs(&s->o, "acme.dnschallenge.provider",
			"only Cloudflare is built in, so acme-sh-hook is used; install acme.sh, "
			"and put its name and variables for this provider in "
			"/etc/aegislb/acme-sh.conf");
	}
	section_copy_list(s, "acme.dnschallenge.resolvers", dns, "nameservers");
	if (delay > 0)
		conf_duration(
			dns, "propagation_delay", (uint64_t)(delay < 3600000 ? delay : 3600000));
	if (traefik_flag(&s->o, "acme.dnschallenge.propagation.disablechecks",
		    traefik_flag(&s->o, "acme.dnschallenge.disablepropagationcheck", false)))
		conf_duration(dns, "propagation_timeout", 0);
	if (traefik_flag(&s->o, "acme.dnschallenge.propagation.disableanschecks", false))
		traefik_differs(&s->o, "acme.dnschallenge.propagation.disableanschecks",
			"the authoritative servers are checked; acme.dns.propagation_timeout = 0 "
			"skips all checks");
	if (traefik_flag(&s->o, "acme.dnschallenge.propagation.requireallrns", false))
		traefik_differs(&s->o, "acme.dnschallenge.propagation.requireallrns",
			"the resolvers are checked only if no authoritative server responds");
}

static void read_challenge(const struct traefik *t, struct section *s, struct conf *acme)
{
	bool dns = traefik_section(&s->o, "acme.dnschallenge");
	bool alpn = traefik_section(&s->o, "acme.tlschallenge");
	bool http = traefik_section(&s->o, "acme.httpchallenge");

	traefik_note(&s->o, "acme.httpchallenge", NULL); /* every HTTP listener responds */
	traefik_note(&s->o, "acme.tlschallenge", NULL);
	if (dns)
		read_dns(t, s, acme);
	else if (alpn)
		conf_string(acme, "challenge", "tls-alpn-01");
	else if (!http)
		traefik_reject(&s->o, "acme", "httpChallenge, tlsChallenge or dnsChallenge");
}

static void read_account(struct section *s, struct conf *acme)
{
	static const char *const key_types[] = {"ec256", "ec384", "rsa2048", "rsa3072", "rsa4096"};
	const char *server = traefik_string(&s->o, "acme.caserver"),
		   *type = traefik_string(&s->o, "acme.keytype");

	if (strstr(traefik_string(&s->o, "acme.email"), "${"))
		traefik_differs(&s->o, "acme.email",
			"left out, because Traefik expands no variables in its own file; set "
			"acme.email");
	else
		section_copy_string(s, "acme.email", acme, "email");
	conf_comment(conf_bool(acme, "agree_tos", true),
		"Traefik accepted the CA's terms of service without asking.");
	if (server[0] && strcmp(server, "https://acme-v02.api.letsencrypt.org/directory") != 0)
		conf_string(acme, "directory", server);
	if (traefik_list(&s->o, "acme.cacertificates").n > 0)
		conf_string(acme, "ca", traefik_list(&s->o, "acme.cacertificates").items[0]);
	traefik_differs(&s->o, "acme.cacertificates[1]",
		"only the first file is used; append the others to it");
	section_copy_string(s, "acme.profile", acme, "profile");
	for (size_t i = 0; i < COUNT(key_types); i++)
		if (strcasecmp(type, key_types[i]) == 0)
			conf_string(acme, "key_type", key_types[i]);
	if (traefik_section(&s->o, "acme.eab")) {
		section_copy_string(s, "acme.eab.kid", conf_group(acme, "eab"), "key_id");
		conf_string(conf_group(acme, "eab"), "hmac_key_file", "/etc/aegislb/eab.hmac");
		traefik_note(
			&s->o, "acme.eab.hmacencoded", "put this value in /etc/aegislb/eab.hmac");
	}
	traefik_note(&s->o, "acme.certificatesduration",
		NULL); /* renewal follows each certificate's lifetime */
	traefik_differs(&s->o, "acme.preferredchain", "the CA's default chain is used");
}

/* Tests whether a `certResolver` below `node` has this value. */
static bool is_named(const struct node *node, const char *name)
{
	for (const struct node *n = node->first; n; n = n->next)
		if (n->first ? is_named(n, name)
			     : n->key && strcasecmp(n->key, "certResolver") == 0 &&
					strcmp(n->text, name) == 0)
			return true;
	return false;
}

/* Returns the shell's word for the resolver's file, or NULL. Only one file can be imported. */
static const char *read_storage(struct traefik *t, struct section *s)
{
	const char *path = traefik_string(&s->o, "acme.storage");
	const char *file = commands_find_file(t, path[0] ? path : "acme.json");

	if (file && (!t->acme_file || text_eq(file, t->acme_file)))
		return file;
	traefik_note(&s->o, "acme.storage",
		t->acme_file ? "only the first resolver's file is imported, so these certificates "
			       "are ordered again"
			     : "to keep the account and certificates, set acme.import to this "
			       "file's path on the host");
	return t->acme_file;
}

static void read_resolver(struct traefik *t, struct node *node, bool is_needed)
{
	struct conf *acme = conf_new(t->arena);
	const char *file;
	struct section s;

	if (t->acme && !is_needed) {
		node->is_taken = true;
		import_report(t->im, IMPORT_UNNECESSARY, node->at,
			"certificatesResolvers.%s: no router uses it", node->key);
		return;
	}
	section_open(t->im, "certificatesResolvers", node, &s);
	read_account(&s, acme);
	read_challenge(t, &s, acme);
	file = read_storage(t, &s);
	if (t->acme && !conf_equal(t->acme, acme))
		traefik_fail(&s.o, "acme", "there is only one set of ACME settings");
	if (!section_close(&s,
		    t->acme ? "another resolver's settings apply" : "no certificates are ordered"))
		return;
	t->acme = acme;
	t->acme_file = file;
}

void resolvers_read(struct traefik *t)
{
	const struct node *all = node_find(t->root, "certificatesResolvers");
	const struct node *of_default =
		node_find(t->root, "tls.stores.default.defaultGeneratedCert.resolver");
	size_t i = 0;

	if (!all || all->type != NODE_MAP)
		return;
	for (struct node *n = all->first; n && i++ < 64; n = n->next)
		if (is_named(t->root, n->key) || (of_default && text_eq(of_default->text, n->key)))
			read_resolver(t, n, true);
	for (struct node *n = all->first; n; n = n->next)
		if (!n->is_taken)
			read_resolver(t, n, t->docker != NULL);
}

/* Returns the router's TLS settings, unless it has none or is not served as `kind`. */
static const struct traefik_tls *tls_of(
	const struct router *r, const struct entrypoint *e, enum kind kind)
{
	enum kind own;

	return router_uses(r, e, &own) && own == kind && r->is.tls.on ? &r->is.tls : NULL;
}

/* A TCP route has no `acme` key, so the listener lists its names. */
static void add_tcp_names(struct traefik *t, const struct router *r, struct conf *lists)
{
	struct conf *own = conf_new(t->arena);

	section_add_keys(own, traefik_acme_keys(t->arena, &r->is.tls));
	for (const struct conf *c = own->first->first; c; c = c->next)
		conf_copy(lists, NULL, c);
	for (size_t i = 0; r->is.tls.domains.n == 0 && i < r->is.rule.n; i++)
		if (r->is.rule.places[i].host[0])
			conf_string(conf_list(lists, NULL), NULL, r->is.rule.places[i].host);
}

/* A listener takes either lists or `true`. Only `true` covers the hosts of future containers. */
static void report_default_not_ordered(struct traefik *t, const struct entrypoint *e)
{
	bool has_unnamed_hosts = false;
	enum kind kind;

	for (const struct router *r = t->routers; r < t->routers + t->n_routers; r++)
		for (size_t i = 0; i < r->is.rule.n; i++)
			has_unnamed_hosts |= !r->is.rule.places[i].host[0] &&
					     router_uses(r, e, &kind) && kind == KIND_HTTPS;
	import_report(t->im, has_unnamed_hosts ? IMPORT_DIFFERS : IMPORT_NOTE, t->default_names_at,
		"defaultGeneratedCert: not ordered on entry point %s, whose certResolver gives "
		"each "
		"Host its own certificate; for other hosts, list the names in a route's acme",
		e->name);
}

void resolvers_write(
	struct traefik *t, const struct entrypoint *e, enum kind kind, struct conf *tls)
{
	bool orders_each_host = kind == KIND_HTTPS && e->tls.resolver[0] && e->tls.domains.n == 0;
	size_t n = 0, n_resolved = 0, n_listed = t->default_names != NULL;

	if (!t->acme)
		return;
	if (t->default_names && orders_each_host)
		report_default_not_ordered(t, e);
	else if (t->default_names)
		section_add_keys(tls, arena_printf(t->arena, "acme = ( %s );", t->default_names));
	for (const struct router *r = t->routers; r < t->routers + t->n_routers; r++) {
		const struct traefik_tls *own = tls_of(r, e, kind);

		n += own != NULL;
		n_resolved += own && own->resolver[0];
		n_listed += own && own->domains.n > 0;
		if (own && own->resolver[0] && kind == KIND_TLS)
			add_tcp_names(t, r, conf_list(tls, "acme"));
	}
	if (kind == KIND_HTTPS && e->tls.resolver[0])
		section_add_keys(tls, traefik_acme_keys(t->arena, &e->tls));
	else if (kind == KIND_HTTPS && n > 0 && n_resolved == n && n_listed == 0 && !t->docker &&
		 !e->tls.on)
		conf_bool(tls, "acme", true);
	else if (n_resolved > 0 || (t->docker && kind == KIND_HTTPS))
		conf_keep(conf_list(tls, "acme"));
	t->uses_acme |= conf_find(tls, "acme") != NULL;
}

void resolvers_write_route(
	struct traefik *t, const struct router *r, const struct conf *listener, struct conf *route)
{
	const struct conf *inherited = conf_find(conf_find(listener, "tls"), "acme");

	if (!inherited)
		return;
	section_add_keys(route, traefik_acme_keys(t->arena, &r->is.tls));
	if (conf_equal(conf_find(route, "acme"), inherited))
		conf_remove(route, "acme");
}
