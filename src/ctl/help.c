#include "ctl/help.h"

#include "base/nearest.h"
#include "ctl/guesses.h"

#include <getopt.h>
#include <stdio.h>
#include <string.h>
#include <sysexits.h>

/* A command's name is the leading lower-case words of its usage. A test compares the names with
 * the status socket's `help`. */
static const struct entry {
	enum { GROUP, MAIN, MORE } kind; /* --help omits MORE */
	const char *usage, *summary;	 /* a list shows only the first line of the summary */
	const char *example;		 /* the arguments that follow the name, or NULL */
} entries[] = {
	{GROUP, "Status", "", ""},
	{MAIN, "status [all]", "show problems, listeners, servers (default)", "all"},
	{MAIN, "watch [SECONDS]", "refresh the status continuously", "5"},
	{MAIN, "events [NUMBER]", "list recent state changes", "50"},
	{MORE, "show problems", "list current problems by severity", "--json"},
	{MORE, "show alerts", "list firing alerts and each target's queue", "--json"},
	{MORE, "alert test [TARGET]", "send a test message to the alert targets", "ops"},
	{MORE, "show responses", "show recent status codes and latency", "--json"},
	{MORE, "show traffic", "show bytes per service, day and month", "--json"},
	{MORE, "show usage", "compare resource usage with the limits", "--json"},

	{GROUP, "Troubleshooting", "", ""},
	{MAIN, "diagnose NAME[/PATH]", "find out why a host fails, and suggest fixes", "a.example"},
	{MAIN, "diagnose --check [NAME]", "list problems; exit 2 on a fault", "--check"},
	{MAIN, "show failures [HOST]", "list recent failed requests and their causes", "--json"},
	{MAIN, "show top [HOST]",
		"list busy clients, and slow or failing paths\n  It covers the whole cluster and "
		"the last five minutes.",
		"a.example"},
	{MAIN, "explain NAME[/PATH]", "show how a request is routed", "'a.example/ method=POST'"},
	{MORE, "show routes", "list the routes, and who may enter each host", "--json"},
	{MORE, "show trace FILTER [for TIME]", "follow a client, host or backend", "web for 5m"},
	{MORE, "show errors [LISTENER]", "list recently refused handshakes and requests", "https"},
	{MORE, "show sess [ID]", "list open connections", "--json"},
	{MORE, "shutdown session ID", "close a connection that `show sess` lists", "0x2a"},
	{MORE, "show discovery", "list container routes and skipped labels", "--json"},
	{MORE, "show dns", "list host names, addresses and lookup errors", "--json"},

	{GROUP, "Servers (B/S is BACKEND/SERVER)", "", ""},
	{MAIN, "drain B/S [local]", "send no new connections to a server", "web/web-01"},
	{MAIN, "maint B/S [local]", "drain a server and stop its health checks", "web/web-01"},
	{MAIN, "ready B/S [local]", "return a server to service", "web/web-01"},
	{MORE, "show services", "show which nodes serve each host", "--json"},
	{MORE, "show health", "show each node's health check results", "--json"},
	{MORE, "get weight B/S", "show the current and configured weights", "web/web-01"},
	{MORE, "set weight B/S N[%]", "change a server's weight", "web/web-01 50%"},
	{MORE, "set maxconn server B/S N", "change a server's connection limit", "web/web-01 100"},
	{MORE, "set server B/S KEY VALUE", "set state, weight, addr or health", "web/a health up"},
	{MORE, "add server B/S ADDRESS:PORT", "add a server, in maintenance", "web/b 10.0.0.2:80"},
	{MORE, "del server B/S", "remove a server that is in maintenance", "web/web-01"},
	{MORE, "enable server B/S", "the same as `ready`", "web/web-01"},
	{MORE, "disable server B/S", "the same as `maint`", "web/web-01"},
	{MORE, "shutdown sessions server B/S", "close the connections to a server", "web/web-01"},

	{GROUP, "Sites", "", ""},
	{MAIN, "maint HOST", "show a maintenance page on every node", "a.example"},
	{MAIN, "ready HOST", "return a site to service", "a.example"},
	{MORE, "set host HOST state STATE", "the same as `maint` or `ready`", "a.test state maint"},

	{GROUP, "Configuration and certificates", "", ""},
	{MAIN, "apply [NAME] FILE", "activate a shared file on all its nodes", NULL},
	{MAIN, "edit [NAME]", "edit a shared configuration and apply it", NULL},
	{MAIN, "rollback [NAME] [REVISION]", "apply an earlier revision", NULL},
	{MORE, "export [NAME [REVISION]]", "print a revision as it was written", NULL},
	{MAIN, "show shared [NAME]", "list the revisions and the one on each node", "--json"},
	{MORE, "shared head|get|put|start|wait", "the socket commands that `apply` sends", NULL},
	{MORE, "shared changed [none|PATH]", "the socket command that `reload` sends", NULL},
	{MAIN, "reload", "load the configuration file again", ""},
	{MAIN, "upgrade", "switch to the new program without downtime", ""},
	{MAIN, "import FORMAT FILE…", "convert haproxy, traefik or keepalived files", NULL},
	{MAIN, "show certs", "list certificates with their names and expiry", "--json"},
	{MORE, "renew NAME", "order an automatic certificate again", "a.example"},
	{MORE, "certs export HOST DIRECTORY", "write a certificate for another program", NULL},
	{MORE, "get chain HOST [rsa|ecdsa]", "print the chain that a host is served with",
		"a.example"},
	{MORE, "show ca", "print the root certificate of the internal CA", "--json"},
	{MORE, "purge certs", "delete the keys of a node without ACME", ""},
	{MORE, "show tickets", "show the rotation of TLS session ticket keys", "--json"},

	{GROUP, "Users", "", ""},
	{MAIN, "users add NAME [FILE]", "add a user, or change a password", NULL},
	{MAIN, "users remove NAME [FILE]", "remove a user", NULL},
	{MORE, "users list [FILE]", "list the users", NULL},
	{MORE, "show user-files", "list the user files loaded from this disk", "--json"},

	{GROUP, "Bans", "", ""},
	{MAIN, "ban NETWORK [for TIME] [REASON]", "ban on every node", "192.0.2.0/24 for 2h spam"},
	{MAIN, "unban NETWORK", "remove a ban", "192.0.2.0/24"},
	{MAIN, "show bans [ADDRESS]", "list bans, or those that cover an address", "192.0.2.7"},
	{MORE, "bans export", "print all bans as a plain list", ">bans.txt"},
	{MORE, "bans import FILE [for TIME]", "ban a list; - is standard input", "bans.txt"},
	{MORE, "add bans NET,SECONDS,[REASON]…", "add several bans", "192.0.2.7,60, 192.0.2.9,0,"},

	{GROUP, "Cluster", "", ""},
	{MAIN, "cluster init [--vip ADDRESS]", "create a cluster and print its join tokens", NULL},
	{MAIN, "cluster join TOKEN", "write a cluster's settings and keys here", NULL},
	{MORE, "cluster token [--admin]", "print the join tokens again", NULL},
	{MORE, "cluster admin-key [new|list]", "make or list the keys that sign for `apply`", NULL},
	{MORE, "cluster admin-key add KEY", "accept revisions that this key signs", NULL},
	{MORE, "cluster admin-key remove KEY", "stop accepting them", NULL},
	{MAIN, "show cluster", "list members, VIPs, quorum and warnings", "--json"},
	{MAIN, "move vip ADDRESS to NODE", "move a VIP to another node", "10.0.0.100 to lb-02"},
	{MORE, "leave", "hand over the VIPs and leave the cluster", ""},
	{MORE, "rejoin", "undo leave, from the next start on", ""},
	{MORE, "forget NODE", "remove a member that is dead or has left", "lb-03"},
	{MORE, "drain NODE", "take a node's addresses out of DNS", "lb-02"},
	{MORE, "ready NODE", "let them return", "lb-02"},
	{MORE, "set node NODE state STATE", "the same as `drain` or `ready`", "lb-02 state drain"},
	{MORE, "show anycast", "show whether anycast addresses are announced", "--json"},
	{MORE, "set anycast drain|ready", "withdraw or announce anycast addresses", "drain"},

	{GROUP, "Counters and scripting", "", ""},
	{MORE, "show info [typed]", "show the process's counters", "--json"},
	{MORE, "show stat [IID TYPE SID]", "show HAProxy's statistics table", "web 4 -1"},
	{MORE, "show servers state [BACKEND]", "show server state in HAProxy's format", "web"},
	{MORE, "show backend", "list the backends", "--json"},
	{MORE, "show events [NUMBER]", "list recent state changes", "50 --json"},
	{MORE, "show history", "show the last hour's load as JSON", ""},
	{MORE, "show activity", "show event loop counters and end causes", "--json"},
	{MORE, "show version", "show the daemon's version", "--json"},
	{MORE, "clear counters [all]", "reset peak values, or all counters", "all"},
	{MORE, "show cli level", "show this connection's privilege level", "--json"},

	{GROUP, "Only useful on a direct connection to the socket", "", ""},
	{MORE, "prompt", "keep the connection open between commands", NULL},
	{MORE, "quit", "close the connection", NULL},
	{MORE, "operator", "lower the privilege level to operator", NULL},
	{MORE, "user", "lower the privilege level to user", NULL},
	{MORE, "set timeout cli TIME", "change the idle timeout", NULL},
	{MORE, "set severity-output FORM", "prefix messages: none, number or string", NULL},
	{0},
};

