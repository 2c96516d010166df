/* Reads the `alerts` group. No error message contains a URL or a token. */
#include "config/schema/groups.h"

#include "config/config.h"
#include "config/reader/secret.h"
#include "config/value.h"
#include "tls/pem_files.h"
#include "url/url.h"

#include <errno.h>
#include <limits.h>
#include <string.h>
#include <unistd.h>

enum { SECRET_MAX = 2048, WORD_MAX = 512, UP_FOR_MS = 30000 };

#define SECRET_EXPECTED "a readable file with one line of 1 to 2048 bytes"
#define URL_EXPECTED                                                                               \
	"an http:// or https:// URL of at most 2048 ASCII characters, without spaces or a "        \
	"fragment"
#define CA_EXPECTED "a readable PEM file"
#define DIGITS "0123456789"
#define WORD_BYTES DIGITS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ_-"

static const struct config_word severities[] = {
	{"info", ALERT_INFO},
	{"warning", ALERT_WARNING},
	{"critical", ALERT_CRITICAL},
	{0},
};

static const struct config_word services[] = {
	{"webhook", ALERT_WEBHOOK},
	{"discord", ALERT_DISCORD},
	{"telegram", ALERT_TELEGRAM},
	{"whatsapp", ALERT_WHATSAPP},
	{0},
};

const char *alert_severity_name(enum alert_severity severity)
{
	return severities[severity].name;
}

const char *alert_service_name(enum alert_service service)
{
	return services[service].name;
}

static bool consists_of(const char *text, const char *bytes)
{
	return text && text[0] && strlen(text) <= WORD_MAX && !text[strspn(text, bytes)];
}

static bool is_visible_ascii(const char *text)
{
	for (; *text; text++)
		if (*text <= ' ' || *text > '~')
			return false;
	return true;
}

static bool is_url(const char *text)
{
	struct url_parts u = url_split(text);

	return (u.is_http || u.is_https) && u.authority.n > 0 && u.after_scheme[0] != ':' &&
	       is_visible_ascii(text) && strlen(text) <= SECRET_MAX && !strchr(text, '#');
}

static void read_url(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *text = config_setting_get_string(s);

	if (text && is_url(text))
		*(const char **)to = arena_strdup(r->arena, text);
	else
		config_error_as(
			r, CONFIG_ERROR, s, config_example(r, s, NULL), "expected " URL_EXPECTED);
}

/* --- the files of a target --- */

uint64_t config_alert_stamp(const struct config_alert_target *t)
{
	return pem_files_stamp(
		pem_files_stamp(pem_files_stamp(0, t->url_file), t->token_file), t->ca);
}

static bool is_already_unusable(const struct config *running, const char *path)
{
	for (size_t i = 0; running && i < running->alerts.n_targets; i++) {
		const struct config_alert_target *t = &running->alerts.targets[i];

		if (t->unusable && (text_eq(t->url_file, path) || text_eq(t->token_file, path) ||
					   text_eq(t->ca, path)))
			return true;
	}
	return false;
}

/* A check, a reload and an apply refuse a new fault. Otherwise the sites matter more than the target. */
static void reject_file(struct config_reader *r, const config_setting_t *s,
	struct config_alert_target *t, const char *why, const char *expected)
{
	const char *path = config_note(r, s)->path;

	if (!r->must_serve && !is_already_unusable(r->running, path))
		return config_error_why(r, s, why, expected);
	config_warning_unlisted(r, s,
		"%s: %s; this node sends no alerts to the target until the file loads", path, why);
	t->unusable = arena_printf(r->arena, "%s%s%s (%s)", t->unusable ? t->unusable : "",
		t->unusable ? ", " : "", path, why);
}

static const char *read_secret(
	struct config_reader *r, const config_setting_t *s, struct config_alert_target *t)
{
	char *text = arena_alloc(r->arena, SECRET_MAX + 1);
	const char *why =
		config_load_secret(config_note(r, s)->path, SECRET_MAX, SECRET_TRIM_ALL, text);

	if (why) {
		reject_file(r, s, t, why, SECRET_EXPECTED);
		return NULL;
	}
	return text;
}

static void load_url(
	struct config_reader *r, const config_setting_t *s, struct config_alert_target *t)
{
	if (config_member(config_setting_parent(s), "url"))
		config_error(r, s, "conflicts with url; keep one");
	t->url = read_secret(r, s, t);
	if (t->url && !is_url(t->url))
		reject_file(r, s, t, "it holds no URL", URL_EXPECTED);
}

