/* Finds the `files` routes that serve a protected file under another URL, because their folders overlap. */
#include "explain/access/internal.h"

#include "http/path.h"
#include "runtime/route.h"

/* A file or directory that `restricted` protects. */
struct secret {
	struct route_ref restricted;
	const struct config_route *carrier; /* the route whose folder has it */
	const char *location;		    /* on disk, without a final slash */
};

/* Returns what follows `folder` in `path`, or NULL if `path` is outside it. */
static const char *within(const char *path, const char *folder)
{
	size_t n = folder[1] ? strlen(folder) : 0;

	return strncmp(path, folder, n) == 0 && (!path[n] || path[n] == '/') ? path + n : NULL;
}

static const char *url_in(struct audit *s, const struct config_route *r, const char *rest)
{
	struct span mount = config_route_mount(r);

	return arena_printf(s->scratch, "%.*s%s", (int)mount.n, mount.p, rest[0] ? rest : "/");
}

static bool is_same_site(struct route_ref a, struct route_ref b)
{
	return config_route_site(a.route) == config_route_site(b.route);
}

/* Tests whether the rule of a whole directory also covers a folder inside it. */
static bool covers(struct audit *s, const struct secret *secret, const char *folder)
{
	const struct config_route *restricted = secret->restricted.route;

	return !restricted->exact && !restricted->match && within(folder, secret->location) &&
	       route_has_path(restricted, span_str(url_in(s, secret->carrier,
						  within(folder, secret->carrier->files->root))));
}

/* Returns the URL under which `other` has the secret, or NULL. To name a protected folder itself is a decision
 * if it is made for another site, or with `public`. To include one is usually an accident. */
static const char *other_url(struct audit *s, const struct secret *secret, struct route_ref other)
{
	const char *rest = within(secret->location, other.route->files->root);

	if (rest && rest[0])
		return is_same_site(secret->restricted, other) ||
				       !config_route_site(other.route)->is_public
			       ? url_in(s, other.route, rest)
			       : NULL;
	if (!is_same_site(secret->restricted, other) || other.route->is_public ||
		!within(other.route->files->root, secret->carrier->files->root))
		return NULL;
	return covers(s, secret, other.route->files->root) ? url_in(s, other.route, "") : NULL;
}

static void try_folder(struct audit *s, const struct secret *secret, struct route_ref other)
{
	const char *url = other_url(s, secret, other);
	struct sample_plan plan = {.host = other.route->n_names > 0 ? other.route->names[0] : NULL,
		.client = sample_stranger,
		.routes = {other.route}};
	struct route_ref open = other;
	bool is_certain;

	if (!url || !audit_spend(s, WORK_TRY) || !sample_make(s->sample, &plan, 0))
		return;
	sample_set_path(s->sample, url);
	open.route = sample_route(s->sample, other.listener, &plan);
	/* An exact route for a directory's name does not cover what is in it. */
	if (open.route && open.route->exact &&
		text_eq(secret->location, secret->carrier->files->root)) {
		sample_set_path(s->sample, arena_printf(s->scratch, "%s/", url));
		open.route = sample_route(s->sample, other.listener, &plan);
	}
	if (!open.route || open.route->files != other.route->files ||
		audit_is_reported(s, secret->restricted, open) ||
		audit_listener_is_closed(open.listener, s->sample->host) ||
		!audit_find_evader(secret->restricted, open, &s->sample->client))
		return;
	is_certain = audit_is_certain(secret->restricted, open, &s->sample->client);
	audit_mark_reported(s, secret->restricted, open);
	audit_add_sample(s, open,
		is_certain && is_same_site(secret->restricted, open) &&
			!audit_depends_on_star(secret->restricted),
		arena_printf(s->scratch,
			"gets %s past the access rule at %s; move it out of %s, or give %s the "
			"same rule%s",
			secret->location, audit_line(s, secret->restricted.route, open.route),
			open.route->files->root, s->sample->target,
			is_same_site(secret->restricted, open)
				? ""
				: ", or set public = true on this site if this is intended"));
}

/* Returns false if the sample is no request for a file that reaches the rule. */
static bool find_secret(struct audit *s, struct sample_plan *plan, struct secret *secret)
{
	const char *path = s->sample->path, *root = secret->carrier->files->root;
	struct span mount = config_route_mount(secret->carrier);

	if (sample_route(s->sample, secret->restricted.listener, plan) !=
			secret->restricted.route ||
		!http_path_is_under(span_str(path), mount))
		return false;
	path += mount.n;
	secret->location = arena_printf(s->scratch, "%s%.*s", root[1] || !path[0] ? root : "",
		(int)strlen(path) - text_ends(path, "/"), path);
	return true;
}

/* A secret in a route's path is an access rule too, and a report must not show it. */
static void try_folders(struct audit *s, const struct secret *secret)
{
	for (struct route_ref other = {0};
		audit_next(s->config, &other) && audit_spend(s, WORK_LOOK);)
		if (other.route->files && !other.route->inherits_files &&
			!other.route->private_path && other.route->files != secret->carrier->files)
			try_folder(s, secret, other);
}

void audit_check_folders(struct audit *s, struct route_ref restricted)
{
	const struct config_route *r = restricted.route;
	struct secret secret = {
		restricted, config_route_refuses(r) ? config_route_site(r) : r, NULL};
	struct sample_plan plan = {.host = r->n_names > 0 ? r->names[0] : NULL,
		.client = sample_stranger,
		.routes = {r}};

	if (!audit_is_restricted(restricted) || !secret.carrier->files)
		return;
	/* Further attempts try the other paths of a `match`. Those with an ending add nothing. */
	for (unsigned n = 0; audit_spend(s, WORK_TRY) && sample_make(s->sample, &plan, n);
		n += secret.location ? SAMPLE_ENDINGS - n % SAMPLE_ENDINGS : 1) {
		const char *previous = secret.location;

		if (find_secret(s, &plan, &secret) && !text_eq(secret.location, previous))
			try_folders(s, &secret);
	}
}
