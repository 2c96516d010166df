#include "tls/cert_offers.h"

#include "base/span.h"

#include <stdlib.h>
#include <string.h>

struct offers {
	struct cert_offer *all; /* NULL: only count */
	size_t n;
};

static int by_name(const void *a, const void *b)
{
	const struct cert_offer *x = a, *y = b;
	int order = strcmp(x->name, y->name);

	if (order != 0)
		return order;
	if (x->rank != y->rank)
		return x->rank < y->rank ? -1 : 1;
	if (x->cert->is_fallback != y->cert->is_fallback)
		return x->cert->is_fallback ? 1 : -1;
	return x->order < y->order ? -1 : x->order > y->order;
}

static void add_offer(struct offers *o, const char *name, struct cert *cert, enum cert_rank rank)
{
	if (o->all)
		o->all[o->n] = (struct cert_offer){name, cert, rank, o->n};
	o->n++;
}

static void add_names(struct offers *o, struct cert *cert, const char *suffix, enum cert_rank rank)
{
	for (size_t i = 0; i < cert->n_names; i++)
		if (text_ends(cert->names[i], suffix))
			add_offer(o, cert->names[i], cert, rank);
}

static void add_file(struct offers *o, const struct config_tls *conf, const struct pem_file *f)
{
	struct config_cert_names hosts = config_tls_hosts(conf, f->entry);

	for (size_t i = 0; i < hosts.n; i++) {
		if (hosts.names[i][0] == '*')
			add_names(o, f->cert, hosts.names[i] + 1, CERT_RANK_ASSIGNED);
		else if (cert_covers(f->cert, hosts.names[i]))
			add_offer(o, hosts.names[i], f->cert, CERT_RANK_ASSIGNED);
	}
	if (hosts.n == 0 || !config_acme_is_on(&conf->acme))
		add_names(o, f->cert, "", hosts.n == 0 ? CERT_RANK_NORMAL : CERT_RANK_SPARE);
}

static void add_all(struct offers *o, const struct config_tls *conf, const struct pem_files *files,
	struct cert *const *managed, size_t n_managed, size_t n_unused)
{
	for (size_t i = 0; i < files->n; i++)
		if (files->all[i].cert)
			add_file(o, conf, &files->all[i]);
	for (size_t i = 0; i < n_managed + n_unused; i++)
		add_names(o, managed[i], "", i < n_managed ? CERT_RANK_NORMAL : CERT_RANK_UNUSED);
}

struct cert_offer *cert_offers_list(const struct config_tls *conf, const struct pem_files *files,
	struct cert *const *managed, size_t n_managed, size_t n_unused, size_t *ret_n)
{
	struct offers o = {0};

	add_all(&o, conf, files, managed, n_managed, n_unused);
	o = (struct offers){.all = calloc(o.n + 1, sizeof(*o.all))};
	if (!o.all)
		return NULL;
	add_all(&o, conf, files, managed, n_managed, n_unused);
	qsort(o.all, o.n, sizeof(*o.all), by_name);
	*ret_n = o.n;
	return o.all;
}