static void load_token(
	struct config_reader *r, const config_setting_t *s, struct config_alert_target *t)
{
	const char *text = t->token = read_secret(r, s, t);

	if (!text)
		return;
	if (t->type == ALERT_TELEGRAM && !(consists_of(text, WORD_BYTES ":") && strchr(text, ':')))
		reject_file(r, s, t, "it holds no bot token", "a line such as 123456:ABC-def");
	else if (!is_visible_ascii(text))
		reject_file(r, s, t, "it holds no token", "one line of ASCII without spaces");
}

static void load_files(
	struct config_reader *r, const config_setting_t *s, struct config_alert_target *t)
{
	/* If only discovered services changed, the running target is at the same position. */
	const struct config_alert_target *old =
		r->running && r->certs ? &r->running->alerts.targets[config_setting_index(s)]
				       : NULL;

	config_need(r->errors, NEED_ALERT, t->ca ? t->ca : "");
	if (old && !old->unusable) {
		t->url = arena_strdup(r->arena, old->url);
		t->token = old->token ? arena_strdup(r->arena, old->token) : NULL;
		return;
	}
	t->stamp = config_alert_stamp(t);
	if (t->url_file)
		load_url(r, config_member(s, "url_file"), t);
	if (t->token_file)
		load_token(r, config_member(s, "token_file"), t);
	if (t->ca && access(t->ca, R_OK) < 0)
		reject_file(r, config_member(s, "ca"), t, strerror(errno), CA_EXPECTED);
}

/* --- the other keys --- */

static void read_chat_id(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *text = config_scalar_text(r, s);

	if (text && (text[0] == '@' ? consists_of(text + 1, WORD_BYTES)
				    : consists_of(text + (text[0] == '-'), DIGITS)))
		*(const char **)to = arena_strdup(r->arena, text);
	else
		config_error_found(r, s, "a chat id such as \"-1001234567890\" or \"@channel\"");
}

static void read_phone_number_id(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *text = config_scalar_text(r, s);

	if (consists_of(text, DIGITS))
		*(const char **)to = arena_strdup(r->arena, text);
	else
		config_error_found(r, s, "the id of the sending number");
}

static void read_recipient(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *text = config_scalar_text(r, s);

	if (consists_of(text, DIGITS "+-() ") && strpbrk(text, DIGITS))
		*(const char **)to = arena_strdup(r->arena, text);
	else
		config_error_found(r, s, "one phone number");
}

static void read_word(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *text = config_setting_get_string(s);

	if (consists_of(text, WORD_BYTES))
		*(const char **)to = arena_strdup(r->arena, text);
	else
		config_error_found(r, s, "letters, digits and underscores");
}

static const struct config_key target_keys[] = {
	CONFIG_KEY("type", CONFIG_CHOICE, config_alert_target, type, .words = services,
		.required = true,
		.expected = "\"webhook\", \"discord\", \"telegram\" or \"whatsapp\""),
	CONFIG_KEY("name", CONFIG_NAME, config_alert_target, name),
	CONFIG_KEY_CHOICE("min_severity", config_alert_target, min_severity, severities),
	CONFIG_KEY_OWN("url", config_alert_target, url, read_url,
		.secret = SECRET_URL_TOKENS | SECRET_URL_PATH, .secret_in = "targets"),
	CONFIG_KEY_PATH("url_file", config_alert_target, url_file, SECRET_EXPECTED),
	CONFIG_KEY_PATH("token_file", config_alert_target, token_file, SECRET_EXPECTED),
	CONFIG_KEY_PATH("ca", config_alert_target, ca, CA_EXPECTED),
	CONFIG_KEY_OWN("chat_id", config_alert_target, chat_id, read_chat_id),
	CONFIG_KEY_OWN(
		"phone_number_id", config_alert_target, phone_number_id, read_phone_number_id),
	CONFIG_KEY_OWN("to", config_alert_target, to, read_recipient),
	CONFIG_KEY_OWN("template", config_alert_target, template_name, read_word,
		.secret = SECRET_NOT_BY_NAME, .secret_in = "targets"),
	CONFIG_KEY_OWN("language", config_alert_target, language, read_word),
	{0},
};

enum {
	WEBHOOK = 1 << ALERT_WEBHOOK,
	TELEGRAM = 1 << ALERT_TELEGRAM,
	WHATSAPP = 1 << ALERT_WHATSAPP
};

