/* Any body or header value from a CA or Cloudflare gives a valid event or a printable message. */
#include "acme/dns/addresses.h"
#include "acme/pki.h"
#include "acme/renewal.h"
#include "acme/text.h"
#include "base/bug.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static EVP_PKEY *key;
	AUTO_STRING text = text_format("%.*s", (int)size, size ? (const char *)data : "");
	AUTO_STRING id = pki_renewal_id(text);
	json_auto_t *json = json_loads(text, 0, NULL);
	struct failure f;
	json_auto_t *renewal = renewal_event(json, text_parse_retry_after(text, 1735790400), &f);
	json_auto_t *addresses = addresses_select(json, NULL, "www.a.test", &f);
	uint8_t bytes[64];
	int64_t time;

	if (!key)
		key = pki_new_key("ec256");
	BUG_ON(pki_certificate_event(text, key, NULL, 0, &f)); /* no input knows the key */
	BUG_ON(id && strpbrk(id, "/?# "));
	BUG_ON(renewal && json_integer_value(json_object_get(renewal, "start")) >=
				  json_integer_value(json_object_get(renewal, "end")));
	BUG_ON(text_parse_time(text, &time) && time > 253402387200); /* the year 10000 */
	BUG_ON(text_decode_base64(text, bytes, sizeof(bytes)) > sizeof(bytes));
	BUG_ON(json_array_size(addresses) > ADDRESSES_RECORDS_MAX);
	fail_with_problem(&f, FAILURE_CA, "refused", json);
	for (const char *c = f.message; *c; c++)
		BUG_ON(*c < ' ' || *c > '~');
	json_decref(failure_event(&f, "order"));
	return 0;
}
