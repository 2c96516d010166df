#include "ctl/guesses.h"

#include "base/span.h"

enum { WORDS_MAX = 10 };

/* The first match counts. */
static const struct {
	const char *words[WORDS_MAX], *advice;
} guesses[] = {
	{{"undrain", "unmaint", "unpause", "resume", "enable", "activate", "up", "online"},
		"`aegisctl ready` returns a server or a site to service"},
	{{"unready", "pause", "suspend", "disable", "deactivate", "down", "offline", "maintenance"},
		"`aegisctl drain` takes a server out of service, and `aegisctl maint` a server "
		"or a site"},
	{{"log", "logs", "tail", "follow", "show log", "show logs"},
		"`aegisctl show trace HOST` follows a host's requests, and the key log.access "
		"turns on the access log; the daemon's own log is in `journalctl -u aegislb`"},
	{{"restart"}, "`aegisctl reload` applies the configuration file without downtime, and "
		      "`systemctl restart aegislb` restarts the daemon"},
	{{"start"}, "`systemctl start aegislb` starts the daemon, and `aegisctl ready` returns a "
		    "server or a site to service"},
	{{"stop"}, "`systemctl stop aegislb` stops the daemon, and `aegisctl maint` takes a server "
		   "or a site out of service"},
	{{"validate", "verify", "check", "test", "configtest", "lint"},
		"`aegislb -c -f /etc/aegislb.conf` checks the configuration file, and `aegisctl "
		"diagnose HOST` tests a site"},
	{{"config", "dump", "show config"},
		"`aegislb -f /etc/aegislb.conf --print-config` prints the configuration"},
	{{"cert", "certificates", "ssl", "tls", "show certificates", "show ssl", "list certs",
		 "list certificates"},
		"`aegisctl show certs` lists the certificates"},
	{{"members", "nodes", "peers", "show members", "show nodes", "show peers", "list members",
		 "list nodes"},
		"`aegisctl show cluster` lists the nodes"},
	{{"list users", "show users"}, "`aegisctl users list` lists the users"},
	{{"list bans"}, "`aegisctl show bans` lists the bans"},
	{{"list", "ls", "ps", "sites", "hosts", "servers", "show sites", "show hosts"},
		"`aegisctl status` lists the listeners and servers, and `aegisctl show routes` the "
		"sites"},
	{{"passwd", "password", "htpasswd", "adduser", "useradd"},
		"`aegisctl users add NAME` sets a password, and the key \"auth\" makes a "
		"site ask for it"},
	{{"deluser", "userdel"}, "`aegisctl users remove NAME` removes a user"},
	{{"block", "deny"}, "`aegisctl ban ADDRESS` refuses a client"},
	{{"unblock", "allow"}, "`aegisctl unban ADDRESS` removes a ban"},
	{{"undo", "revert", "unapply"},
		"`aegisctl rollback` returns to an earlier revision of a shared configuration"},
	{{"join"}, "`aegisctl cluster join TOKEN` adds this machine to a cluster"},
	{{"unleave"}, "`aegisctl rejoin` lets a node that has left return"},
	{{"failover", "switchover"}, "`aegisctl move vip ADDRESS to NODE` moves a virtual IP"},
	{{"downgrade", "degrade"}, "the manual describes how to return to an earlier release"},
};

static bool starts_with_words(const char *line, const char *words)
{
	return text_starts(line, words) && strchr(" ;", line[strlen(words)]);
}

/* Tests whether `line` is `command` behind a prefix that reverses it. "u" is a mistyped "un". */
static bool is_opposite(const char *line, const char *command)
{
	static const char *const prefixes[] = {"un", "u", "de", "dis", "no"};

	for (size_t i = 0; command[0] && i < sizeof(prefixes) / sizeof(prefixes[0]); i++)
		if (text_starts(line, prefixes[i]) &&
			strncmp(line + strlen(prefixes[i]), command, strcspn(command, " ")) == 0)
			return true;
	return false;
}

const char *guesses_advice(const char *line, const char *similar)
{
	for (size_t i = 0; i < sizeof(guesses) / sizeof(guesses[0]); i++) {
		for (size_t k = 0; k < WORDS_MAX && guesses[i].words[k]; k++) {
			const char *words = guesses[i].words[k];

			/* "enable sever" is a typing error, and no guess. */
			if (starts_with_words(line, words) && !starts_with_words(similar, words))
				return guesses[i].advice;
		}
	}
	return is_opposite(line, similar) ? "see `aegisctl help`" : NULL;
}
