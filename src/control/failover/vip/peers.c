/* Passes the configured peers to lib/elect. A newly listed peer is not a voter until it has
 * joined. lib/elect detects new peers on reload. At startup they are found by comparing with
 * state_dir/peers, which lists the addresses configured when this node last had quorum, one per
 * line. Without that file, all peers count. */
#include "control/core/process.h"
#include "control/core/store/store.h"
#include "control/failover/vip/internal.h"
#include "gossip/gossip.h"

#include <stdio.h>
#include <stdlib.h>

static const char file_name[] = "peers";

enum { TEXT_MAX = GOSSIP_PEERS_MAX * (ADDR_TEXT_MAX + 1) };

/* Allocates for the maximum number of peers, so that a reload cannot fail. */
bool vip_peers_open(struct vip *v)
{
	v->peers = calloc(GOSSIP_PEERS_MAX, sizeof(*v->peers));
	v->peer_texts = calloc(GOSSIP_PEERS_MAX, sizeof(*v->peer_texts));
	return v->peers && v->peer_texts;
}

void vip_peers_fill(struct vip *v, const struct config_cluster *conf)
{
	for (size_t i = 0; i < conf->n_peers; i++)
		v->peers[i] = (struct elect_peer){
			.addr = vip_elect_addr(&conf->peers[i]),
			.text = addr_format(&conf->peers[i], v->peer_texts[i]),
		};
	v->n_peers = conf->n_peers;
	v->peers_kept = false;
}

bool vip_peers_load(struct vip *v)
{
	char path[4096], line[ADDR_TEXT_MAX + 1];
	FILE *f;

	snprintf(path, sizeof(path), "%s/%s", v->deps.process->config->state_dir, file_name);
	f = fopen(path, "re");
	if (!f)
		return false;
	for (size_t i = 0; i < v->n_peers; i++)
		v->peers[i].late = true;
	while (fgets(line, sizeof(line), f)) {
		line[strcspn(line, "\n")] = '\0';
		for (size_t i = 0; i < v->n_peers; i++)
			if (strcmp(v->peers[i].text, line) == 0)
				v->peers[i].late = false;
	}
	fclose(f);
	return true;
}

void vip_peers_save(struct vip *v)
{
	struct store *store = v->deps.store;
	struct elect_quorum q;
	size_t n = 0;
	char *text;

	if (!store || (v->peers_kept && store_error(store, file_name) == 0))
		return;
	elect_quorum(v->elect, &q);
	text = q.met && q.in_sync ? malloc(TEXT_MAX + 1) : NULL;
	if (!text)
		return;
	text[0] = '\0';
	for (size_t i = 0; i < v->n_peers; i++)
		n += (size_t)snprintf(text + n, TEXT_MAX + 1 - n, "%s\n", v->peers[i].text);
	store_write(store, file_name, text);
	v->peers_kept = true;
}
