#include "elect/private.h"

const char *elect_cause_string(enum elect_cause cause)
{
	static const char *const texts[] = {
		[ELECT_CAUSE_NONE] = "no cause",
		[ELECT_WAS_FREE] = "nobody held it",
		[ELECT_OWNER_DEAD] = "its owner is dead",
		[ELECT_OWNER_LEFT] = "its owner left",
		[ELECT_OWNER_RELEASED] = "its owner let go of it",
		[ELECT_HANDED_OVER] = "handed over",
		[ELECT_OUTBID] = "another node has a higher claim",
		[ELECT_NO_QUORUM] = "no quorum",
		[ELECT_WORKERS_STUCK] = "the loops that serve clients are stuck",
		[ELECT_PAUSED] = "this process was paused for too long",
		[ELECT_STOPPING] = "stopping, and no other node takes it",
		[ELECT_ADD_FAILED] = "it cannot be put on the interface",
		[ELECT_REPEATED] = "repeated",
	};

	return (size_t)cause < sizeof(texts) / sizeof(texts[0]) ? texts[cause] : "?";
}

const char *elect_result_string(enum elect_result order)
{
	static const char *const texts[] = {
		[ELECT_STARTED] = "started",
		[ELECT_ALREADY_OWNER] = "that node already holds the VIP",
		[ELECT_NO_OWNER] = "no node holds the VIP",
		[ELECT_NO_NODE] = "no live balancer has that name",
		[ELECT_NOT_READY] = "that node is not ready to hold the VIP",
		[ELECT_BUSY] = "another move is in progress",
		[ELECT_TIMED_OUT] = "timed out",
		[ELECT_STILL_ALIVE] = "the node is still alive",
		[ELECT_REMOVED] = "removed",
	};

	return (size_t)order < sizeof(texts) / sizeof(texts[0]) ? texts[order] : "?";
}
