#include "config/reader/scan.h"

#include "config/reader/variables.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#define DIGITS "0123456789"
#define NO_BREAK_SPACE "\xc2\xa0"

enum { EXPANSIONS_MAX = 10000, EXPANDED_BYTES_MAX = 1 << 20 };

/* libconfig compares each key with all earlier keys of its group. No valid group comes near the
 * first limit. The second lets each of 10,000 included files continue three top-level lists. */
enum { GROUP_KEYS_MAX = 256, REPEATED_KEYS_MAX = 30000 };

static void emit(struct config_scanner *s, const char *p, size_t n)
{
	textbuf_terminated(&s->code->text, span_of(p, n));
}

static void refuse(struct config_scanner *s, const char *message)
{
	config_errors_add(s->errors, CONFIG_ERROR, s->at, "%s", message);
}

static bool in_list(const struct config_scanner *s)
{
	return s->nesting > 0 && s->brackets[s->nesting - 1].opening != '{';
}

static bool follows_value(const struct config_scanner *s)
{
	return s->previous == CONFIG_TOKEN_VALUE || s->previous == CONFIG_TOKEN_STRING ||
	       s->previous == CONFIG_TOKEN_VARIABLE;
}

static void end_token(struct config_scanner *s, enum config_token token)
{
	s->previous = token;
	s->previous_at = s->at;
	s->code->n_tokens++;
}

/* Checks that a list element is separated from the one before it. */
static void begin_value(struct config_scanner *s)
{
	if (!in_list(s) || !follows_value(s))
		return;
	if (s->previous_at.file != s->at.file)
		emit(s, ",", 1);
	else
		config_errors_add(s->errors, CONFIG_ERROR, s->previous_at,
			"missing comma between two list elements; expected a list such as [\"a\", "
			"\"b\"] or ( { ... }, { ... } )");
}

/* --- environment variables --- */

static void record_expansion(struct config_scanner *s, const struct config_variable *v)
{
	struct arena *a = s->code->joined.arena;
	struct config_expansion *e = arena_alloc(a, sizeof(*e));

	*e = (struct config_expansion){s->code->expansions, arena_strdup(a, v->name),
		arena_strdup(a, (const char *)v->value.p), arena_strdup(a, s->key), s->key_order};
	s->code->expansions = e;
}

/* Writes the value of the variable at p into an open string, and returns the rest of the line. */
static const char *expand(struct config_scanner *s, const char *p)
{
	struct config_variable v;
	char escape[5];

	if (!config_variable_parse(p, s->errors, &v)) {
		refuse(s, "invalid environment variable; expected ${NAME} or ${NAME:-default}");
		s->stopped = true;
		return p + 1;
	}
	s->expanded_bytes += v.value.n;
	if (++s->n_expansions > EXPANSIONS_MAX || s->expanded_bytes > EXPANDED_BYTES_MAX) {
		if (!s->stopped)
			refuse(s, "environment variables exceed the limit of 10000 uses or 1 MiB");
		s->stopped = true;
		return v.end;
	}
	if (!v.value.p && s->is_shared)
		config_errors_add(s->errors, CONFIG_ERROR, s->at,
			"%s: environment variable %s is not set; set it in /etc/default/aegislb "
			"and "
			"restart aegislb there first, or write ${%s:-default}",
			s->key, v.name, v.name);
	else if (!v.value.p)
		config_errors_add(s->errors, CONFIG_ERROR, s->at,
			"%s: environment variable %s is not set; set it, or write ${%s:-default}",
			s->key, v.name, v.name);
	else if (!v.is_default)
		record_expansion(s, &v);
	for (size_t i = 0; v.value.p && i < v.value.n; i++)
		emit(s, escape, (size_t)snprintf(escape, sizeof(escape), "\\x%02x", v.value.p[i]));
	return v.end;
}

/* In a list the parts of one value must touch, so that a missing comma remains an error. */
static void begin_part(struct config_scanner *s)
{
	if (s->previous_end != s->code->text.len)
		begin_value(s);
}

static const char *scan_variable(struct config_scanner *s, const char *p)
{
	begin_part(s);
	emit(s, "\"", 1);
	p = expand(s, p);
	emit(s, "\"", 1);
	end_token(s, CONFIG_TOKEN_VARIABLE);
	s->previous_end = s->code->text.len;
	if (!s->stopped && *p && strchr(":./-", *p) && !text_starts(p, "//") &&
		!text_starts(p, "/*")) {
		refuse(s, "text next to a variable needs quotes, as in ${HOST}\":80\"");
		s->stopped = true;
	}
	return p;
}

