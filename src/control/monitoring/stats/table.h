/* The `show stat` table: one row per listener, server and backend, in HAProxy's order. Cursors
 * stay valid when servers change, so a large table can be streamed. */
#ifndef CONTROL_MONITORING_STATS_TABLE_H
#define CONTROL_MONITORING_STATS_TABLE_H

#include "control/core/subsystems.h"
#include "control/monitoring/stats/column.h"
#include "net/addr.h"

/* The columns of HAProxy 2.6.12, in order. */
enum stat_column_id {
	STAT_PXNAME,
	STAT_SVNAME,
	STAT_QCUR,
	STAT_QMAX,
	STAT_SCUR,
	STAT_SMAX,
	STAT_SLIM,
	STAT_STOT,
	STAT_BIN,
	STAT_BOUT,
	STAT_DREQ,
	STAT_DRESP,
	STAT_EREQ,
	STAT_ECON,
	STAT_ERESP,
	STAT_WRETR,
	STAT_WREDIS,
	STAT_STATUS,
	STAT_WEIGHT,
	STAT_ACT,
	STAT_BCK,
	STAT_CHKFAIL,
	STAT_CHKDOWN,
	STAT_LASTCHG,
	STAT_DOWNTIME,
	STAT_QLIMIT,
	STAT_PID,
	STAT_IID,
	STAT_SID,
	STAT_THROTTLE,
	STAT_LBTOT,
	STAT_TRACKED,
	STAT_TYPE,
	STAT_RATE,
	STAT_RATE_LIM,
	STAT_RATE_MAX,
	STAT_CHECK_STATUS,
	STAT_CHECK_CODE,
	STAT_CHECK_DURATION,
	STAT_HRSP_1XX,
	STAT_HRSP_2XX,
	STAT_HRSP_3XX,
	STAT_HRSP_4XX,
	STAT_HRSP_5XX,
	STAT_HRSP_OTHER,
	STAT_HANAFAIL,
	STAT_REQ_RATE,
	STAT_REQ_RATE_MAX,
	STAT_REQ_TOT,
	STAT_CLI_ABRT,
	STAT_SRV_ABRT,
	STAT_COMP_IN,
	STAT_COMP_OUT,
	STAT_COMP_BYP,
	STAT_COMP_RSP,
	STAT_LASTSESS,
	STAT_LAST_CHK,
	STAT_LAST_AGT,
	STAT_QTIME,
	STAT_CTIME,
	STAT_RTIME,
	STAT_TTIME,
	STAT_AGENT_STATUS,
	STAT_AGENT_CODE,
	STAT_AGENT_DURATION,
	STAT_CHECK_DESC,
	STAT_AGENT_DESC,
	STAT_CHECK_RISE,
	STAT_CHECK_FALL,
	STAT_CHECK_HEALTH,
	STAT_AGENT_RISE,
	STAT_AGENT_FALL,
	STAT_AGENT_HEALTH,
	STAT_ADDR,
	STAT_COOKIE,
	STAT_MODE,
	STAT_ALGO,
	STAT_CONN_RATE,
	STAT_CONN_RATE_MAX,
	STAT_CONN_TOT,
	STAT_INTERCEPTED,
	STAT_DCON,
	STAT_DSES,
	STAT_WREW,
	STAT_CONNECT,
	STAT_REUSE,
	STAT_CACHE_LOOKUPS,
	STAT_CACHE_HITS,
	STAT_SRV_ICUR,
	STAT_SRC_ILIM,
	STAT_QTIME_MAX,
	STAT_CTIME_MAX,
	STAT_RTIME_MAX,
	STAT_TTIME_MAX,
	STAT_EINT,
	STAT_IDLE_CONN_CUR,
	STAT_SAFE_CONN_CUR,
	STAT_USED_CONN_CUR,
	STAT_NEED_CONN_EST,
	STAT_UWEIGHT,
	STAT_AGG_SERVER_STATUS,
	STAT_AGG_SERVER_CHECK_STATUS,
	STAT_AGG_CHECK_STATUS,
	STAT_SSL_SESS,
	STAT_SSL_REUSED_SESS,
	STAT_SSL_FAILED_HANDSHAKE,
	STAT_H2_HEADERS_RCVD,
	STAT_H2_DATA_RCVD,
	STAT_H2_SETTINGS_RCVD,
	STAT_H2_RST_STREAM_RCVD,
	STAT_H2_GOAWAY_RCVD,
	STAT_H2_DETECTED_CONN_PROTOCOL_ERRORS,
	STAT_H2_DETECTED_STRM_PROTOCOL_ERRORS,
	STAT_H2_RST_STREAM_RESP,
	STAT_H2_GOAWAY_RESP,
	STAT_H2_OPEN_CONNECTIONS,
	STAT_H2_BACKEND_OPEN_STREAMS,
	STAT_H2_TOTAL_CONNECTIONS,
	STAT_H2_BACKEND_TOTAL_STREAMS,
	STAT_H1_OPEN_CONNECTIONS,
	STAT_H1_OPEN_STREAMS,
	STAT_H1_TOTAL_CONNECTIONS,
	STAT_H1_TOTAL_STREAMS,
	STAT_H1_BYTES_IN,
	STAT_H1_BYTES_OUT,
	STAT_H1_SPLICED_BYTES_IN,
	STAT_H1_SPLICED_BYTES_OUT,
	STAT_COLUMNS
};
enum { STAT_MODULES = STAT_SSL_SESS };

extern const struct stat_column stat_columns[STAT_COLUMNS];

/* The values of the "type" column. */
enum stat_object { STAT_FRONTEND, STAT_BACKEND, STAT_SERVER };

struct stat_row {
	enum stat_object object;
	unsigned iid; /* from 1: listeners, then backends */
	unsigned sid; /* the server's number, or 0 */
	struct stat_value values[STAT_COLUMNS];
	char status[32], addr[ADDR_TEXT_MAX]; /* storage for `values` */
};

/* The arguments of `show stat IID TYPE SID`. 0 and -1 match all; `types` is a bit set of enum
 * stat_object. */
struct stat_filter {
	int iid, types, sid;
	const char *proxy; /* a name to match instead of `iid`, or NULL */
	bool up;	   /* omit servers that are down */
	bool no_maint;	   /* omit servers in maintenance */
};

extern const struct stat_filter stat_all;

struct stat_cursor {
	size_t proxy, row;
};

/* Fills the next row, which is valid until a server changes. Start with a zeroed cursor. Returns
 * false at the end. */
bool stat_next(const struct subsystems *deps, const struct stat_filter *f, struct stat_cursor *at,
	struct stat_row *ret);

/* Returns a listener's open sessions. */
uint64_t stat_listener_current(const struct subsystems *deps, unsigned listener);

void stat_header_csv(struct textbuf *out);
void stat_row_csv(const struct stat_row *row, struct textbuf *out);

enum stat_format { STAT_CSV, STAT_TYPED, STAT_JSON };

/* Set `filter` and `format`, and zero the rest. */
struct stat_table {
	struct stat_filter filter;
	enum stat_format format;
	struct stat_cursor at;
	bool begun;
};

/* Writes the next row with any header or trailer. Returns false when the table is complete. */
bool stat_table_next(const struct subsystems *deps, struct stat_table *t, struct textbuf *out);

#endif
