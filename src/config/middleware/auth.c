/* Describes `auth` (HTTP basic authentication). */
#include "config/middleware/internal.h"
#include "config/reader/placement.h"
#include "config/reader/tree.h"
#include "config/shared/migrate.h"
#include "config/shared/source.h"
#include "config/users.h"
#include "http/bytes.h"
#include "http/field.h"

#include <limits.h>
#include <string.h>

enum { REALM_MAX = 128, ENTRIES_MAX = 256 };

#define REALM_EXPECTED "a string of at most 128 letters, digits and spaces, without quotes"
#define USERS_EXPECTED "the path of a file of lines USER:HASH, as `aegisctl users add` writes them"

static void read_realm(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *realm = config_read_text(r, s, REALM_MAX, REALM_EXPECTED);

	if (!realm)
		return;
	if (realm[0] && http_is_text(span_str(realm)) && !strpbrk(realm, "\"\\"))
		memcpy(to, &realm, sizeof(realm));
	else
		config_error_found(r, s, REALM_EXPECTED);
}

/* Returns a reference to the configuration's copy of this file, or NULL. */
static struct users *loaded_users(const struct config *c, const char *path)
{
	for (const struct config_middleware *m = c->middleware; m; m = m->next)
		if (m->auth.users && text_eq(m->auth.file, path))
			return users_use(m->auth.users);
	return NULL;
}

static void read_shared_users(
	struct config_reader *r, const config_setting_t *s, struct config_auth *auth)
{
	const struct revision_file *file = config_shared_file(r, s);
	char why[USERS_WHY_MAX];

	if (!file)
		return;
	auth->shared_file = file->path;
	for (const struct config_middleware *m = r->config->middleware; m; m = m->next)
		if (m->auth.users && m->auth.shared_file == file->path) {
			auth->users = users_use(m->auth.users);
			return;
		}
	auth->users = users_parse_file(
		r->is_accepted ? config_migrate_users(r, file->data) : file->data, why);
	if (!auth->users)
		config_error_why(r, s, why, USERS_EXPECTED);
	else if (users_warning(auth->users))
		config_warning(r, s, "%s: %s", file->path, users_warning(auth->users));
}

void config_read_auth_users(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_auth *auth = to;
	char why[USERS_WHY_MAX];

	if (config_is_shared(r, s)) {
		read_shared_users(r, s, auth);
		return;
	}
	config_read_path(r, s, PATH_MAX - 1, USERS_EXPECTED, &auth->file);
	if (!auth->file)
		return;
	auth->users = loaded_users(r->config, auth->file);
	if (auth->users)
		return;
	if (r->certs) /* a discovery reload does not read files again */
		auth->users = loaded_users(r->running, auth->file);
	if (!auth->users)
		auth->users = users_load(auth->file, why);
	if (!auth->users)
		config_error_why(r, s, why, USERS_EXPECTED);
	else if (!r->certs && users_warning(auth->users))
		config_warning_unlisted(r, s, "%s: %s", auth->file, users_warning(auth->users));
}

/* Reads `entries` into the struct config_auth at `to`. Errors never quote a hash. */
static void read_entries(struct config_reader *r, const config_setting_t *s, void *to)
{
	int n = config_setting_is_aggregate(s) ? config_setting_length(s) : 1;
	char why[USERS_WHY_MAX] = "expected 1 to 256 strings USER:HASH";
	const char *text = n > 0 && n <= ENTRIES_MAX ? "" : NULL;
	struct config_auth *auth = to;

	if (auth->file || auth->shared_file) {
		config_error(r, s, "cannot be combined with users; keep one of them");
		return;
	}
	for (int i = 0; text && i < n; i++) {
		const char *line = config_setting_get_string(config_element(s, (size_t)i));

		text = line && http_is_text(span_str(line))
			       ? arena_printf(r->scratch, "%s%.1024s\n", text, line)
			       : NULL;
	}
	auth->users = text ? users_parse(text, why) : NULL;
	if (!auth->users)
		config_error_as(r, CONFIG_ERROR, s, config_example(r, s, NULL), "%s", why);
	else if (!(r->certs && r->is_discovery) && users_warning(auth->users))
		config_warning(r, s, "%s", users_warning(auth->users));
}

static const struct config_key auth_keys[] = {
	CONFIG_KEY_OWN("realm", config_auth, realm, read_realm, .print = config_show_string),
	{.name = "users", .type = CONFIG_OWN, .read = config_read_auth_users},
	{.name = "entries", .type = CONFIG_OWN, .read = read_entries, .secret = SECRET_HASH},
	CONFIG_KEY_OWN("user_header", config_auth, user_header, config_read_editable_header),
	CONFIG_KEY("forward", CONFIG_FLAG, config_auth, forward),
	{0},
};

static void read_auth(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_auth *auth = to;

	auth->realm = "restricted";
	if (strstr(tree_first(r, config_member(s, "forward")), "://"))
		return config_error_needs(r, CONFIG_ERROR, s, "listeners.routes.forward_auth",
			"is for passwords; for a login service, replace it with forward_auth");
	config_read_group(r, s, auth_keys, auth);
	if (config_setting_is_group(s) && !config_setting_get_member(s, "users") &&
		!config_setting_get_member(s, "entries"))
		config_error_missing(r, s, "users", USERS_EXPECTED);
}

static void explain(const struct config_middleware *m, const struct config_explanation *out)
{
	if (m->auth.shared_file)
		config_explain(out, "auth     basic, users from the shared copy of %s",
			m->auth.shared_file);
	else
		config_explain(out, "auth     basic, users from %s",
			m->auth.file ? m->auth.file : "auth.entries");
}

static bool sets_header(const struct config_middleware *m, struct span name)
{
	return m->auth.user_header && http_field_same(span_str(m->auth.user_header), name);
}

static uint64_t digest(const struct config_middleware *m)
{
	return config_digest_header("user", m->auth.user_header);
}

static uint64_t digest_of_users(const struct config_middleware *m, const struct access_users *now)
{
	const struct users *users =
		now->find && m->auth.file ? now->find(now->arg, m->auth.file) : NULL;

	return users_digest(users ? users : m->auth.users);
}

/* Two files that are equal now can come to differ without a reload. A label cannot name a file. */
static enum access_answer is_as_strict(
	const struct config_middleware *have, const struct config_middleware *want)
{
	if (users_digest(have->auth.users) != users_digest(want->auth.users))
		return ACCESS_NO;
	return text_eq(have->auth.file, want->auth.file) || config_either_is_label(have, want)
		       ? ACCESS_YES
		       : ACCESS_NO;
}

const struct config_middleware_type config_auth_type = {
	.order = 310,
	.key = CONFIG_KEY_OWN("auth", config_middleware, auth, read_auth),
	.rule_class = ACCESS_LOGIN,
	.kind = ANNOUNCED_RULE_AUTH,
	.digest = digest,
	.digest_of_users = digest_of_users,
	.is_as_strict = is_as_strict,
	.explain = explain,
	.sets_header = sets_header,
};
