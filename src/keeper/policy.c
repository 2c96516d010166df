#include "keeper/policy.h"

#include "config/reader/text.h"
#include "config/shared.h"
#include "keeper/helper_input.h"
#include "sandbox/protocol.h"
#include "tls/cert_paths.h"

#include <stdlib.h>

/* --- one grant --- */

static bool add(struct grant *g, enum config_need kind, const char *name)
{
	char id[KEEPER_ID_SIZE];
	const char *key = kind >= NEED_TRACK ? keeper_command_id(name, id) : name;

	return json_object_set_new_nocheck(g->needs[kind], key, json_string_nocheck(name)) == 0;
}

static bool add_companions(struct grant *g, const char *certificate)
{
	struct cert_paths_companions files;

	cert_paths_companions(certificate, NULL, &files);
	for (size_t i = 0; i < files.n_keys; i++)
		if (!add(g, NEED_READ, files.keys[i]))
			return false;
	return add(g, NEED_READ, certificate) && add(g, NEED_READ, files.ocsp);
}

static bool add_needs(struct grant *g, struct span list)
{
	for (size_t kind = 0; kind < NEED_KINDS; kind++)
		if (!(g->needs[kind] = json_object()))
			return false;
	for (size_t at = 0; at < list.n;) {
		enum config_need kind = list.p[at];
		const char *name = (const char *)list.p + at + 1;

		if (!add(g, kind, name) || (kind == NEED_CERTIFICATES && !add_companions(g, name)))
			return false;
		at += strlen(name) + 2;
	}
	return true;
}

static bool write_reply(struct grant *g, const struct config *c)
{
	char id[KEEPER_ID_SIZE];
	const char *name;
	json_t *unused;

	textbuf_fmt(&g->reply, "%s%c%s%c",
		keeper_command_id(c->text ? config_text_string(c->text) : "", id), '\0',
		c->shared && c->shared->unapplied ? c->shared->unapplied : "", '\0');
	json_object_foreach(g->needs[NEED_VARIABLE], name, unused)
	{
		const char *value = getenv(name);

		if (value)
			textbuf_fmt(&g->reply, "%s=%s%c", name, value, '\0');
	}
	return !g->reply.failed;
}

static void grant_free(struct grant *g)
{
	for (size_t kind = 0; kind < NEED_KINDS; kind++)
		json_decref(g->needs[kind]);
	json_decref(g->acme);
	json_decref(g->records);
	config_text_free(g->local);
	textbuf_release(&g->reply);
	free(g);
}

/* --- all grants --- */

void policy_init(struct policy *p)
{
	*p = (struct policy){
		._lasting = {[NEED_SECRET] = json_object(), [NEED_PATTERN] = json_object()}};
	pthread_mutex_init(&p->_lock, NULL);
	list_init(&p->_grants);
}

static bool add_lasting(struct policy *p, const struct grant *g, enum config_need kind)
{
	bool ok;

	pthread_mutex_lock(&p->_lock);
	ok = json_object_update(p->_lasting[kind], g->needs[kind]) == 0;
	pthread_mutex_unlock(&p->_lock);
	return ok;
}

struct grant *policy_add(struct policy *p, const struct config *c)
{
	struct grant *g = calloc(1, sizeof(*g));

	if (!g)
		return NULL;
	g->local = c->text ? config_text_use(config_text_local(c->text)) : NULL;
	g->acme = helper_input_acme_settings(&c->acme);
	g->records = helper_input_records_settings(&c->dns_failover);
	if (!add_needs(g, c->needs) || !write_reply(g, c) || !add_lasting(p, g, NEED_SECRET) ||
		!add_lasting(p, g, NEED_PATTERN)) {
		grant_free(g);
		return NULL;
	}
	pthread_mutex_lock(&p->_lock);
	g->id = p->_last_id = p->_last_id % INT32_MAX + 1;
	list_add_tail(&p->_grants, &g->_node);
	pthread_mutex_unlock(&p->_lock);
	return g;
}

void policy_remove(struct policy *p, struct grant *g)
{
	pthread_mutex_lock(&p->_lock);
	list_del(&g->_node);
	pthread_mutex_unlock(&p->_lock);
	grant_free(g);
}

static const struct grant *grant_of(struct list *node)
{
	return container_of(node, struct grant, _node);
}

json_t *policy_find(struct policy *p, enum config_need kind, const char *id)
{
	json_t *found;

	pthread_mutex_lock(&p->_lock);
	found = json_copy(json_object_get(p->_lasting[kind], id));
	list_for_each (it, &p->_grants)
		if (!found)
			found = json_copy(json_object_get(grant_of(it)->needs[kind], id));
	pthread_mutex_unlock(&p->_lock);
	return found;
}

bool policy_has(struct policy *p, enum config_need kind, const char *name)
{
	json_auto_t *found = policy_find(p, kind, name);

	return found != NULL;
}

json_t *policy_list(struct policy *p, enum config_need kind)
{
	json_t *all = json_object();
	bool ok;

	pthread_mutex_lock(&p->_lock);
	ok = !p->_lasting[kind] || json_object_update(all, p->_lasting[kind]) == 0;
	list_for_each (it, &p->_grants)
		ok = ok && json_object_update(all, grant_of(it)->needs[kind]) == 0;
	pthread_mutex_unlock(&p->_lock);
	if (ok)
		return all;
	json_decref(all);
	return NULL;
}

json_t *policy_acme(struct policy *p, int lease, bool is_records_job)
{
	json_t *settings = NULL;

	pthread_mutex_lock(&p->_lock);
	list_for_each (it, &p->_grants)
		if (grant_of(it)->id == lease)
			settings = json_deep_copy(
				is_records_job ? grant_of(it)->records : grant_of(it)->acme);
	pthread_mutex_unlock(&p->_lock);
	return settings;
}

struct config_text *policy_text(struct policy *p, int lease)
{
	struct config_text *text = NULL;

	pthread_mutex_lock(&p->_lock);
	list_for_each (it, &p->_grants)
		if (grant_of(it)->id == lease && grant_of(it)->local)
			text = config_text_use(grant_of(it)->local);
	pthread_mutex_unlock(&p->_lock);
	return text;
}
