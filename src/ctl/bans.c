#include "ctl/bans.h"

#include "base/escape.h"
#include "base/textfile.h"
#include "ctl/ban_list.h"
#include "ctl/client.h"

#include <errno.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>

enum {
	FILE_MAX = 8 << 20,
	BANS_MAX = 16384,
	ERRORS_SHOWN = 10,
	REASON_MAX = 200,
	/* The daemon takes 64 words and 16 KiB per command. */
	BATCH_BANS = 60,
	BATCH_BYTES = 15000,
	ENTRY_BYTES = 2 * REASON_MAX + 128,
};

/* Returns the response, which the caller frees, or NULL after printing an error. */
static char *request(const char *socket, const char *command)
{
	char *answer;
	enum client_status status = client_run(socket, command, &answer);

	if (status == CLIENT_OK)
		return answer;
	if (status == CLIENT_REFUSED)
		fprintf(stderr, "aegisctl: %.*s\n", (int)strcspn(answer, "\n"), answer);
	free(answer);
	return NULL;
}

/* --- export --- */

static const char *escaped_member(const json_t *ban, const char *key, char *buf, size_t size)
{
	const char *text = json_string_value(json_object_get(ban, key));

	escape_copy(buf, size, text ? text : "");
	return text ? buf : NULL;
}

static void print_ban(const json_t *ban)
{
	char address_buf[64], reason_buf[REASON_MAX + 1];
	const char *address = escaped_member(ban, "address", address_buf, sizeof(address_buf));
	const char *reason = escaped_member(ban, "reason", reason_buf, sizeof(reason_buf));
	const json_t *left = json_object_get(ban, "left_s");
	char head[128], line[sizeof(head) + REASON_MAX + 1];
	struct ban_line parsed;

	if (!address || !reason)
		return;
	if (json_is_integer(left))
		snprintf(head, sizeof(head), "%s for %llds", address,
			json_integer_value(left) > 0 ? (long long)json_integer_value(left) : 1);
	else
		snprintf(head, sizeof(head), "%s", address);
	snprintf(line, sizeof(line), "%s %s", head, reason);
	if (!*reason)
		puts(head);
	else if (ban_line_parse(line, &parsed) == BAN_LINE_OK && strcmp(parsed.reason, reason) == 0)
		printf("%s %s\n", head, reason);
	else /* the reason would be read as something else */
		printf("%s (%s)\n", head, reason);
}

static int export_bans(const char *socket)
{
	char *answer = request(socket, "show bans json");
	json_t *all = answer ? json_loads(answer, 0, NULL) : NULL;
	bool ok = json_is_array(all);

	if (answer && !ok)
		fputs("aegisctl: the daemon's response is not a list of bans\n", stderr);
	for (size_t i = 0; i < json_array_size(all); i++)
		print_ban(json_array_get(all, i));
	json_decref(all);
	free(answer);
	return ok ? EXIT_SUCCESS : EXIT_FAILURE;
}

/* --- reading a list --- */

struct list {
	const char *file;
	char *text;
	struct ban_line *bans;
	size_t n, errors;
};

static void report_line(
	struct list *l, size_t number, enum ban_line_status status, const char *word)
{
	if (l->errors++ >= ERRORS_SHOWN)
		return;
	fprintf(stderr, "aegisctl: %s:%zu: found \"", l->file, number);
	for (size_t i = 0; i < 64 && word[i]; i++)
		fputc(word[i] >= ' ' && word[i] <= '~' ? word[i] : '?', stderr);
	fprintf(stderr, "\"; expected %s\n",
		status == BAN_LINE_BAD_TIME ? "a time written as \"for 2h\" or \"for 7200\""
					    : "one address or network per line, such as 192.0.2.1 "
					      "or 192.0.2.0/24, with no host bits set");
}

