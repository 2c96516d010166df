/* Finds the CORS preflights that ask for more than `cors` allows. The response to them is a normal 200,
 * and only the browser sees that it must block the request (Fetch Standard, "CORS-preflight fetch"). */
#ifndef DATA_MIDDLEWARE_PREFLIGHT_H
#define DATA_MIDDLEWARE_PREFLIGHT_H

#include "config/middleware/cors.h"
#include "data/http/middleware.h"

/* Reports the method and the headers that `conf` does not allow, for `show failures`. `head` is the
 * head of a preflight from an allowed origin. The exchange is not changed. */
void preflight_report_refusals(
	struct http_exchange *x, struct span head, const struct config_cors *conf);

#endif