/* The keys that only some types take. */
static const struct {
	const char *key;
	unsigned allowed, required;
	const char *expected;
} type_keys[] = {
	{"token_file", WEBHOOK | TELEGRAM | WHATSAPP, TELEGRAM | WHATSAPP, "a file with the token"},
	{"chat_id", TELEGRAM, TELEGRAM, "a chat id"},
	{"phone_number_id", WHATSAPP, WHATSAPP, "the id of the sending number"},
	{"to", WHATSAPP, WHATSAPP, "the recipient's phone number"},
	{"template", WHATSAPP, WHATSAPP,
		"the name of an approved template, because WhatsApp delivers other messages only "
		"for 24 hours after the recipient has written"},
	{"language", WHATSAPP, 0, NULL},
};

static void check_type_keys(
	struct config_reader *r, const config_setting_t *s, enum alert_service type)
{
	for (size_t i = 0; i < sizeof(type_keys) / sizeof(type_keys[0]); i++) {
		const config_setting_t *key = config_setting_get_member(s, type_keys[i].key);

		if (key && !(type_keys[i].allowed & 1U << type))
			config_error(r, key, "does not apply to type \"%s\"; remove it",
				alert_service_name(type));
		else if (!key && type_keys[i].required & 1U << type)
			config_error_missing(r, s, type_keys[i].key, type_keys[i].expected);
	}
}

static void read_target(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_alert_target *t = to;
	const char *type = NULL;

	*t = (struct config_alert_target){.language = "en"};
	config_read_group(r, s, target_keys, t);
	load_files(r, s, t);
	if (!config_setting_is_group(s) || !config_setting_lookup_string(s, "type", &type) ||
		!config_find_word(services, type))
		return;
	check_type_keys(r, s, t->type);
	if (config_setting_get_member(s, "url") || config_setting_get_member(s, "url_file"))
		return;
	if (t->type == ALERT_TELEGRAM)
		t->url = "https://api.telegram.org";
	else if (t->type == ALERT_WHATSAPP)
		t->url = "https://graph.facebook.com/v23.0";
	else
		config_error_missing(r, s, "url", "the webhook's URL, or url_file");
}

static const struct config_key alerts_keys[] = {
	CONFIG_KEY_DURATION("down_for", config_alerts, down_for_ms, 0, CONFIG_DAY_MS),
	CONFIG_KEY_DURATION("up_for", config_alerts, up_for_ms, 0, CONFIG_DAY_MS),
	{.name = "targets",
		.type = CONFIG_LIST,
		.needs_brackets = true,
		.required = true,
		.read = read_target,
		.min = 1,
		.max = CONFIG_ALERT_TARGETS_MAX,
		.expected = "a list of groups",
		CONFIG_ELEMENTS(config_alerts, targets, n_targets)},
	{0},
};

/* Unnamed targets of one type are called "webhook", "webhook-2" and so on. */
static void name_targets(struct config_reader *r, const config_setting_t *list,
	struct config_alert_target *targets, size_t n)
{
	unsigned unnamed[ALERT_WHATSAPP + 1] = {0};

	for (size_t i = 0; i < n; i++) {
		struct config_alert_target *t = &targets[i];
		const char *type = alert_service_name(t->type);

		if (!t->name)
			t->name = ++unnamed[t->type] == 1
					  ? type
					  : arena_printf(r->arena, "%s-%u", type, unnamed[t->type]);
		for (size_t j = 0; j < i; j++)
			if (strcmp(targets[j].name, t->name) == 0)
				config_error(r, config_element(list, i),
					"another target is also named \"%s\"; names must be unique",
					t->name);
	}
}

void config_read_alerts(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_alerts *alerts = to;

	*alerts = (struct config_alerts){
		.down_for_ms = CONFIG_ALERTS_DOWN_FOR_MS, .up_for_ms = CONFIG_UNSET};
	config_read_group(r, s, alerts_keys, alerts);
	if (alerts->up_for_ms == CONFIG_UNSET)
		alerts->up_for_ms =
			alerts->down_for_ms < UP_FOR_MS ? alerts->down_for_ms : UP_FOR_MS;
	if (alerts->n_targets > 0)
		name_targets(r, config_setting_get_member(s, "targets"),
			(struct config_alert_target *)(uintptr_t)alerts->targets,
			alerts->n_targets);
}
