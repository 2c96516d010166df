#include "config-build.h"

#include "control/monitoring/alerts/post.h"

#include "control/core/child.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

enum {
	RUN_MS = 15000, /* the program's own timeout is shorter */
	RESPONSE_MAX = 16384,
};

struct post {
	struct child child;
	const char *program;
	post_done *done;
	void *arg;
};

static void on_ended(void *arg, int status, const char *how)
{
	struct post *p = arg;
	const char *text = (const char *)evbuffer_pullup(p->child.output, -1);
	json_t *response = json_loadb(text, evbuffer_get_length(p->child.output), 0, NULL);

	(void)status;
	(void)how;
	p->done(p->arg, response);
	json_decref(response);
}

static void on_start_error(void *arg, int error)
{
	struct post *p = arg;
	json_t *response = json_pack("{s:o*}", "error",
		json_sprintf("cannot run %.160s: %s", p->program, strerror(error)));

	p->done(p->arg, response);
	json_decref(response);
}

struct post *post_start(struct event_base *base, const char *program, const json_t *request,
	post_done *done, void *arg)
{
	struct post *p = malloc(sizeof(*p));
	const struct child_options options = {.output_max = RESPONSE_MAX,
		.on_exit = on_ended,
		.on_start_error = on_start_error,
		.arg = p};
	int error;

	if (!p)
		return NULL;
	*p = (struct post){.program = program, .done = done, .arg = arg};
	error = child_init(&p->child, base, &options);
	if (!error)
		error = child_start(&p->child, (struct keeper_request){.kind = KEEPER_RUN_ALERT},
			request, RUN_MS);
	if (!error)
		return p;
	post_free(p);
	errno = error;
	return NULL;
}

void post_free(struct post *p)
{
	if (!p)
		return;
	child_stop(&p->child);
	child_release(&p->child);
	free(p);
}
