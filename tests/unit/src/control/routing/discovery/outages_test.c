#include "control/routing/discovery/outages.h"

#include <criterion/criterion.h>
#include <string.h>

/* Reads a list with one container, or an empty list if `state` is NULL. Only a running container is
 * inspected, so only it has AutoRemove. */
static struct containers *read_list(const char *state, bool auto_remove)
{
	json_t *list = json_array();
	struct containers *c;

	if (state)
		json_array_append_new(list,
			json_pack("{s:s,s:[s],s:s,s:{s:s,s:s},s:{s:s,s:O*}}", "Id", "0123", "Names",
				"/app", "State", state, "Labels", "traefik.enable", "true",
				"traefik.http.services.app.loadbalancer.server.port", "80",
				"HostConfig", "NetworkMode", "host", "AutoRemove",
				strcmp(state, "running") == 0 ? json_boolean(auto_remove) : NULL));
	c = containers_read(list,
		&(struct config_docker){
			.entrypoints = {{.name = "websecure", .mode = MODE_HTTP, .tls = true}},
			.n_entrypoints = 1},
		"127.0.0.1");
	json_decref(list);
	cr_assert(c);
	return c;
}

/* Podman reports a failed exit, and the list is read once more before the container is gone. */
static bool is_listed_after_removal(bool auto_remove)
{
	static const struct config config;
	struct containers *running = read_list("running", auto_remove);
	struct containers *stopping = read_list("stopping", auto_remove);
	struct containers *gone = read_list(NULL, auto_remove);
	json_t *ends = json_object();
	bool is_listed;

	outages_update(ends, NULL, running, &config);
	outages_record(ends, running, "0123", DOCKER_FAILED);
	outages_update(ends, running, stopping, &config);
	outages_update(ends, stopping, gone, &config);
	is_listed = json_object_get(gone->members, "0123") != NULL;
	json_decref(ends);
	containers_free(running);
	containers_free(stopping);
	containers_free(gone);
	return is_listed;
}

Test(outages, a_forced_removal_that_is_seen_halfway_is_not_a_crash)
{
	cr_expect_not(is_listed_after_removal(false));
}

Test(outages, a_crashed_container_that_removes_itself_stays_listed)
{
	cr_expect(is_listed_after_removal(true));
}
