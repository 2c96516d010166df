/* A job is within its limits, or is rejected with a message. */
#include "acme/job.h"
#include "base/bug.h"

#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	json_auto_t *json = json_loadb((const char *)data, size, 0, NULL);
	struct failure f = {0};
	struct job job;

	if (!job_parse(json, &job, &f)) {
		BUG_ON(f.kind != FAILURE_CONFIG || !*f.message);
		json_decref(failure_event(&f, "directory"));
		return 0;
	}
	BUG_ON(job.kind == JOB_RENEWAL_INFO ? !job.certificate : job.n_names == 0);
	BUG_ON(job.n_names > JOB_NAMES_MAX || job.dns.n_resolvers > JOB_RESOLVERS_MAX);
	BUG_ON(json_array_size(job.changes) > JOB_CHANGES_MAX);
	for (size_t i = 0; i < job.n_names; i++)
		BUG_ON(strpbrk(job.names[i], " /&?%:\n") || strchr(job.names[i] + 1, '*'));
	return 0;
}
