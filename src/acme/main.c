/* aegislb-acme runs one ACME or DNS job for the daemon. See doc/internals/acme-helper.md. */
#include "acme/dns/addresses.h"
#include "acme/internal_ca.h"
#include "acme/order.h"
#include "acme/renewal.h"
#include "config-build.h"

#include <cap-ng.h>
#include <curl/curl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sysexits.h>
#include <unistd.h>

/* Keeps keys out of core dumps, and drops the capabilities that the daemon's user passes on. */
static void restrict_process(void)
{
	setrlimit(RLIMIT_CORE, &(struct rlimit){0, 0});
	if (geteuid() != 0) {
		capng_clear(CAPNG_SELECT_CAPS);
		if (capng_apply(CAPNG_SELECT_CAPS) != 0)
			fputs("aegislb-acme: cannot drop capabilities\n", stderr);
	}
}

/* Sends `result`, or the failure if it is NULL, and returns the exit status. */
static int report(const struct channel *ch, json_t *result)
{
	int status = result ? EXIT_SUCCESS : EXIT_FAILURE;

	channel_send(result ? result : failure_event(&ch->failure, ch->step));
	return status;
}

static int run(struct channel *ch, const struct job *job)
{
	struct ca ca = {.ch = ch, .job = job, .http = http_new(ch)};
	bool uses_dns = job_uses(job, "dns-01");
	struct records *records = uses_dns ? records_new(ch, ca.http, job) : NULL;
	json_t *result = NULL;
	int status;

	if ((records || !uses_dns) && ca_open(&ca))
		result = job->kind == JOB_ORDER ? order_certificate(&ca, records)
						: renewal_fetch(&ca);
	status = report(ch, result);
	if (records) {
		channel_begin_cleanup(ch);
		records_remove(records, status == EXIT_SUCCESS);
		records_free(records);
	}
	ca_close(&ca);
	http_free(ca.http);
	return status;
}

int main(int argc, char **argv)
{
	static struct channel ch;
	json_auto_t *json = NULL;
	struct job job;
	int status;

	prctl(PR_SET_DUMPABLE, 0, 0, 0, 0); /* the job has private keys */
	if (argc == 2 && strcmp(argv[1], "--version") == 0) {
		printf("aegislb-acme %s (protocol %d)\n", PACKAGE_VERSION, JOB_VERSION);
		return EXIT_SUCCESS;
	}
	if (argc > 1 || isatty(STDIN_FILENO)) {
		fputs("aegislb-acme is started by aegislb and reads its job from a pipe.\n"
		      "To renew a certificate, run: aegisctl renew NAME\n",
			stderr);
		return EX_USAGE;
	}
	restrict_process();
	if (channel_open(&ch))
		json = channel_read(&ch);
	if (!json || !job_parse(json, &job, &ch.failure))
		return report(&ch, NULL);
	channel_set_timeout(&ch, job.timeout);
	if (job.kind == JOB_ISSUE)
		return report(&ch, internal_ca_issue(&ch, &job));
	if (curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK) {
		fail(&ch.failure, FAILURE_INTERNAL, "cannot initialize libcurl");
		return report(&ch, NULL);
	}
	if (job.kind == JOB_READ_RECORDS || job.kind == JOB_CHANGE_RECORDS)
		status = report(&ch, addresses_run(&ch, &job));
	else
		status = run(&ch, &job);
	curl_global_cleanup();
	return status;
}
