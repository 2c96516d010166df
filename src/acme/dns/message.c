#include "acme/dns/message.h"

#include "acme/text.h"
#include "base/hostname.h"
#include "base/wire.h"

#include <ares.h>
#include <arpa/inet.h>
#include <string.h>

enum { TEXT_MAX = 255 }; /* a challenge value has 43 bytes; longer text is cut */

/* Reads a possibly compressed name. `out` is "" if that is not a host name. */
static void read_name(struct wire_reader *r, struct span message, char out[HOSTNAME_SIZE])
{
	char *name = NULL;
	long size = 0;

	out[0] = '\0';
	if (r->failed || wire_left(r) == 0 ||
		ares_expand_name(r->p, message.p, (int)message.n, &name, &size) != ARES_SUCCESS) {
		r->failed = true;
		return;
	}
	wire_bytes(r, (size_t)size);
	if (strchr(name, ':') || hostname_normalize(span_str(name), out) < 0)
		out[0] = '\0';
	ares_free_string(name);
}

static void read_text(struct wire_reader *r, char out[TEXT_MAX + 1])
{
	size_t size = 0;

	while (!r->failed && wire_left(r) > 0) {
		struct span part = wire_bytes(r, wire_u8(r));

		for (size_t i = 0; i < part.n && size < TEXT_MAX; i++)
			out[size++] = (char)(part.p[i] ? part.p[i] : ' ');
	}
	out[size] = '\0';
	text_make_printable(out);
}

/* Appends the value of one record. Returns false if it is malformed. */
static bool add_value(json_t *values, struct span message, struct span data, enum record_type type)
{
	struct wire_reader r = wire_read(data);
	char text[HOSTNAME_SIZE] = "";

	if (type == RECORD_TXT)
		read_text(&r, text);
	else if (type == RECORD_NS || type == RECORD_CNAME)
		read_name(&r, message, text);
	else if (data.n == (type == RECORD_A ? 4 : 16))
		inet_ntop(type == RECORD_A ? AF_INET : AF_INET6, data.p, text, sizeof(text));
	else
		return false;
	if (*text)
		json_array_append_new(values, json_string(text));
	return !r.failed;
}

/* Reads the header and the questions. Returns the number of answers. */
static unsigned skip_to_answers(struct wire_reader *r, struct span message)
{
	char name[HOSTNAME_SIZE];
	unsigned questions, answers;

	wire_bytes(r, 4); /* identifier and flags */
	questions = wire_u16(r);
	answers = wire_u16(r);
	wire_bytes(r, 4); /* the sizes of the other sections */
	for (unsigned i = 0; i < questions && !r->failed; i++) {
		read_name(r, message, name);
		wire_bytes(r, 4); /* type and class */
	}
	return answers;
}

uint32_t message_ttl(struct span message)
{
	struct wire_reader r = wire_read(message);
	char owner[HOSTNAME_SIZE];

	if (skip_to_answers(&r, message) == 0)
		return 0;
	read_name(&r, message, owner);
	wire_bytes(&r, 4); /* type and class */
	return wire_u32(&r);
}

json_t *message_answers(struct span message, const char *name, enum record_type type)
{
	const bool any_owner = type != RECORD_NS && type != RECORD_CNAME;
	struct wire_reader r = wire_read(message);
	json_auto_t *values = must(json_array());
	const unsigned answers = skip_to_answers(&r, message);
	char owner[HOSTNAME_SIZE];

	for (unsigned i = 0; i < answers && !r.failed; i++) {
		struct span data;
		bool wanted;

		read_name(&r, message, owner);
		wanted = wire_u16(&r) == type && (any_owner || strcmp(owner, name) == 0);
		wire_bytes(&r, 6); /* class and TTL */
		data = wire_bytes(&r, wire_u16(&r));
		if (wanted && !r.failed && !add_value(values, message, data, type))
			return NULL;
	}
	return r.failed ? NULL : json_incref(values);
}
