/* Reads the files that a running member follows, on a thread. */
#include "control/cluster/epoch_internal.h"
#include "control/cluster/internal.h"

#include <stdio.h>

static void run(void *arg)
{
	struct cluster *cl = arg;
	struct cluster_files *f = &cl->files;
	bool is_damaged;

	cluster_keys_read(cl->keys);
	if (!f->reads_marks)
		return;
	f->read.epoch = cluster_epoch_read(f->state_dir, &is_damaged);
	f->read.joined_ns = cluster_identity_joined_ns(f->keys);
}

static void start(struct cluster *cl);

static void finish(struct cluster *cl)
{
	struct cluster_files *f = &cl->files;

	while (!list_is_empty(&f->waiting)) {
		struct cluster_files_waiter *w =
			container_of(f->waiting.next, struct cluster_files_waiter, _node);

		list_del(&w->_node);
		w->cb(w->arg);
	}
}

/* A read that was running at the time of a request may have missed a change, so it is repeated. */
static void on_read(void *arg)
{
	struct cluster *cl = arg;
	struct cluster_files *f = &cl->files;

	cluster_keys_load(cl->keys);
	f->marks = f->read;
	if (!cl->hooks_blocked) /* the next process of an upgrade may be sending already */
		cluster_apply_keys(cl);
	if (f->is_requested)
		start(cl);
	if (!f->job.is_running)
		finish(cl);
}

static void start(struct cluster *cl)
{
	struct cluster_files *f = &cl->files;

	f->is_requested = false;
	f->reads_marks = !list_is_empty(&f->waiting);
	thread_job_start(&f->job); /* after a failure, the last results stay */
}

bool cluster_files_open(struct cluster *cl)
{
	struct cluster_files *f = &cl->files;

	snprintf(f->keys, sizeof(f->keys), "%s", cl->conf->keys);
	snprintf(f->state_dir, sizeof(f->state_dir), "%s", cl->setup.config->state_dir);
	list_init(&f->waiting);
	return thread_job_init(&f->job, cl->setup.base, run, on_read, cl);
}

void cluster_files_poll(struct cluster *cl)
{
	if (!cl->files.job.is_running)
		start(cl);
}

bool cluster_read_files(struct cluster *cl, struct cluster_files_waiter *waiter)
{
	if (!cl->keys)
		return false;
	if (waiter)
		list_add_tail(&cl->files.waiting, &waiter->_node);
	cl->files.is_requested = true;
	cluster_files_poll(cl);
	if (waiter && !cl->files.job.is_running)
		list_del(&waiter->_node);
	return cl->files.job.is_running;
}

void cluster_cancel_read(struct cluster_files_waiter *waiter)
{
	if (waiter->_node.next)
		list_del(&waiter->_node);
}
