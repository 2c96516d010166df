#include "config-build.h"

#include "ctl/users/text.h"

#include "base/escape.h"
#include "base/textfile.h"

enum { USERS_MAX = 10000, NAME_BYTES_MAX = 255 }; /* as in the daemon */

/* The daemon takes an empty file for one that is being rewritten, and would leave the last user's WebSockets open. */
#define NO_USERS "# The users of aegislb\n"

bool users_text_next(struct arena *a, struct span *rest, struct users_line *ret)
{
	size_t n = 0, end;
	char *line, *colon;

	if (rest->n == 0)
		return false;
	while (n < rest->n && rest->p[n] != '\r' && rest->p[n] != '\n')
		n++;
	end = n + (n < rest->n);
	end += end < rest->n && rest->p[n] == '\r' && rest->p[end] == '\n';
	line = arena_alloc(a, n + 1);
	*ret = (struct users_line){span_of(rest->p, n), span_of(rest->p + n, end - n), NULL, line};
	*rest = span_of(rest->p + end, rest->n - end);
	textfile_normalize(ret->text, line);
	colon = strchr(line, ':');
	if (colon && colon != line && line[0] != '#') {
		*colon = '\0';
		ret->name = line;
		ret->fields = colon + 1;
	}
	return true;
}

static char *put(char *out, struct span text)
{
	return mempcpy(out, text.p, text.n);
}

static char *put_user(char *out, const struct users_change *c, const char *further_fields)
{
	return stpcpy(stpcpy(stpcpy(stpcpy(out, c->name), ":"), c->hash), further_fields);
}

const char *users_text_change(
	struct arena *a, struct span old, struct users_change *c, struct span *ret)
{
	size_t room = old.n + strlen(c->name) + (c->hash ? strlen(c->hash) : 0);
	char *text = arena_alloc(a, room + sizeof(NO_USERS "\r\n:\r\n")), *out = text;
	bool has_text = false, has_hash = false;
	struct span ending = span_str("\n");
	struct users_line line;

	if (textfile_is_utf16(old) || memchr(old.p, '\0', old.n))
		return "is not UTF-8 text";
	c->was_listed = false;
	c->n_users = 0;
	while (users_text_next(a, &old, &line)) {
		bool is_this_user = text_eq(line.name, c->name);
		bool stays = !is_this_user || (c->hash && !c->was_listed);

		has_text |= line.name || (line.fields[0] && line.fields[0] != '#');
		has_hash |= line.name && (line.fields[0] == '$' || line.fields[0] == '{');
		ending = line.ending.n > 0 ? line.ending : ending;
		c->was_listed |= is_this_user;
		if (!stays)
			continue;
		c->n_users += line.name != NULL;
		out = is_this_user ? put_user(out, c, strchrnul(line.fields, ':'))
				   : put(out, line.text);
		out = put(out, line.ending.n > 0 ? line.ending : ending);
	}
	if (has_text && !has_hash && !c->was_listed)
		return "is not a user file, because it has no line USER:HASH";
	if (c->hash && !c->was_listed) {
		out = put(put_user(out, c, ""), ending);
		c->n_users++;
	}
	if (c->n_users == 0 && !memchr(text, '#', (size_t)(out - text)))
		out = put(out, span_str(NO_USERS));
	*ret = span_of(text, (size_t)(out - text));
	return c->hash && (ret->n > USERS_TEXT_MAX || c->n_users > USERS_MAX)
		       ? "would exceed the limit of 10000 users or 1 MiB"
		       : NULL;
}

const char *users_text_check_name(const char *name)
{
	char trimmed[NAME_BYTES_MAX + 1];

	if (!name[0] || strlen(name) > NAME_BYTES_MAX)
		return "a name must have 1 to 255 bytes";
	if (strchr(name, ':'))
		return "a name cannot contain a colon, which ends the name in basic authentication";
	if (name[0] == '/')
		return "the name comes before the file";
	for (const char *p = name; *p; p += escape_safe_at(p))
		if (escape_safe_at(p) == 0)
			return "a name must be UTF-8 text without control characters";
	if (name[0] == '#' || textfile_normalize(span_str(name), trimmed) != strlen(name))
		return "a name cannot start with #, or start or end with a space";
	return NULL;
}
