#include "control/security/secrets/sticky_secrets.h"

#include "base/textfile.h"
#include "control/backends/servers/servers.h"
#include "control/cluster/cluster.h"
#include "control/core/store/store.h"
#include "control/core/timer.h"
#include "log/log.h"
#include "sticky/sticky.h"

#include <errno.h>
#include <limits.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static const char file_name[] = "sticky.key";

enum { LOOK_S = 2 }; /* polling interval for cluster key changes */

_Static_assert((unsigned)CLUSTER_SECRET_BYTES == STICKY_SECRET_BYTES, "one is made of the other");

struct sticky_secrets {
	struct sticky_secrets_deps deps;
	struct event *timer;
	uint8_t secrets[STICKY_SECRETS_MAX][STICKY_SECRET_BYTES];
	size_t n;
};

static bool publish(struct sticky_secrets *s)
{
	struct sticky *next = sticky_new(s->secrets, s->n);

	if (next)
		servers_set_sticky(s->deps.servers, next);
	return next != NULL;
}

/* Returns true if the secrets changed. */
static bool derive(struct sticky_secrets *s)
{
	uint8_t now[STICKY_SECRETS_MAX][STICKY_SECRET_BYTES] = {0};
	size_t n = cluster_derive(s->deps.cluster, "sticky..", now, STICKY_SECRETS_MAX);
	bool changed = n > 0 && (n != s->n || memcmp(now, s->secrets, sizeof(now)) != 0);

	if (changed) {
		memcpy(s->secrets, now, sizeof(now));
		s->n = n;
	}
	sodium_memzero(now, sizeof(now));
	return changed;
}

/* A failed publish is retried, because the next tick still sees a change. */
static void on_timer(evutil_socket_t fd, short what, void *arg)
{
	struct sticky_secrets *s = arg;

	(void)fd;
	(void)what;
	if (derive(s) && !publish(s))
		s->n = 0;
}

/* Makes the secret outlast a restart. The file is its version, "1", and the secret in hexadecimal.
 * An inherited secret is in use already, so it replaces the file's. */
static void keep_secret(uint8_t secret[STICKY_SECRET_BYTES], const char *dir, bool is_inherited)
{
	char path[PATH_MAX], text[2 * STICKY_SECRET_BYTES + 3] = "1 ";
	uint8_t saved[STICKY_SECRET_BYTES];
	struct textfile file;
	size_t n = 0;
	int error;

	snprintf(path, sizeof(path), "%s/%s", dir, file_name);
	if (!is_inherited && textfile_read(path, 2 * sizeof(text), 0, &file) == 0) {
		if (strncmp(file.text, text, 2) != 0 ||
			sodium_hex2bin(saved, sizeof(saved), file.text + 2, file.size - 2, "\n", &n,
				NULL) != 0)
			n = 0;
		textfile_release(&file);
	}
	if (n == sizeof(saved)) {
		memcpy(secret, saved, n);
		return;
	}
	sodium_bin2hex(text + 2, sizeof(text) - 2, secret, STICKY_SECRET_BYTES);
	error = store_write_now(dir, file_name, text);
	if (error && error != ENOENT) /* a missing state_dir is reported already */
		log_warning("state", "%s: %s: a restart will invalidate sticky cookies", path,
			strerror(error));
}

static bool begin(struct sticky_secrets *s, const uint8_t *inherited)
{
	if (!derive(s)) {
		if (inherited)
			memcpy(s->secrets[0], inherited, sizeof(s->secrets[0]));
		else
			randombytes_buf(s->secrets[0], sizeof(s->secrets[0]));
		keep_secret(s->secrets[0], s->deps.process->config->state_dir, inherited);
		s->n = 1;
	}
	if (!publish(s))
		return false;
	if (!s->deps.process->config->cluster.name)
		return true;
	s->timer = event_new(s->deps.base, -1, EV_PERSIST, on_timer, s);
	return s->timer && timer_add_ms(s->timer, LOOK_S * 1000) == 0;
}

struct sticky_secrets *sticky_secrets_new(
	const struct sticky_secrets_deps *deps, const uint8_t *inherited)
{
	struct sticky_secrets *s = calloc(1, sizeof(*s));

	if (!s)
		return NULL;
	s->deps = *deps;
	if (begin(s, inherited))
		return s;
	sticky_secrets_free(s);
	return NULL;
}

const uint8_t *sticky_secrets_own(const struct sticky_secrets *s)
{
	return s->timer ? NULL : s->secrets[0];
}

void sticky_secrets_free(struct sticky_secrets *s)
{
	if (!s)
		return;
	event_free_if(s->timer);
	sodium_memzero(s->secrets, sizeof(s->secrets));
	free(s);
}
