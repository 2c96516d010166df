/*
 * A message queue from any thread to one event loop. The receiver takes the whole batch under the
 * lock and processes it unlocked. A sender wakes it only if the queue was empty. Only an eventfd
 * crosses threads, so libevent needs no locking.
 *
 *         struct command { struct mail mail; … };
 *         static void on_commands(struct mail *batch, void *arg)
 *         {
 *                 for (struct mail *m = batch, *next; m; m = next) {
 *                         next = m->next;
 *                         … container_of(m, struct command, mail) is ours now …
 *                 }
 *         }
 */
#ifndef MAILBOX_MAILBOX_H
#define MAILBOX_MAILBOX_H

struct event_base;
struct mailbox;

struct mail {
	struct mail *next;
};

/* Receives a non-empty list of messages in sending order, on the receiver's thread. */
typedef void mailbox_cb(struct mail *batch, void *arg);

/*
 * Creates a mailbox, on the base's thread or before that thread starts. If `base` is NULL, the
 * receiver polls mailbox_fd() and calls mailbox_read() itself. Returns NULL if out of memory or
 * descriptors.
 */
struct mailbox *mailbox_new(struct event_base *base, mailbox_cb *cb, void *arg);
int mailbox_fd(const struct mailbox *mb);
void mailbox_read(struct mailbox *mb);

/*
 * Frees the mailbox and passes any unread messages to `unread`. All senders must have stopped. Call
 * it before freeing the base, on the base's thread or while it is not running. NULL is allowed.
 */
void mailbox_free(struct mailbox *mb, mailbox_cb *unread, void *arg);

/* Queues a message and takes ownership of it. Any thread. */
void mailbox_send(struct mailbox *mb, struct mail *m);

/* Returns the rest of a batch to the front of the queue, for the next read. Receiver only. */
void mailbox_put_back(struct mailbox *mb, struct mail *rest);

/* Wakes the receiver's loop without a message. Any thread. */
void mailbox_wake(struct mailbox *mb);

#endif
