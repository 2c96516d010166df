#include "config-build.h"

#include "control/lifecycle/handoff_channel.h"

#include "base/build.h"
#include "config/restart.h"
#include "control/lifecycle/handoff_state.h"
#include "net/fdpass.h"
#include "wording/replies.h"

#include <errno.h>
#include <fcntl.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

bool handoff_channel_open(struct handoff_channel *t)
{
	const char *text = getenv(HANDOFF_ENV);
	char *end;
	long fd;

	*t = (struct handoff_channel){.fd = -1};
	inherit_init(&t->inherited);
	if (!text)
		return false;
	fd = strtol(text, &end, 10);
	text = getenv(HANDOFF_ALERTS_ENV);
	snprintf(t->unusable_alerts, sizeof(t->unusable_alerts), "%s", text ? text : "");
	unsetenv(HANDOFF_ENV);
	unsetenv(HANDOFF_ALERTS_ENV);
	if (*end || fd <= STDERR_FILENO || fcntl((int)fd, F_SETFD, FD_CLOEXEC) < 0)
		return false;
	t->fd = (int)fd;
	return true;
}

void handoff_channel_release(struct handoff_channel *t)
{
	inherit_release(&t->inherited);
	/* There are secrets in it. */
	if (t->state)
		explicit_bzero(t->state, strlen(t->state));
	free(t->state);
	free(t->membership);
	free(t->announcements);
	t->state = t->membership = t->announcements = NULL;
	if (t->fd >= 0)
		close(t->fd);
	t->fd = -1;
}

/* --- messages --- */

/* Takes `o`. */
static int send_message(struct handoff_channel *t, json_t *o)
{
	char *text = o ? json_dumps(o, JSON_COMPACT) : NULL;
	int err = text ? fdpass_send(t->fd, text, strlen(text), NULL, 0) : -ENOMEM;

	free(text);
	json_decref(o);
	return err;
}

void handoff_channel_fail(struct handoff_channel *t, const char *why)
{
	if (t->fd >= 0)
		send_message(t, json_pack("{s:s,s:s}", "type", "failed", "why", why));
}

static bool refuse(char *why, size_t why_size, const char *what, int err)
{
	snprintf(why, why_size, "upgrade: %s: %s", what, strerror(-err));
	return false;
}

/* Returns the memfd's contents, NUL-terminated. */
static char *read_all(int fd, size_t *ret_n)
{
	struct stat st;
	char *text = fstat(fd, &st) == 0 ? malloc((size_t)st.st_size + 1) : NULL;

	if (text && pread(fd, text, (size_t)st.st_size, 0) == st.st_size) {
		text[st.st_size] = '\0';
		*ret_n = (size_t)st.st_size;
		return text;
	}
	free(text);
	return NULL;
}

static bool take_sockets(struct handoff_channel *t, const json_t *o, struct fdpass_message *m)
{
	const char *name = json_string_value(json_object_get(o, "name"));

	if (!name)
		return false;
	if (!inherit_add(&t->inherited, name, m->fds, m->n_fds)) {
		m->n_fds = 0;
		return false;
	}
	m->n_fds = 0;
	return true;
}

enum step { MORE, DONE, WRONG };

static enum step take_state(struct handoff_channel *t, const struct fdpass_message *m)
{
	size_t n;

	free(t->state);
	t->state = read_all(m->fds[0], &n);
	return t->state ? MORE : WRONG;
}

/* The old process has released its cluster state. Without that state, peers see a restart. */
static enum step go(struct handoff_channel *t, const struct fdpass_message *m)
{
	if (m->n_fds == 1 && !t->membership)
		t->membership = read_all(m->fds[0], &t->membership_n);
	return DONE;
}

