/* The words of the two warnings that a node's status also has a flag for. The node that runs an apply looks for
 * them in the text of the others, so they are the same in every release. */
#ifndef ROLLOUT_WARNING_TEXT_H
#define ROLLOUT_WARNING_TEXT_H

#define WARNING_OF_MIRROR "`mirror` does not take effect"
#define WARNING_OF_CERTIFICATE "no certificate of this listener covers"

#endif
