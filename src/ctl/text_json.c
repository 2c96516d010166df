#include "ctl/text_json.h"

#include <regex.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define WORD "([^ ]+)"
#define NUMBER "([0-9]+)"

enum { FIELDS_MAX = 14 };

/* Each match of `pattern` becomes an object. `fields` names its groups: "#" marks a number, and
 * "-" a group to skip. A command without a pattern prints an indented report. */
static const struct format {
	const char *command, *pattern, *fields;
	bool is_list;
} formats[] = {
	{"explain", NULL, NULL, false},
	{"diagnose", NULL, NULL, false},
	{"show version", "(.+)", "version", false},
	{"show cli level", "(.+)", "level", false},
	{"get weight", NUMBER " .initial " NUMBER, "#weight #initial", false},
	{"show backend", "^([^#].*)", "name", true},
	{"show activity", "^" WORD ": " NUMBER, "name #value", true},
	{"show tickets", "^" WORD ": " NUMBER " keys.* " WORD, "scope #keys rotates", true},
	{"show servers state",
		"^[0-9]+ " WORD " [0-9]+ " WORD " " WORD " " NUMBER " " NUMBER " " NUMBER " " NUMBER
		" " NUMBER " .* - " NUMBER " - 0 " NUMBER " ",
		"backend server address #op_state #admin_state #weight #initial_weight #since_s "
		"#port #check_port",
		true},
	{"show sess",
		"^" WORD ": proto=" WORD " src=" WORD " fe=" WORD " be=" WORD " srv=" WORD
		"( dst=" WORD ")? state=(.*) age=" WORD " idle=" WORD " in=" NUMBER " out=" NUMBER
		" name=" WORD,
		"id protocol client listener backend server - address state age idle #bytes_in "
		"#bytes_out name",
		true},
	{"show errors",
		"^." WORD "] frontend " WORD " [^ ]+ (.*)\n  src " WORD ", name " WORD ", .*\n"
		"  00000  (([0-9a-f]{2} )*[0-9a-f]{2} )?",
		"time listener reason client name bytes", true},
};

static const struct format *format_of(const char *command)
{
	for (size_t i = 0; i < sizeof(formats) / sizeof(formats[0]); i++) {
		size_t n = strlen(formats[i].command);

		if (strncmp(command, formats[i].command, n) == 0 && strchr(" ", command[n]))
			return &formats[i];
	}
	return NULL;
}

bool text_json_converts(const char *command)
{
	return format_of(command) != NULL;
}

/* Builds the object for one match. A group that did not take part is null. */
static json_t *record(const char *fields, const char *text, const regmatch_t *group)
{
	json_t *object = json_object();

	for (size_t n; (n = strcspn(fields, " ")) > 0; fields += n + (fields[n] == ' '), group++) {
		bool is_number = fields[0] == '#';
		json_t *value = json_null();
		char key[32];

		if (fields[0] == '-')
			continue;
		if (group->rm_so >= 0 && is_number)
			value = json_integer(strtoll(text + group->rm_so, NULL, 10));
		else if (group->rm_so >= 0)
			value = json_stringn(
				text + group->rm_so, (size_t)(group->rm_eo - group->rm_so));
		snprintf(key, sizeof(key), "%.*s", (int)n - is_number, fields + is_number);
		json_object_set_new(object, key, value);
	}
	return object;
}

static json_t *records(const struct format *f, const char *text)
{
	regoff_t end = (regoff_t)strlen(text);
	regmatch_t groups[1 + FIELDS_MAX] = {{0, end}};
	json_t *list, *first;
	regex_t pattern;

	if (regcomp(&pattern, f->pattern, REG_EXTENDED | REG_NEWLINE) != 0)
		return NULL;
	list = json_array();
	while (regexec(&pattern, text, 1 + FIELDS_MAX, groups, REG_STARTEND) == 0) {
		json_array_append_new(list, record(f->fields, text, groups + 1));
		groups[0] = (regmatch_t){groups[0].rm_eo, end};
	}
	regfree(&pattern);
	if (f->is_list)
		return list;
	first = json_incref(json_array_get(list, 0));
	json_decref(list);
	return first;
}

/* Consumes the lines that are indented by at least `indent`. Deeper lines become the "details"
 * of the line above them. */
static json_t *outline(const char **text, size_t indent)
{
	enum { INDENT_MAX = 64 }; /* bounds the recursion */
	json_t *lines = json_array();
	size_t at;

	while (**text && (at = strspn(*text, " ")) >= indent && indent < INDENT_MAX) {
		const char *line = *text + at;
		size_t n = strcspn(line, "\n");

		*text = line + n + strspn(line + n, "\n");
		json_array_append_new(lines,
			json_pack("{s:s%,s:o}", "text", line, n, "details", outline(text, at + 1)));
	}
	return lines;
}

json_t *text_json(const char *command, const char *response)
{
	const struct format *f = format_of(command);

	return f->pattern ? records(f, response) : outline(&response, 0);
}
