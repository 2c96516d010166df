#include "ctl/topics/topics.h"

#include "ctl/topics/internal.h"

bool topics_print(const char *word, bool needs_gap)
{
	bool is_found = topic_key(word, needs_gap);

	is_found |= topic_problem(word, needs_gap || is_found);
	is_found |= topic_cause(word, needs_gap || is_found);
	return is_found;
}

const char *topics_nearest(const char *word)
{
	struct nearest near = nearest_to(word);

	topic_try_keys(&near);
	topic_try_problems(&near);
	topic_try_causes(&near);
	return near.best;
}
