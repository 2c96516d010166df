#include "config-build.h"

#include "sandbox/protocol.h"

#include <errno.h>
#include <sodium.h>
#include <sys/mman.h>
#include <unistd.h>

enum { HEAD_SIZE = 1 + sizeof(int) };

size_t keeper_request_encode(const struct keeper_request *q, char ret[KEEPER_REQUEST_MAX])
{
	size_t n = HEAD_SIZE;

	ret[0] = (char)q->kind;
	memcpy(ret + 1, &q->number, sizeof(q->number));
	for (const char *const *arg = q->args; *arg; arg++) {
		size_t size = strlen(*arg) + 1;

		if (size > KEEPER_REQUEST_MAX - n)
			return 0;
		memcpy(ret + n, *arg, size);
		n += size;
	}
	return n;
}

bool keeper_request_decode(struct span bytes, struct keeper_request *ret)
{
	size_t n_args = 0;

	if (bytes.n < HEAD_SIZE || bytes.n > KEEPER_REQUEST_MAX || bytes.p[0] >= KEEPER_KINDS)
		return false;
	*ret = (struct keeper_request){.kind = bytes.p[0]};
	memcpy(&ret->number, bytes.p + 1, sizeof(ret->number));
	for (size_t at = HEAD_SIZE; at < bytes.n;) {
		const uint8_t *end = memchr(bytes.p + at, '\0', bytes.n - at);

		if (!end || n_args == KEEPER_ARGS_MAX)
			return false;
		ret->args[n_args++] = (const char *)bytes.p + at;
		at = (size_t)(end - bytes.p) + 1;
	}
	return true;
}

const char *keeper_command_id(const char *command, char ret[KEEPER_ID_SIZE])
{
	uint8_t hash[KEEPER_ID_SIZE / 2];

	crypto_generichash(hash, sizeof(hash), (const uint8_t *)command, strlen(command), NULL, 0);
	return sodium_bin2hex(ret, KEEPER_ID_SIZE, hash, sizeof(hash));
}

int keeper_payload_new(struct span bytes)
{
	int fd = memfd_create("aegislb", MFD_CLOEXEC);

	if (fd < 0)
		return -errno;
	if (bytes.n == 0 || pwrite(fd, bytes.p, bytes.n, 0) == (ssize_t)bytes.n)
		return fd;
	close(fd);
	return -ENOMEM;
}
