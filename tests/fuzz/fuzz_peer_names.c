/* The PEER_NAMES record: any value gives only addresses of the wanted family, and no more than it has. */
#include "base/bug.h"
#include "control/backends/dns/apply.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const struct addr key = {.family = AF_INET6, .port = 7946};
	struct dns_peers found = {.n = 0};

	dns_read_peer_names(span_of(data, size), &key, AF_INET, &found);
	BUG_ON(found.n > size / 28);
	for (size_t i = 0; i < found.n; i++)
		BUG_ON(found.addrs[i].family != AF_INET);
	return 0;
}
