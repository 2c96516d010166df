/* lib/revision: no input crashes a parser, and an accepted revision survives encoding. The input is
 * tried as it is, and then as the header and as the packed files of a revision with a valid signature. */
#include "base/bug.h"
#include "base/wire.h"
#include "revision/revision.h"
#include "revision/sources.h"

#include <sodium.h>
#include <stdlib.h>
#include <zlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { INPUT_MAX = 1 << 16 };

static struct admin_key admin;
static const struct revision_key key = {{1}};

/* Frees the revision, which may be NULL. */
static void check(struct revision *r)
{
	struct revision_content c, same;
	struct revision *made, *read;

	if (!r || revision_open(r, &key, 1, &c)) {
		revision_free(r);
		return;
	}
	BUG_ON(revision_make(&r->header, c.files, c.n_files, &admin, &key, &made));
	BUG_ON(revision_decode(made->bytes, &read) || revision_open(read, &key, 1, &same));
	BUG_ON(same.n_files != c.n_files || strcmp(read->header.author, r->header.author) != 0);
	for (size_t i = 0; i < c.n_files; i++)
		BUG_ON(!span_eq(same.files[i].data, c.files[i].data) ||
			strcmp(same.files[i].path, c.files[i].path) != 0);
	revision_content_release(&c);
	revision_content_release(&same);
	revision_free(r);
	revision_free(made);
	revision_free(read);
}

static void check_signed(struct span header, struct span packed)
{
	static uint8_t bytes[3 * INPUT_MAX];
	struct wire_writer w = wire_write(bytes, sizeof(bytes));
	uLongf n = INPUT_MAX + INPUT_MAX / 2;
	struct revision *r;

	wire_put_bytes(&w, header);
	wire_put_bytes(&w, span_of(admin.public.bytes, ADMIN_PUBLIC_BYTES));
	wire_put_bytes(&w, span_str("a salt of 24 characters."));
	wire_put_u32(&w, (uint32_t)packed.n);
	BUG_ON(compress(w.p, &n, packed.p, packed.n) != Z_OK);
	admin_key_sign(&admin, "revision", span_of(bytes, wire_written(&w) + n), w.p + n);
	revision_decode(span_of(bytes, wire_written(&w) + n + ADMIN_SIGNATURE_BYTES), &r);
	check(r);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const uint8_t header[40] = {'A', 'L', 'B', 'R', 1, 0, 1, 'w', [11] = 1};
	static const uint8_t packed[] = {0, 1, 0, 1, 'a', 0, 0, 0, 0, 1, '#', 0};
	static const uint8_t seed[crypto_sign_SEEDBYTES];
	struct span input = span_of(data, size < INPUT_MAX ? size : INPUT_MAX);
	char *text = calloc(1, size + 1);
	struct sources_line line;
	struct admin_key parsed;
	struct revision *r;

	BUG_ON(!text || sodium_init() < 0);
	crypto_sign_seed_keypair(admin.public.bytes, admin.secret, seed);
	if (size > 0)
		memcpy(text, data, size);
	revision_decode_saved(input, &r);
	check(r);
	check_signed(input, span_of(packed, sizeof(packed)));
	check_signed(span_of(header, sizeof(header)), input);
	admin_key_parse(input, &parsed);
	admin_public_parse(text, &parsed.public);
	while (sources_next(&input, &line))
		BUG_ON(strchr(line.value, '\n'));
	free(text);
	return 0;
}
