/* One HTTP/2 request through libnghttp2. The caller does the I/O. */
#ifndef CONTROL_BACKENDS_PROBE_PROBE_H2C_INTERNAL_H
#define CONTROL_BACKENDS_PROBE_PROBE_H2C_INTERNAL_H

#include "control/backends/probe/probe_content_internal.h"
#include "control/backends/probe/probe_plan.h"

struct probe_h2c;

enum probe_h2c_status {
	PROBE_H2C_MORE,
	PROBE_H2C_DONE,
	PROBE_H2C_BAD,
};

/* Borrows `plan` and `content`, which receives the body unless it is NULL. */
struct probe_h2c *probe_h2c_new(const struct probe_plan *plan, const struct probe_target *target,
	const char *scheme, const char *host, struct probe_content *content);

/* Accepts NULL. */
void probe_h2c_free(struct probe_h2c *h);

/* Fills `buf` with bytes to send, and returns their number. */
size_t probe_h2c_write(struct probe_h2c *h, char *buf, size_t size);

/* Consumes received bytes. Sets *ret_status when done, or *ret_why to a static string on an
 * error. */
enum probe_h2c_status probe_h2c_read(
	struct probe_h2c *h, struct span bytes, unsigned *ret_status, const char **ret_why);

bool probe_h2c_has_retry_after(const struct probe_h2c *h);

/* Ends the session. Call probe_h2c_write() once more. */
void probe_h2c_end(struct probe_h2c *h);

#endif