static const char *scan_quoted_dollar(struct config_scanner *s, const char *p)
{
	enum config_dollar meaning =
		s->expands ? config_quoted_dollar(s->key, p) : CONFIG_DOLLAR_LITERAL;

	if (meaning == CONFIG_DOLLAR_VARIABLE)
		return expand(s, p);
	if (meaning == CONFIG_DOLLAR_DOUBTFUL)
		config_errors_add(s->errors, CONFIG_WARNING, s->at,
			"%s: ${...} between quotes is literal text here; put an environment "
			"variable outside the quotes, or write \\x24 for a literal $",
			s->key);
	emit(s, p, 1);
	return p + 1;
}

/* --- strings --- */

/* Recognises a list element that was split where no complete value ends, as in "/etc/" "a.pem". */
static bool continues_element(const struct config_scanner *s, char first)
{
	return strchr("/:-", s->string_end) && first != '/' && s->previous_at.file == s->at.file;
}

/* libconfig joins adjacent strings. That is useful only for a value that spans lines. */
static void join_string(struct config_scanner *s)
{
	struct config_index *joined = &s->code->joined;

	if (!in_list(s))
		config_index_add(
			joined, s->key_order, span_str(arena_strdup(joined->arena, s->key)), 0);
	if (in_list(s) || s->previous_at.order == s->at.order)
		config_errors_add(s->errors, CONFIG_WARNING, s->at,
			"%s: adjacent strings are joined into one; is a comma missing?", s->key);
}

static const char *scan_escape(struct config_scanner *s, const char *p)
{
	if (strncasecmp(p, "\\x00", 4) == 0)
		refuse(s, "a string cannot contain a NUL byte (\\x00)");
	if (p[1] && strchr("\\\"fnrtxX", p[1])) {
		emit(s, p, 2);
		return p + 2;
	}
	emit(s, "\\\\", 2);
	return p + 1;
}

static const char *scan_string(struct config_scanner *s, const char *p)
{
	if (s->previous == CONFIG_TOKEN_STRING && (!in_list(s) || continues_element(s, p[1])))
		join_string(s);
	else if (s->previous == CONFIG_TOKEN_VARIABLE)
		begin_part(s);
	else
		begin_value(s);
	emit(s, p++, 1);
	while (*p && *p != '"') {
		size_t n = strcspn(p, "\"\\$");

		emit(s, p, n);
		p += n;
		if (*p == '\\')
			p = scan_escape(s, p);
		else if (*p == '$')
			p = scan_quoted_dollar(s, p);
	}
	if (!*p) {
		refuse(s, "missing closing quote (\"); a string cannot span lines");
		end_token(s, CONFIG_TOKEN_OTHER);
		return p;
	}
	s->string_end = p[-1];
	end_token(s, CONFIG_TOKEN_STRING);
	emit(s, p, 1);
	s->previous_end = s->code->text.len;
	return p + 1;
}

/* --- numbers and words --- */

/* Reports a value such as 5s or 10.0.0.1:80, and skips it. */
static const char *refuse_unquoted(struct config_scanner *s, const char *p)
{
	config_errors_add(s->errors, CONFIG_ERROR, s->at,
		"%s%sthe value is not a number; put it in double quotes, as in \"5s\", \"10M\" or "
		"\"127.0.0.1:8080\"",
		s->key, s->key[0] ? ": " : "");
	return p + strcspn(p, " \t,;()[]{}\"#");
}

static void emit_integer(struct config_scanner *s, const char *digits, size_t n, bool hex)
{
	if (!hex && n > 1 && digits[0] == '0') {
		for (; n > 1 && digits[0] == '0'; n--)
			digits++;
		config_errors_add(s->errors, CONFIG_WARNING, s->at,
			"%s: a number with a leading zero is read as decimal, not octal; remove "
			"the zero",
			s->key);
	}
	emit(s, digits, n);
	if (n > (hex ? 15 : 18))
		refuse(s, "the number is too large; the limit is 18 digits");
	else if (n > (hex ? 7 : 9))
		emit(s, "L", 1);
}

static const char *scan_number(struct config_scanner *s, const char *p)
{
	const char *digits = p + (*p == '-' || *p == '+'), *end;
	bool hex = strncasecmp(digits, "0x", 2) == 0 && isxdigit((unsigned char)digits[2]);
	bool fraction;
	size_t n;

	begin_value(s);
	end_token(s, CONFIG_TOKEN_VALUE);
	digits += hex ? 2 : 0;
	n = strspn(digits, hex ? DIGITS "abcdefABCDEF" : DIGITS);
	end = digits + n;
	fraction = *end == '.';
	end += fraction ? 1 + strspn(end + 1, DIGITS) : strspn(end, "L");
	if (isalnum((unsigned char)*end) ||
		(*end && strchr(".:/-_%", *end) && !text_starts(end, "//") &&
			!text_starts(end, "/*")))
		return refuse_unquoted(s, end);
	emit(s, p, (size_t)((fraction ? end : digits) - p));
	if (!fraction)
		emit_integer(s, digits, n, hex);
	return end;
}