static bool parse_lines(struct list *l)
{
	char *rest = l->text;

	for (size_t number = 1; rest; number++) {
		struct ban_line ban;
		enum ban_line_status status = ban_line_parse(strsep(&rest, "\n"), &ban);

		if (status == BAN_LINE_OK && l->n == BANS_MAX) {
			fprintf(stderr, "aegisctl: %s:%zu: the limit is %d bans\n", l->file, number,
				BANS_MAX);
			return false;
		}
		if (status == BAN_LINE_OK)
			l->bans[l->n++] = ban;
		else if (status != BAN_LINE_EMPTY)
			report_line(l, number, status, ban.reason);
	}
	return l->errors == 0;
}

static bool load_list(struct list *l)
{
	struct textfile file;
	int error = textfile_read(l->file, FILE_MAX, TEXTFILE_STREAM | TEXTFILE_NORMALIZE, &file);
	const char *why = NULL;

	l->text = file.text;
	l->bans = calloc(BANS_MAX, sizeof(*l->bans));
	if (error || !l->bans)
		why = textfile_error(error ? error : ENOMEM, "the file is larger than 8 MiB");
	else if (strlen(file.text) != file.size)
		why = "the file is not plain text";
	if (why)
		fprintf(stderr, "aegisctl: cannot read %s: %s\n", l->file, why);
	return !why && parse_lines(l);
}

/* --- import --- */

/* Writes one argument of `add bans`, and returns its length. */
static size_t format_entry(const struct ban_line *ban, uint64_t default_s, char *out)
{
	char ip[ADDR_TEXT_MAX];
	size_t n = (size_t)snprintf(out, ENTRY_BYTES, " %s/%u,%llu,",
		addr_format_ip(&ban->network.addr, ip), ban->network.bits,
		(unsigned long long)(ban->seconds ? ban->seconds : default_s));

	for (size_t i = 0; i < REASON_MAX && ban->reason[i]; i++) {
		char c = ban->reason[i] == '\t' ? ' ' : ban->reason[i];

		if (strchr(" ;\\", c))
			out[n++] = '\\';
		out[n++] = c >= ' ' && c <= '~' ? c : '?';
	}
	out[n] = '\0';
	return n;
}

/* The daemon responds with one line for each ban that it skips. */
static int send_list(const char *socket, const struct list *l, uint64_t default_s)
{
	size_t done = 0, skipped = 0;

	while (done < l->n) {
		char command[BATCH_BYTES + ENTRY_BYTES] = "add bans", *answer;
		size_t length = strlen(command), n = 0;

		for (; done + n < l->n && n < BATCH_BANS && length < BATCH_BYTES; n++)
			length += format_entry(&l->bans[done + n], default_s, command + length);
		answer = request(socket, command);
		if (!answer) {
			fprintf(stderr, "aegisctl: the import stopped after %zu of %zu bans\n",
				done, l->n);
			return EXIT_FAILURE;
		}
		for (char *rest, *line = strtok_r(answer, "\n", &rest); line;
			line = strtok_r(NULL, "\n", &rest), skipped++)
			fprintf(stderr, "aegisctl: %s\n", line);
		free(answer);
		done += n;
	}
	printf("%zu imported, %zu skipped\n", done - skipped, skipped);
	return EXIT_SUCCESS;
}

static int import_bans(const char *socket, const char *file, uint64_t default_s)
{
	struct list l = {.file = file};
	int status = EXIT_FAILURE;

	if (load_list(&l))
		status = send_list(socket, &l, default_s);
	else
		fputs("aegisctl: nothing was imported\n", stderr);
	free(l.bans);
	free(l.text);
	return status;
}

int bans_run(const char *socket, char *const *words, int n)
{
	uint64_t default_s = 0;

	if (n == 1 && strcmp(words[0], "export") == 0)
		return export_bans(socket);
	if (n < 2 || strcmp(words[0], "import") != 0)
		return EX_USAGE;
	if (n != 2 &&
		(n != 4 || strcmp(words[2], "for") != 0 || !ban_list_time(words[3], &default_s)))
		return EX_USAGE;
	return import_bans(socket, words[1], default_s);
}
