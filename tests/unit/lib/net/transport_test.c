#include "net/transport.h"

#include <criterion/criterion.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

Test(transport, a_connection_that_sent_something_is_measured)
{
	struct sockaddr_in sa = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	socklen_t len = sizeof(sa);
	int listener = socket(AF_INET, SOCK_STREAM, 0), client = socket(AF_INET, SOCK_STREAM, 0);
	struct transport seen;
	char byte;
	int server;

	cr_assert_eq(bind(listener, (struct sockaddr *)&sa, sizeof(sa)), 0);
	cr_assert_eq(listen(listener, 1), 0);
	cr_assert_eq(getsockname(listener, (struct sockaddr *)&sa, &len), 0);
	cr_assert(!transport_read(client, &seen), "nothing was sent yet");
	cr_assert_eq(connect(client, (struct sockaddr *)&sa, sizeof(sa)), 0);
	server = accept(listener, NULL, NULL);
	cr_assert_eq(write(client, "x", 1), 1);
	cr_assert_eq(read(server, &byte, 1), 1);
	cr_assert(transport_read(client, &seen));
	cr_expect_gt(seen.round_trip_us, 0);
	cr_expect_geq(seen.segments, 2);
	cr_expect_eq(seen.retransmitted, 0);
	close(client);
	close(server);
	close(listener);
}

Test(transport, unconnected_socket_is_not_measured)
{
	struct transport seen;

	cr_expect(!transport_read(-1, &seen));
	cr_expect(!transport_read(0, &seen));
}
