/* Every member that is read from the file has a valid name and announcement, and is listed once. */
#include "base/bug.h"
#include "control/routing/announcements/protected_file.h"
#include "hostmatch/announcement.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static struct protected_members all;

	protected_file_parse(span_of(data, size), &all);
	while (all.n > 0) {
		struct protected_member m = all.at[0];
		struct span announcement = span_of(m.bytes, m.n_bytes);

		BUG_ON(!config_name(m.name) || announcement_count_hosts(announcement) < 0);
		BUG_ON(protected_members_set(&all, &m, announcement));
		BUG_ON(protected_member_record(&m).n > m.n_addresses);
		protected_members_remove(&all, 0);
	}
	return 0;
}
