#include "config-build.h"

#include "ctl/cluster/needs.h"

#include "ctl/cluster/local_sites.h"
#include "ctl/conf_tokens.h"
#include "net/local_addr.h"
#include "textbuf/textbuf.h"

#include <dirent.h>
#include <stdio.h>

#define PACKAGE_LOG_DIR "/var/log/aegislb/"

/* Adds a line, unless the list has it. */
__attribute__((format(printf, 2, 3))) static void add(struct textbuf *list, const char *fmt, ...)
{
	size_t start = list->len;
	va_list ap;

	textbuf_str(list, "  - ");
	va_start(ap, fmt);
	textbuf_vfmt(list, fmt, ap);
	va_end(ap);
	textbuf_char(list, '\n');
	if (!list->failed && memmem(list->buf, start, list->buf + start, list->len - start))
		list->len = start;
}

static bool has_key(const struct effective_setting *s, const char *keys)
{
	return conf_is_one_of(span_str(s->key), keys);
}

static bool is_empty_dir(const char *path)
{
	DIR *dir = opendir(path);
	const struct dirent *entry;

	if (!dir)
		return false;
	while ((entry = readdir(dir)) && entry->d_name[0] == '.')
		continue;
	closedir(dir);
	return !entry;
}

static void add_path(struct textbuf *list, const struct effective_setting *s)
{
	if (text_starts(s->path, "log.") && !text_starts(s->value, PACKAGE_LOG_DIR))
		add(list, "Create the directory of the log file %s.", s->value);
	else if (text_starts(s->path, "discovery.") && has_key(s, " socket "))
		add(list, "Let the daemon's user open %s. Each node discovers its own containers.",
			s->value);
	else if (has_key(s, " program "))
		add(list, "Install the program %s.", s->value);
	else if (has_key(s, " address servers "))
		add(list, "Run the application that listens on %s.", s->value);
	else if (has_key(s, " certificates certificate key ca client_ca client_crl import ") ||
		 text_ends(s->key, "_file"))
		add(list, "%s %s (%s), for the daemon's user to read.",
			is_empty_dir(s->value) ? "Create" : "Copy", s->value, s->key);
}

static void add_setting(struct textbuf *list, const struct effective_setting *s)
{
	struct addr a;

	if (has_key(s, " command "))
		add(list, "Install the programs that %s runs.", s->path);
	else if (s->value[0] == '/')
		add_path(list, s);
	else if (has_key(s, " address servers ") && addr_parse(s->value, false, &a) &&
		 addr_is_loopback(&a))
		add(list, "Run the application that listens on %s.", s->value);
}

/* The printed text has the variables that are set, and no "${" that is literal. */
static void add_variables(struct textbuf *list, const struct effective *e, struct span shared)
{
	for (const char *p = e->text; (p = strstr(p, "${")); p++) {
		size_t n = strcspn(p, "}");

		if (memmem(shared.p, shared.n, p, n))
			add(list, "Set the variable %.*s in /etc/default/aegislb.", (int)n - 2,
				p + 2);
	}
}

static bool is_vip(const struct effective *e, const struct addr *a)
{
	char ip[ADDR_TEXT_MAX];
	size_t n = strlen(addr_format_ip(a, ip));

	for (const struct effective_setting *s = e->all; s < e->all + e->n; s++)
		if (text_starts(s->path, "cluster.vips") && text_starts(s->value, ip) &&
			s->value[n] == '/')
			return true;
	return false;
}

/* Only a listener is meant for everyone, so the status server must not be opened on every address. */
static void add_own_bind(
	struct textbuf *list, const struct effective *e, const struct effective_setting *s)
{
	struct addr a;

	if (!has_key(s, " bind ") || !addr_parse(s->value, false, &a) || addr_is_any(&a) ||
		addr_is_loopback(&a) || !addr_is_local(&a) || is_vip(e, &a))
		return;
	if (text_starts(s->path, "status."))
		add(list, "%s is %s; move it to each node's own file.", s->path, s->value);
	else
		add(list,
			"%s is %s; write \"*:%u\" to accept clients on every address, which admits "
			"anyone who can reach a node.",
			s->path, s->value, a.port);
}

static void print_list(const char *title, struct textbuf *list)
{
	if (list->len > 0)
		printf("\n%s\n%.*s", title, (int)list->len, list->buf);
	textbuf_release(list);
}

void needs_print(const struct effective *e, struct span shared)
{
	struct textbuf needs = {0}, binds = {0};

	for (const struct effective_setting *s = e->all; s < e->all + e->n; s++) {
		if (text_starts(s->path, "cluster.") || text_starts(s->path, "anycast.") ||
			local_sites_has_server(e, s))
			continue;
		add_setting(&needs, s);
		add_own_bind(&binds, e, s);
	}
	add_variables(&needs, e, shared);
	print_list(
		"A revision cannot carry everything. On the other machine, before you restart it:",
		&needs);
	print_list(
		"These settings name this machine's own address, so neither a VIP nor the other\n"
		"machine serves them. After the restart, change them with \"aegisctl edit\":",
		&binds);
}
