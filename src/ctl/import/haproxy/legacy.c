/* Directives that HAProxy 2.1 removed, but that old installations still have. */
#include "ctl/import/haproxy/internal.h"

/* Replaces the first `old` words of the line with `words`, which ends with NULL. */
static void replace(struct haproxy *h, struct hap_line *line, size_t old, const char *const *words)
{
	const char **all = arena_array(h->a, line->n + 4, sizeof(*all));
	const struct hap_line *copy;
	size_t n = 0;

	while (*words)
		all[n++] = *words++;
	for (size_t i = old; i < line->n; i++)
		all[n++] = line->w[i];
	copy = hap_add_line(h, NULL, line->at, all, n);
	line->w = copy->w;
	line->taken = copy->taken;
	line->n = n;
}

#define REPLACE(old, ...) replace(h, line, old, (const char *[]){__VA_ARGS__, NULL})

/* Recognises the usual expressions that keep the method and change the start of the path. */
static void modernize_reqrep(struct haproxy *h, struct hap_line *line)
{
	static const struct {
		const char *old, *new, *replacement;
	} forms[] = {{"^([^ ]*) /", "^()/", "\\1 "}, {"^([^ :]*) /", "^()/", "\\1 "},
		{"^([^ ]* /)", "^(/)", "\\1"}, {"^([^ :]* /)", "^(/)", "\\1"},
		{"^([^ ]* )/", "^()/", "\\1"}};
	const char *regex = line->w[1], *to = line->w[2];

	for (size_t i = 0; i < sizeof(forms) / sizeof(forms[0]); i++) {
		const char *rest;

		if (!text_starts(regex, forms[i].old) || !text_starts(to, forms[i].replacement))
			continue;
		rest = regex + strlen(forms[i].old);
		if (!text_ends(rest, "(.*)") || strpbrk(rest, " %") ||
			!hap_among(to + strlen(to) - 2, "\\*"))
			return;
		REPLACE(3, "http-request", "replace-path",
			arena_printf(h->a, "%s%s%s", line->w[0][3] == 'i' ? "(?i)" : "",
				forms[i].new, rest),
			text_starts(to, "\\1 ") ? to + 3 : to);
		return;
	}
}

void hap_modernize(struct haproxy *h, struct hap_line *line)
{
	const char *word = line->w[0],
		   *rules = text_starts(word, "req") ? "http-request" : "http-response";
	const char *header = line->w[1] + (line->w[1][0] == '^');
	size_t n = strcspn(header, ":.*[(\\| ");

	if (hap_among(word, "contimeout|clitimeout|srvtimeout"))
		REPLACE(1, "timeout",
			word[0] == 's'	 ? "server"
			: word[1] == 'o' ? "connect"
					 : "client");
	else if (hap_among(word, "redispatch|redisp"))
		REPLACE(1, "option", "redispatch");
	else if (hap_is(line, "stats http-request")) /* so that the action is the second word */
		REPLACE(2, "stats-http-request");
	else if (hap_eq(word, "compression") && hap_among(line->w[1], "algo-res|type-res"))
		REPLACE(2, word, line->w[1][0] == 'a' ? "algo" : "type");
	else if (hap_eq(word, "block"))
		REPLACE(1, "http-request", "deny");
	else if (hap_among(word, "reqrep|reqirep"))
		modernize_reqrep(h, line);
	else if (hap_among(word, "reqadd|rspadd") && header[n] == ':' && !strchr(header, '%'))
		REPLACE(2, rules, "add-header", arena_printf(h->a, "%.*s", (int)n, header),
			header + n + 1 + strspn(header + n + 1, " "));
	else if (hap_among(word, "reqdel|reqidel|rspdel|rspidel") && line->w[1][0] == '^' &&
		 (hap_among(header + n, ":|: ") || hap_eq(header + n, ":.*")))
		REPLACE(2, rules, "del-header", arena_printf(h->a, "%.*s", (int)n, header));
	else if (hap_among(word, "reqdeny|reqideny|reqtarpit|reqitarpit"))
		REPLACE(2, "http-request", word); /* an unknown action closes its requests */
}
