#include "control/backends/probe/probe_io_internal.h"

#include "tls/client_error.h"

#include <errno.h>
#include <openssl/err.h>
#include <openssl/x509_vfy.h>
#include <stdio.h>
#include <sys/socket.h>

void probe_detail(struct probe *p, const char *text)
{
	snprintf(p->result.detail, sizeof(p->result.detail), "%s", text);
}

static enum probe_progress progress_of_errno(struct probe *p, enum probe_progress wanted)
{
	if (errno == EAGAIN || errno == EINTR)
		return wanted;
	p->error = errno;
	return PROBE_RESET;
}

/* Uses the first queued error, which is the root cause. */
static void take_tls_reason(struct probe *p)
{
	const char *reason = ERR_reason_error_string(ERR_peek_error());

	p->error = EPROTO;
	p->got_alert = ERR_GET_REASON(ERR_peek_error()) > SSL_AD_REASON_OFFSET;
	if (p->plan->backend_tls)
		reason = tls_strerror(tls_client_error(p->ssl));
	p->result.hint = check_hint_of_error(tls_client_error(p->ssl));
	probe_detail(p, reason ? reason : "unknown reason");
	ERR_clear_error();
}

static enum probe_progress progress_of_ssl(struct probe *p, int ret)
{
	switch (SSL_get_error(p->ssl, ret)) {
	case SSL_ERROR_WANT_READ:
		return PROBE_WANTS_READ;
	case SSL_ERROR_WANT_WRITE:
		return PROBE_WANTS_WRITE;
	case SSL_ERROR_ZERO_RETURN:
		return PROBE_CLOSED;
	case SSL_ERROR_SYSCALL:
		p->error = errno;
		ERR_clear_error();
		return errno ? PROBE_RESET : PROBE_CLOSED;
	default:
		take_tls_reason(p);
		return PROBE_BROKEN;
	}
}

enum probe_progress probe_send(struct probe *p, const void *bytes, size_t n, size_t *ret_n)
{
	ssize_t sent;
	int ret;

	if (!p->ssl) {
		sent = send(p->fd, bytes, n, MSG_NOSIGNAL);
		if (sent < 0)
			return progress_of_errno(p, PROBE_WANTS_WRITE);
		*ret_n = (size_t)sent;
		return PROBE_MOVED;
	}
	errno = 0;
	ret = SSL_write_ex(p->ssl, bytes, n, ret_n);
	return ret > 0 ? PROBE_MOVED : progress_of_ssl(p, ret);
}

enum probe_progress probe_recv(struct probe *p, void *bytes, size_t n, size_t *ret_n)
{
	ssize_t got;
	int ret;

	if (!p->ssl) {
		got = recv(p->fd, bytes, n, 0);
		if (got < 0)
			return progress_of_errno(p, PROBE_WANTS_READ);
		*ret_n = (size_t)got;
		return got > 0 ? PROBE_MOVED : PROBE_CLOSED;
	}
	errno = 0;
	ret = SSL_read_ex(p->ssl, bytes, n, ret_n);
	return ret > 0 ? PROBE_MOVED : progress_of_ssl(p, ret);
}

struct span probe_alpn(const struct probe *p)
{
	const unsigned char *name;
	unsigned n;

	SSL_get0_alpn_selected(p->ssl, &name, &n);
	return span_of(name, n);
}

static enum probe_progress check_alpn(struct probe *p)
{
	if (!p->plan->h2c || !p->plan->backend_tls || span_eq(probe_alpn(p), span_str("h2")))
		return PROBE_MOVED;
	p->result.status = CHECK_L6RESPONSE;
	probe_detail(p, tls_strerror(TLS_ERROR_ALPN));
	return PROBE_BROKEN;
}

enum probe_progress probe_handshake(struct probe *p)
{
	enum probe_progress progress;
	long verdict;
	int ret;

	errno = 0;
	ret = SSL_do_handshake(p->ssl);
	if (ret == 1)
		return check_alpn(p);
	progress = progress_of_ssl(p, ret);
	if (progress != PROBE_BROKEN)
		return progress;
	verdict = SSL_get_verify_mode(p->ssl) != SSL_VERIFY_NONE ? SSL_get_verify_result(p->ssl)
								 : X509_V_OK;
	p->result.status = verdict == X509_V_OK ? CHECK_L6RESPONSE : CHECK_L6CERTIFICATE;
	if (verdict != X509_V_OK && !p->plan->backend_tls)
		probe_detail(p, X509_verify_cert_error_string(verdict));
	return PROBE_BROKEN;
}

void probe_shutdown_tls(struct probe *p)
{
	if (!p->ssl || !SSL_is_init_finished(p->ssl))
		return;
	SSL_shutdown(p->ssl);
	ERR_clear_error();
}