static bool is_word_byte(char c)
{
	return isalnum((unsigned char)c) || c == '_' || c == '-' || c == '*';
}

/* Appends the file's identity to a top-level key that was first set in another file. */
static void mark_repeated_key(struct config_scanner *s)
{
	const char *key = arena_strdup(s->top_keys.arena, s->key);
	size_t file = (uintptr_t)s->at.file;
	char mark[32];

	if (config_index_add(&s->top_keys, 0, span_str(key), file) == file)
		return;
	snprintf(mark, sizeof(mark), CONFIG_REPEATED_KEY_MARK "%zx", file);
	emit(s, mark, strlen(mark));
}

static void count_key(struct config_scanner *s)
{
	size_t n = s->nesting > 0 ? ++s->brackets[s->nesting - 1].n_keys : s->top_keys.used;

	s->n_top_keys += s->nesting == 0;
	if (n <= GROUP_KEYS_MAX && s->n_top_keys <= GROUP_KEYS_MAX + REPEATED_KEYS_MAX)
		return;
	config_errors_add(s->errors, CONFIG_ERROR, s->at,
		"%s: too many keys in one group; the limit is %d", s->key, GROUP_KEYS_MAX);
	s->stopped = true;
}

static const char *scan_word(struct config_scanner *s, const char *p)
{
	size_t n = 0;

	while (is_word_byte(p[n]))
		n++;
	if ((n == 4 && strncasecmp(p, "true", n) == 0) ||
		(n == 5 && strncasecmp(p, "false", n) == 0)) {
		begin_value(s);
		emit(s, p, n);
		end_token(s, CONFIG_TOKEN_VALUE);
		return p + n;
	}
	emit(s, p, n);
	end_token(s, CONFIG_TOKEN_OTHER);
	/* Any other word is an unquoted value, which may be a password and stays out of messages. */
	if (strchr("=:#/", p[n + strspn(p + n, " \t\r" NO_BREAK_SPACE)])) {
		snprintf(s->key, sizeof(s->key), "%.*s", (int)n, p);
		s->key_order = s->at.order;
		if (s->nesting == 0)
			mark_repeated_key(s);
		if (!in_list(s))
			count_key(s);
	}
	return p + n;
}

/* --- the syntax of other proxies --- */

/* Returns the length of the file name at p, or 0 if a message should not repeat it. */
static int file_name_length(const char *p)
{
	enum { SHOWN_MAX = 200 };
	size_t n = 0;

	while (is_word_byte(p[n]) || p[n] == '.' || p[n] == '/')
		n++;
	return n <= SHOWN_MAX && strchr("\"; \t\r", p[n]) ? (int)n : 0;
}

/* Reports `include "FILE"`, and the same without quotes. */
static bool refuse_include(struct config_scanner *s, const char *p)
{
	const char *file = text_starts(p, "include") ? p + strlen("include") : "";
	int n;

	if (!*file || !strchr(" \t\"", *file))
		return false;
	file += strspn(file, " \t");
	if (strchr("=:;#\r", *file) || text_starts(file, "//") || text_starts(file, "/*") ||
		text_starts(file, NO_BREAK_SPACE))
		return false;
	file += *file == '"';
	n = file_name_length(file);
	config_errors_add(s->errors, CONFIG_ERROR, s->at,
		"include needs an @, and a line of its own. Example: @include \"%.*s\"",
		n ? n : (int)strlen("FILE"), n ? file : "FILE");
	return true;
}

/* Reports error_pages = { 502 = "FILE"; }, also with a status such as 5xx or "502". */
static bool refuse_status_as_key(struct config_scanner *s, const char *p)
{
	static const char example[] = "/etc/aegislb/error.html";
	const char *status = p + (*p == '"'), *file;
	int n;

	if (!text_starts(s->key, "error") || !isdigit((unsigned char)*status) ||
		strspn(status, DIGITS "x") != 3 || (*p == '"' && status[3] != '"'))
		return false;
	file = status + 3 + (*p == '"');
	file += strspn(file, " \t");
	if (*file != '=' && *file != ':')
		return false;
	file += 1 + strspn(file + 1, " \t");
	n = *file == '"' ? file_name_length(++file) : 0;
	if (n == 0 || file[n] != '"' || !memchr(file, '.', (size_t)n)) {
		file = example;
		n = (int)strlen(example);
	}
	config_errors_add(s->errors, CONFIG_ERROR, s->at,
		"%s: a status cannot be a key; write a list with one group for each page. Example: "
		"error_pages = ( { statuses = [\"%.3s\"]; file = \"%.*s\"; } );",
		s->key, status, n, file);
	return true;
}

/* --- punctuation --- */