/* Returns the length of the name in `usage`. */
static int name_length(const char *usage)
{
	size_t n = strspn(usage, "abcdefghijklmnopqrstuvwxyz- ");

	/* "drain|ready" and "--check" are arguments. */
	if (usage[n] == '|')
		while (usage[n - 1] != ' ')
			n--;
	if (strstr(usage, " --"))
		n = strcspn(usage, "-");
	return (int)n - (n > 0 && usage[n - 1] == ' ');
}

/* Counts the leading words that a command's name and `line` share. The whole name counts as one
 * more, so that "ban" beats a longer name with the same start. */
static int score(const struct entry *e, const char *line)
{
	int words = 0, end = name_length(e->usage);

	for (int i = 0; e->kind != GROUP && i <= end; i++) {
		if (i < end && e->usage[i] != ' ' ? e->usage[i] != line[i] : !strchr(" ;", line[i]))
			break;
		words += i == end ? 2 : e->usage[i] == ' ';
		if (!line[i])
			break;
	}
	return words;
}

void help_list(bool all)
{
	const char *group = NULL;

	puts("usage: aegisctl [-s SOCKET] [--json] [COMMAND…] | --version");
	for (const struct entry *e = entries; e->usage; e++) {
		if (e->kind == GROUP) {
			group = e->usage;
		} else if (all || e->kind == MAIN) {
			if (group)
				printf("\n%s:\n", group);
			group = NULL;
			/* "…" takes three bytes and one column. */
			printf("  %-*s  %.*s\n", strstr(e->usage, "…") ? 33 : 31, e->usage,
				(int)strcspn(e->summary, "\n"), e->summary);
		}
	}
	puts("\n`aegisctl help` lists all commands; `aegisctl help COMMAND` gives an example.\n"
	     "`aegisctl help WORD` also explains a configuration key such as sites, a problem\n"
	     "or a cause of failure. `help keys`, `help problems` and `help causes` list them.\n"
	     "--json prints the result of any command that only reads as JSON.\n"
	     "SOCKET defaults to $AEGISLB_SOCKET, then to the socket of a daemon that you\n"
	     "started without root, then to /run/aegislb/aegislb.sock.\n"
	     "Exit status: 0 success, 64 usage error, 1 command refused or daemon unreachable.");
}

