/* The metrics of host name lookups. */
#include "control/stats/metrics_internal.h"

#include "control/dns/resolver.h"

void metrics_write_dns(struct metrics_writer *w)
{
	static const struct textbuf_family duration = HISTOGRAM("dns_query_duration_seconds",
						   "Time to resolve a host name."),
					   failures = COUNTER("dns_query_failures",
						   "Host name lookups that failed."),
					   failing = GAUGE("dns_names_failing",
						   "Host names whose last lookup failed.");
	const struct resolver *r = w->deps->resolver;
	const struct dns_stats *stats;
	const struct dns_name *name;
	uint64_t n_failing = 0;

	if (!r)
		return;
	stats = resolver_stats(r);
	for (size_t at = 0; (name = resolver_next(r, &at)) != NULL;)
		n_failing += name->error != NULL;
	family(w, &duration);
	textbuf_sample_histogram(w->out, &duration, NULL, 0,
		&(struct textbuf_histogram){dns_time_bounds, stats->durations, DNS_TIME_BOUNDS,
			(double)stats->total_us / 1e6});
	plain(w, &failures, stats->failures);
	plain(w, &failing, n_failing);
}
