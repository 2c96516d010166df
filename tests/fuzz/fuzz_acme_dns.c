/* A DNS response gives bounded strings, and names that are safe in a URL or an argument. */
#include "acme/dns/message.h"
#include "base/bug.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const enum record_type types[] = {
		RECORD_A, RECORD_NS, RECORD_CNAME, RECORD_TXT, RECORD_AAAA};

	for (size_t t = 0; t < sizeof(types) / sizeof(*types); t++) {
		json_auto_t *values = message_answers(span_of(data, size), "x.test", types[t]);

		for (size_t i = 0; i < json_array_size(values); i++) {
			const char *value = json_string_value(json_array_get(values, i));

			BUG_ON(!value || !*value || strlen(value) > 255);
			BUG_ON(types[t] != RECORD_TXT &&
				value[strspn(value, "abcdefghijklmnopqrstuvwxyz0123456789-_.:")]);
		}
	}
	message_ttl(span_of(data, size));
	return 0;
}
