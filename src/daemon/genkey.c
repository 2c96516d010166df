#include "daemon/genkey.h"

#include "seal/ring.h"

#include <sodium.h>

bool genkey_print(FILE *out)
{
	char line[SEAL_LINE_SIZE];
	bool written;

	if (sodium_init() < 0)
		return false;
	seal_ring_generate(line);
	written = fputs(line, out) >= 0 && fflush(out) == 0;
	sodium_memzero(line, sizeof(line));
	return written;
}