static int best_score(const char *line)
{
	int best = 0;

	for (const struct entry *e = entries; e->usage; e++)
		best = score(e, line) > best ? score(e, line) : best;
	return best;
}

bool help_is_command(const char *line)
{
	return best_score(line) > 0;
}

bool help_command(const char *line)
{
	int best = best_score(line), shown = 0;

	for (const struct entry *e = entries; best > 0 && e->usage; e++) {
		if (score(e, line) != best)
			continue;
		printf("%susage: aegisctl %s\n  %s\n", shown++ ? "\n" : "", e->usage, e->summary);
		if (e->example)
			printf("example: aegisctl %.*s%s%s\n", name_length(e->usage), e->usage,
				e->example[0] ? " " : "", e->example);
	}
	return shown > 0;
}

bool help_show_command(const char *word)
{
	char line[NEAREST_WORD_MAX + 1];

	snprintf(line, sizeof(line), "show %s", word);
	return best_score(line) > best_score("show") && help_command(line);
}

int help_misuse(const char *usage, const char *error, const char *found)
{
	fprintf(stderr, "aegisctl: %s%s%s%s\n%s", found[0] ? "found \"" : "", found,
		found[0] ? "\"; " : "", error, usage);
	return EX_USAGE;
}

int help_bad_option(const char *usage, char *const *words)
{
	return help_misuse(usage, "this option is unknown or lacks its value",
		strncmp(words[optind - 1], "--", 2) == 0 ? words[optind - 1]
							 : (char[]){'-', (char)optopt, 0});
}

