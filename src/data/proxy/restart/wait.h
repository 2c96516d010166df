/* restart_wait: holds a request in its backend's queue while no server is ready.
 *
 * A request is in one of these states, x->restart.state. The control thread decides when an outage of
 * its backend begins and ends, and publishes that as snapshot_backend.restart.
 *
 *   State        Meaning                      Event                              Next state
 *   TRYING       It is routed and sent as     A connect fails, except in TLS     REFUSED
 *                any other request is.        It needs a server in an outage     WAITING
 *   REFUSED      Its last connect failed.     The next attempt begins            TRYING
 *                                             No server or member is left        UNCONFIRMED
 *   UNCONFIRMED  It is queued, perhaps before A snapshot arrives, or 250 ms      WAITING, and is
 *                the outage is published.     pass                               reviewed at once
 *   WAITING      It is queued, and reviewed   The outage is over or has expired, TRYING
 *                with each snapshot.          or another route or member serves
 *                                             Its listener is gone, or the wait  FAILED
 *                                             has expired without any server
 *   FAILED       It gets 503 for x->reason, after its route's middleware. This state is final.
 *
 * A request also becomes FAILED if the queue is full, or if another client displaces it from there.
 *
 * A request passes its middleware before it waits, so that unauthenticated clients cannot fill the queue of
 * a protected site. It then keeps only what the client has sent, and follows each reload. At the end it is
 * routed like a new request, because the new container may have other access rules.
 *
 * These combinations with the other members of x->restart can occur:
 * - x->phase is HTTP_PHASE_RESTART in UNCONFIRMED and WAITING, and in no other state.
 * - Without is_enabled, a request is only ever TRYING or REFUSED.
 * - One with is_member_check is never queued, but restart_route_again() can make it FAILED.
 * - `since` is set when the request is first queued or routed again, and stays set. Only from then on can
 *   it have a `body`, is_rate_counted or is_challenge_passed. These three are independent of each other.
 *   A request with `spread` that a member has not served can have a `body` too.
 * - is_session_counted is set only between the end of a wait and the choice of the next backend. */
#ifndef DATA_PROXY_RESTART_WAIT_H
#define DATA_PROXY_RESTART_WAIT_H

#include "data/proxy/proxy.h"

/* Works like http_proxy_begin(), for a request that may have to wait or has waited. On the route of an
 * absent container, the request waits or gets 503. */
bool restart_begin(struct http_exchange *x, const struct config_route *route, struct span bytes);

/* Tests whether the request must not select a server, because none is ready. */
bool restart_is_pending(const struct http_exchange *x);

/* Tests whether a reload may have replaced the server since a delayed request passed its access rules. Such
 * a request needs restart_route_again(). */
bool restart_is_outdated(const struct http_exchange *x);
enum http_proxy_state restart_route_again(struct http_exchange *x);

/* Tests whether a request that no server or member has taken may call restart_wait(). */
bool restart_may_wait(const struct http_exchange *x);

/* Reports an attempt that ended with `error` before any response, if the server closed the connection.
 * That may be a published port whose application is gone, so the control thread tests the server. */
void restart_report_close(const struct http_exchange *x, int error);

/* Tests whether the pause before a retry must be repeated, because that test is still running. The
 * request awaits only one result, which never earns it more attempts than `retries` allows. */
bool restart_extends_pause(struct http_exchange *x);

/* Queues the request, or responds with 503. */
enum http_proxy_state restart_wait(struct http_exchange *x);

/* Runs HTTP_PHASE_RESTART. */
enum http_proxy_state restart_step(struct http_exchange *x);

/* Keeps the part of the body that an attempt has read, as when a server has closed on a PUT, so that the request
 * can be routed again. */
void restart_keep_body(struct http_exchange *x);

#endif
