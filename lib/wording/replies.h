/* The words in the status socket's replies that aegisctl reads. The two programs can be of different
 * releases, so these words never change. */
#ifndef WORDING_REPLIES_H
#define WORDING_REPLIES_H

/* Starts each line of the reply to `reload` that is a warning about the configuration. */
#define REPLY_WARNING "warning: "

#endif
