/* Nodes report the losses of a revision only as text, so these strings are the same in every release. */
#ifndef ROLLOUT_LOSS_TEXT_H
#define ROLLOUT_LOSS_TEXT_H

/* Starts the summary of the losses in a node's status. */
#define SHARED_LOSS_MARK "with this revision, "

/* End the sentences that are not about a guard. */
#define LOSS_OF_HOST "is removed"
#define LOSS_OF_DEFAULT_ROUTE "loses its default route"

#endif
