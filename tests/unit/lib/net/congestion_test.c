#include "net/congestion.h"

#include <criterion/criterion.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

enum { LAN_US = 100, CLIENT_US = 100000, NO_LOSS = 0x7fffffff };

static struct congestion standing_in(enum congestion_stage stage)
{
	return (struct congestion){.stage = stage, .one_way_ms = CLIENT_US / 2000};
}

static bool ends(struct congestion *c, uint32_t round_trip_us, uint32_t threshold)
{
	return congestion_ends_reno(
		c, &(struct congestion_sample){round_trip_us, LAN_US, threshold, 20});
}

/* Reports the end of a slow start, with a queue of one round trip. */
static void fill_line(struct congestion *c, uint32_t segments)
{
	cr_assert(!congestion_ends_reno(
		c, &(struct congestion_sample){2 * CLIENT_US, LAN_US, NO_LOSS, 4 * segments}));
}

Test(congestion, cubic_returns_after_the_switch_or_a_loss)
{
	struct congestion c = standing_in(CONGESTION_RENO_FOR_CUBIC);

	cr_expect(!ends(&c, LAN_US, NO_LOSS));
	cr_expect(!ends(&c, 40000, NO_LOSS), "the balancer may delay an acknowledgment");
	cr_expect(ends(&c, CLIENT_US, NO_LOSS));
	cr_expect(ends(&c, LAN_US, 500));
}

Test(congestion, bbr_returns_once_the_kernel_has_forgotten_the_balancer)
{
	struct congestion c = standing_in(CONGESTION_RENO_FOR_BBR);

	cr_expect(!ends(&c, CLIENT_US, NO_LOSS));
	cr_expect(congestion_ends_reno(
		&c, &(struct congestion_sample){CLIENT_US, CLIENT_US, NO_LOSS, 20}));
}

Test(congestion, bbr_returns_if_random_loss_keeps_the_window_small)
{
	struct congestion c = standing_in(CONGESTION_RENO_FOR_BBR);

	cr_expect(!ends(&c, LAN_US, 50), "a loss before the switch is not the client's");
	cr_expect(!ends(&c, CLIENT_US, 500));
	cr_expect(ends(&c, CLIENT_US, 50));
}

Test(congestion, reno_stays_on_a_narrow_line_that_it_has_filled)
{
	struct congestion c = standing_in(CONGESTION_RENO_FOR_BBR);

	fill_line(&c, 70);
	cr_expect(!ends(&c, CLIENT_US, 50));
	cr_expect(ends(&c, CLIENT_US, 10), "BBR is never slower than this");
}

Test(congestion, bbr_returns_on_a_wide_line_that_was_full_before_the_losses)
{
	struct congestion c = standing_in(CONGESTION_RENO_FOR_BBR);

	fill_line(&c, 1700);
	cr_expect(!ends(&c, 2 * CLIENT_US, 500), "jitter must not make the line look narrow");
	cr_expect(ends(&c, CLIENT_US, 100));
}

Test(congestion, jitter_on_a_lossy_line_is_not_taken_for_a_queue)
{
	struct congestion c = standing_in(CONGESTION_RENO_FOR_BBR);

	cr_expect(!ends(&c, 140000, NO_LOSS));
	cr_expect(ends(&c, 140000, 50));
}

Test(congestion, a_nearby_client_is_not_watched)
{
	struct congestion c = {0};

	congestion_expect(&c, -1, CONGESTION_DISTANT_US - 1);
	cr_expect(!congestion_is_distant(&c) && !congestion_is_watched(&c));
}

Test(congestion, another_algorithm_is_left_alone)
{
	int fd = socket(AF_INET, SOCK_STREAM, 0);
	struct congestion c = {0};

	cr_assert_eq(setsockopt(fd, IPPROTO_TCP, TCP_CONGESTION, "reno", 4), 0);
	congestion_expect(&c, fd, UINT32_MAX);
	cr_expect(congestion_is_distant(&c) && !congestion_is_watched(&c));
	close(fd);
}