void help_forms(const char *word)
{
	int shown = 0;

	for (const struct entry *e = entries; e->usage; e++)
		if (score(e, word) > 0)
			fprintf(stderr, "%s\"%s\"", shown++ ? " or " : "", e->usage);
}

/* Returns the edit distance between `name` and as many words of `line`, or -1 if it is too large. */
static int distance_to(const char *name, const char *line)
{
	char typed[NEAREST_WORD_MAX + 1];
	size_t n = strcspn(line, " ;");
	struct nearest near;

	for (const char *p = name; (p = strchr(p, ' ')) && line[n] == ' '; p++)
		n += 1 + strcspn(line + n + 1, " ;");
	snprintf(typed, sizeof(typed), "%.*s", (int)n, line);
	near = nearest_to(typed);
	nearest_try(&near, name);
	return near.best ? (int)near.distance : -1;
}

void help_unknown(const char *line)
{
	char name[NEAREST_WORD_MAX + 1], best[sizeof(name)] = "";
	int least = NEAREST_WORD_MAX;

	for (const struct entry *e = entries; e->usage; e++) {
		int d;

		snprintf(name, sizeof(name), "%.*s", name_length(e->usage), e->usage);
		d = distance_to(name, line);
		if (d < 0 && strncmp(name, "show ", 5) == 0) /* "certs" for "show certs" */
			d = distance_to(name + 5, line);
		if (d >= 0 && d < least && e->kind != GROUP) {
			least = d;
			memcpy(best, name, sizeof(best));
		}
	}
	fprintf(stderr, "aegisctl: unknown command \"%s\"; ", line);
	if (best[0] && strncmp(line, best, strlen(best)) == 0 && strchr(" ;", line[strlen(best)]))
		fputs("the running daemon does not have it\n", stderr);
	else if (guesses_advice(line, best))
		fprintf(stderr, "%s\n", guesses_advice(line, best));
	else if (best[0])
		fprintf(stderr, "did you mean \"%s\"?\n", best);
	else
		fputs("see `aegisctl help`\n", stderr);
}
