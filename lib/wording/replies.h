/* The words in the status socket's replies that aegisctl reads. The two programs can be of different
 * releases, so these words never change. */
#ifndef WORDING_REPLIES_H
#define WORDING_REPLIES_H

/* Starts each line of the reply to `reload` that is a warning about the configuration. */
#define REPLY_WARNING "warning: "

/* Start an error. */
#define REPLY_UNKNOWN_COMMAND "Unknown command"
#define REPLY_NEEDS_CLUSTER "A shared configuration needs a cluster"

/* Part of the reason for refusing a hot upgrade where only a restart helps. contrib/debian/postinst looks for it. */
#define REPLY_NEEDS_RESTART                                                                        \
	"and cannot be upgraded in place. Restart it with `systemctl restart aegislb`; its data "  \
	"is kept."

/* Complete errors, in HAProxy's words. */
#define REPLY_NO_SUCH_SERVER "No such server."
#define REPLY_NO_SUCH_BACKEND "No such backend."
#define REPLY_NO_SUCH_PROXY "No such proxy."
#define REPLY_CANNOT_FIND_BACKEND "Can't find backend."
#define REPLY_REQUIRE_SERVER "Require 'backend/server'."

/* Start the last line of `show sess` if sessions are left out, and that of `diagnose --check`. */
#define REPLY_INCOMPLETE "# incomplete"
#define REPLY_FAULTS "faults: "

#endif
