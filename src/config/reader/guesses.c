#include "config/reader/guesses.h"

#include "config/forms/redirect.h"
#include "config/reader/keys.h"
#include "config/reader/units.h"

#include <ctype.h>
#include <string.h>

/* Reads "10/s", "10r/s", "100/minute" or "5/10s". */
static const char *rate_keys(struct config_reader *r, const config_setting_t *s)
{
	enum { DIGITS_MAX = 9 };
	const char *text = config_setting_get_string(s), *per;
	int digits = text ? (int)strspn(text, "0123456789") : 0;
	char period[32];
	uint64_t ms;

	if (digits == 0 || digits > DIGITS_MAX || text[0] == '0' || config_variable_in(r, s))
		return NULL;
	per = text + digits + (text[digits] == 'r');
	if (*per++ != '/')
		return NULL;
	if (!isdigit((unsigned char)*per))
		per = arena_printf(r->scratch, "1%s", per);
	if (!config_duration(per, &ms) || ms == 0 || ms > CONFIG_DAY_MS)
		return NULL;
	return arena_printf(r->scratch, "requests = %.*s; per = \"%s\";", digits, text,
		config_duration_text(ms, period));
}

const char *config_guessed_line(
	struct config_reader *r, const config_setting_t *s, const struct keydoc *key)
{
	const char *rate = rate_keys(r, s);

	if (rate && text_eq(key->path, "listeners.routes.rate_limit"))
		return arena_printf(r->scratch, "rate_limit = { %s };", rate);
	return text_eq(key->path, "listeners.routes.rate_limit.requests") ? rate : NULL;
}

/* The choice of the CA concerns all sites, which matters to a file that has made it already. */
static void refuse_internal(
	struct config_reader *r, enum config_severity severity, const config_setting_t *s)
{
	const config_setting_t *owner = config_setting_parent(s);
	bool is_of_listener = config_member(owner, "bind") && !config_setting_is_root(owner);
	const char *first = is_of_listener ? "write tls = { acme = true; }; here" : "remove it";

	if (config_lookup(s->config, "acme"))
		config_error_as(r, severity, s, "directory = \"internal\";",
			"found \"internal\"; %s; private names such as nas.home.arpa get their "
			"certificates from the internal CA anyway; to use it for all sites, set "
			"this in \"acme\"",
			first);
	else
		config_error_as(r, severity, s, "acme = { directory = \"internal\"; };",
			"found \"internal\"; %s, and for certificates from the internal CA, write "
			"this at the top level",
			first);
}

bool config_refuse_guess(
	struct config_reader *r, enum config_severity severity, const config_setting_t *s)
{
	const config_setting_t *redirect = config_member(config_setting_parent(s), "redirect");
	const char *name = config_setting_name(s);

	if (text_eq(name, "tls") && text_eq(config_setting_get_string(s), "internal") &&
		!config_variable_in(r, s))
		refuse_internal(r, severity, s);
	else if (redirect && config_integer(s) > 0 &&
		 (text_eq(name, "status") || text_eq(name, "code")))
		config_error_as(r, severity, s, config_redirect_line(r, redirect, s),
			"unknown key; it belongs in \"redirect\", so write that as a group");
	else
		return false;
	return true;
}