static enum step take(struct handoff_channel *t, const json_t *o, struct fdpass_message *m,
	char *why, size_t why_size)
{
	const char *type = json_string_value(json_object_get(o, "type"));
	const char *reason = json_string_value(json_object_get(o, "why"));
	const char *version = json_string_value(json_object_get(o, "version"));

	snprintf(why, why_size, "upgrade: malformed message from the running process");
	if (!type)
		return WRONG;
	if (strcmp(type, "failed") == 0) {
		snprintf(why, why_size, "upgrade: the running process refused: %s",
			reason ? reason : "no reason given");
		return WRONG;
	}
	if (strcmp(type, "hello") == 0 && version)
		snprintf(t->version, sizeof(t->version), "%s", version);
	if (strcmp(type, "socket") == 0)
		return take_sockets(t, o, m) ? MORE : WRONG;
	if (strcmp(type, "state") == 0 && m->n_fds == 1)
		return take_state(t, m);
	if (strcmp(type, "services1") == 0 && m->n_fds == 1 && !t->announcements)
		t->announcements = read_all(m->fds[0], &t->announcements_n);
	if (strcmp(type, "go") == 0)
		return go(t, m);
	return strcmp(type, "end") == 0 ? DONE : MORE;
}

/* Until "end" or "go". */
static bool listen_to(struct handoff_channel *t, char *why, size_t why_size)
{
	struct fdpass_message *m = malloc(sizeof(*m));
	enum step step = m ? MORE : WRONG;

	snprintf(why, why_size, "out of memory");
	while (step == MORE) {
		int err = fdpass_receive(t->fd, m, HANDOFF_WAIT_MS);
		json_t *o;

		if (err < 0) {
			refuse(why, why_size, "the running process does not respond", err);
			break;
		}
		o = json_loadb(m->bytes, m->n_bytes, 0, NULL);
		step = take(t, o, m, why, why_size);
		json_decref(o);
		fdpass_close(m);
	}
	free(m);
	return step == DONE;
}

/* --- the exchange --- */

static bool keeps_alerts(const struct handoff_channel *t, const struct config_alerts *alerts,
	char *why, size_t why_size)
{
	for (size_t i = 0; i < alerts->n_targets; i++) {
		const struct config_alert_target *target = &alerts->targets[i];
		char word[CONFIG_NAME_MAX + 3];

		snprintf(word, sizeof(word), " %s ", target->name);
		if (target->unusable && !strstr(t->unusable_alerts, word)) {
			snprintf(why, why_size, "alert target %s needs %s", target->name,
				target->unusable);
			return false;
		}
	}
	return true;
}

bool handoff_channel_receive(
	struct handoff_channel *t, const struct config *config, char *why, size_t why_size)
{
	json_t *hello;
	int err;

	if (!keeps_alerts(t, &config->alerts, why, why_size))
		return false;
	hello = json_pack("{s:s,s:i,s:s,s:i}", "type", "hello", "protocol", HANDOFF_PROTOCOL,
		"version", build_version, "cluster_format", HANDOFF_CLUSTER_FORMAT);
	if (json_object_update_new(hello, config_restart_settings(config)) < 0) {
		json_decref(hello);
		return refuse(why, why_size, "cannot encode the configuration", -ENOMEM);
	}
	err = send_message(t, hello);
	if (err < 0)
		return refuse(why, why_size, "the running process has exited", err);
	if (!listen_to(t, why, why_size))
		return false;
	if (t->version[0] && !build_is_too_old(t->version))
		return true;
	snprintf(why, why_size,
		"The running aegislb is older than " BUILD_OLDEST_PARTNER " " REPLY_NEEDS_RESTART);
	return false;
}

bool handoff_channel_ready(struct handoff_channel *t, char *why, size_t why_size)
{
	json_t *taken = json_array();
	int err;

	list_for_each (it, &t->inherited.all) {
		struct inherit_entry *e = container_of(it, struct inherit_entry, in_all);

		if (e->taken)
			json_array_append_new(taken, json_string(e->name));
	}
	err = send_message(t, json_pack("{s:s,s:o}", "type", "ready", "taken", taken));
	if (err < 0)
		return refuse(why, why_size, "the running process has exited", err);
	return listen_to(t, why, why_size);
}
