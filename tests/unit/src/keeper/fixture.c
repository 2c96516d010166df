#include "fixture.h"

#include "base/arena.h"
#include "base/bug.h"
#include "config/reader/errors.h"
#include "keeper/keeper.h"

static struct config *config;
static pid_t keeper;

void fixture_keeper_start(enum config_need kind, const char *name)
{
	struct arena *arena = arena_try_new();
	struct config_needs needs = {0};

	fixture_keeper_stop();
	config_need(&(struct config_errors){.needs = &needs}, kind, name);
	config = arena_alloc(arena, sizeof(*config));
	*config = (struct config){.arena = arena,
		.file = "/nonexistent/aegislb.conf",
		.node = "lb-01",
		.cluster.name = "aegis",
		.state_dir = "/nonexistent",
		.status.socket = "/nonexistent/aegislb.sock",
		.needs = span_of(needs.list.buf, needs.list.len)};
	keeper = keeper_start(config, "/nonexistent/aegislb", (char *[]){NULL});
	BUG_ON(keeper < 0);
}

void fixture_keeper_stop(void)
{
	if (config)
		keeper_stop(keeper);
	config_free(config);
	config = NULL;
}