static char closing_of(char opening)
{
	return opening == '(' ? ')' : opening == '[' ? ']' : '}';
}

static void open_bracket(struct config_scanner *s, char c)
{
	if (s->nesting == CONFIG_NESTING_MAX) {
		refuse(s, "brackets are nested more than 32 deep");
		s->stopped = true;
		return;
	}
	begin_value(s);
	s->brackets[s->nesting++] = (struct config_bracket){c, s->at, 0};
	emit(s, c == '{' ? "{" : "(", 1);
	end_token(s, CONFIG_TOKEN_OTHER);
}

static void close_bracket(struct config_scanner *s, char c)
{
	const struct config_bracket *b;

	if (s->nesting == 0) {
		config_errors_add(s->errors, CONFIG_ERROR, s->at,
			"found \"%c\" without an opening bracket", c);
		return;
	}
	b = &s->brackets[--s->nesting];
	if (closing_of(b->opening) != c) {
		config_errors_add(s->errors, CONFIG_ERROR, s->at,
			"found \"%c\"; expected \"%c\" to close the \"%c\" on line %u", c,
			closing_of(b->opening), b->opening, b->at.line);
		s->stopped = true;
	}
	if (s->previous == CONFIG_TOKEN_COMMA && !s->code->text.failed)
		s->code->text.buf[s->comma_offset] = ' ';
	emit(s, c == '}' ? "}" : ")", 1);
	end_token(s, CONFIG_TOKEN_VALUE);
}

static void scan_comma(struct config_scanner *s)
{
	if (in_list(s) && !follows_value(s))
		refuse(s, "extra comma in a list; expected a value before it");
	s->comma_offset = s->code->text.len;
	emit(s, ",", 1);
	end_token(s, follows_value(s) ? CONFIG_TOKEN_COMMA : CONFIG_TOKEN_OTHER);
}

static void scan_other(struct config_scanner *s, const char *p)
{
	if (text_starts(p, "@include")) {
		refuse(s, "@include must be on a line of its own");
		s->stopped = true;
	} else if (*p == '\'' || text_starts(p, "“") || text_starts(p, "”") ||
		   text_starts(p, "„")) {
		refuse(s,
			"found a single or curly quote; strings need straight double quotes (\")");
		s->stopped = true;
	}
	emit(s, p, 1);
	if (!isspace((unsigned char)*p))
		end_token(s, CONFIG_TOKEN_OTHER);
}

/* --- lines --- */

static const char *skip_block_comment(struct config_scanner *s, const char *p)
{
	const char *end = strstr(p, "*/");

	s->in_comment = !end;
	emit(s, " ", 1);
	return end ? end + 2 : "";
}

/* Scans one token, comment or space, and returns the rest of the line. */
static const char *scan_token(struct config_scanner *s, const char *p)
{
	if (refuse_include(s, p) || refuse_status_as_key(s, p)) {
		s->stopped = true;
		return "";
	}
	if (*p == '"')
		return scan_string(s, p);
	if (*p == '$' && s->expands)
		return scan_variable(s, p);
	if (isdigit((unsigned char)p[*p == '-' || *p == '+']))
		return scan_number(s, p);
	if (is_word_byte(*p))
		return scan_word(s, p);
	if (text_starts(p, "#@admin_keys"))
		return p + strlen("#@");
	if (*p == '#' || text_starts(p, "//"))
		return "";
	if (text_starts(p, "/*")) {
		s->comment_at = s->at;
		return skip_block_comment(s, p + 2);
	}
	if (text_starts(p, NO_BREAK_SPACE)) {
		emit(s, " ", 1);
		return p + 2;
	}
	if (strchr("([{", *p))
		open_bracket(s, *p);
	else if (strchr(")]}", *p))
		close_bracket(s, *p);
	else if (*p == ',')
		scan_comma(s);
	else
		scan_other(s, p);
	return p + 1;
}

void config_scan_line(struct config_scanner *s, struct config_place at, const char *line)
{
	s->at = at;
	if (s->in_comment)
		line = skip_block_comment(s, line);
	while (*line && !s->stopped)
		line = scan_token(s, line);
	emit(s, "\n", 1);
}

void config_scan_end_file(struct config_scanner *s)
{
	if (s->in_comment)
		config_errors_add(s->errors, CONFIG_ERROR, s->comment_at,
			"the comment is never closed; expected \"*/\"");
	s->in_comment = false;
}

void config_scan_end(struct config_scanner *s)
{
	while (s->nesting > 0 && !s->stopped) {
		const struct config_bracket *b = &s->brackets[--s->nesting];

		config_errors_add(s->errors, CONFIG_ERROR, b->at,
			"\"%c\" is never closed; expected \"%c\"", b->opening,
			closing_of(b->opening));
	}
}
