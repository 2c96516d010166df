"""The HAProxy keywords that the importer accepts without a comparison, by their place in test_import_keywords.py."""

VARIABLES = "capture sc-* set-log-level set-var* unset-var* track-sc*"  # a rule that reads such a value is reported
OLD_TLS = "no-sslv3 no-tlsv10 no-tlsv11"  # aegislb has none of these versions

# These change neither who is admitted, nor which server is up or chosen, nor whether a request works.
NO_EFFECT = {
    "directive": """
        chroot daemon gid uid pidfile master-worker mworker-* insecure-* harden.* set-dumpable setcap strict-limits
        ulimit-n fd-hard-limit unix-bind zero-warning expose-* grace close-spread-time
        backlog bind-process busy-polling cpu-* numa-* thread-group* nbproc noepoll nokqueue nopoll noreuseport nosplice
        fullconn max-keep-alive-queue max-spread-* spread-checks maxcomp* maxpipes maxzlibmem profiling.* tune.*
        h2-workaround-* httpclient.* limited-quic ocsp-update.* lua-prepend-path
        ssl-default-* ssl-dh-param-file ssl-engine ssl-load-extra-del-ext ssl-mode-async ssl-skip-self-issued-ca
        capture debug declare description error-log-format guid id localpeer log log-* node quiet
        load-server-state-from-file server-state-* stick-table""",
    "option": """
        contstats dontlog-normal http-ignore-probes httplog httpslog log-* logasap socket-stats tcplog
        disable-h2-upgrade http-keep-alive http-no-delay http-pretend-keepalive http-use-htx idle-close-on-response
        independ* nolinger splice-* tcp-smart-*""",
    "stats": "bind-process hide-version maxconn refresh show-* timeout",
    "server": f"""
        {OLD_TLS} allow-0rtt guid id log-proto max-reuse pool-* prefer-client-ciphers ssl-max-ver tcp-ut
        tfo no-tfo ssl-reuse no-ssl-reuse tls-tickets no-tls-tickets""" +
    # These matter only together with a setting that is reported.
    " error-limit on-error maxqueue stick non-stick resolve-prefer",
    "bind": f"""
        {OLD_TLS} allow-0rtt backlog defer-accept id mss name nice no-ca-names npn prefer-client-ciphers process shards
        tcp-ut tfo thread tls-ticket-keys transparent""",
    "http-request": f"{VARIABLES} cache-use set-nice strict-mode wait-for-handshake",
    "http-response": f"{VARIABLES} cache-store",
    "tcp-request": VARIABLES,
    "http-check": "comment",
}

# These get a note that names one of the general differences in doc/import.md.
GENERAL = {"directive": "hash-type", "timeout": "client-hs http-keep-alive server-fin", "stats": "admin",
           "balance": "uri"}

# HAProxy 2.6 refuses these. The importer reads each as a keyword that is compared.
OTHER_SPELLINGS = {
    "directive": "block clitimeout contimeout srvtimeout redisp redispatch",
    "option": "forceclose",
    "bind": "no-alpn",
}
