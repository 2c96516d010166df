"""HAProxy files for test_import_haproxy.py, each with requests and their expected results.

A request is "[FLAG...] METHOD URL [NAME:VALUE...]". The flag "outside" sends it from 10.10.10.104 in place of
10.10.10.50, "proxy" sends a PROXY header first, "cert" presents a client certificate, and "acme" offers
that protocol by ALPN. The expected result is the name of the server that responds, a status, or "closed".
@a, @b and @c are HTTP servers, and @s and @t use TLS.
"""

PRELUDE = """
global
    maxconn 100
    nbthread 1
defaults
    mode http
    timeout connect 60s
    timeout client 120s
    timeout server 120s
    timeout check 60s
backend a
    server a @a
backend b
    server b @b
backend c
    server c @c
backend s
    mode tcp
    server s @s
backend t
    mode tcp
    server t @t
userlist staff
    group admins users alice
    user alice insecure-password secret
    user bob password $5$example$1hZnQUwDdT66BvmsTC03JIhrKEzAutYDOw0l7rh467/
    user carol insecure-password "two words"
"""
FILES = {"nets.lst": "# office\n10.10.10.104/30\n\n192.0.2.1\n", "hosts.map": "one.test a\ntwo.test   b\n",
         "paths.map": "/api a\n/api/v2 b\n",
         "sorry.http": "HTTP/1.0 503 Sorry\r\nContent-Type: text/html\r\n\r\nback soon",
         "check.sh": '#!/bin/sh\ntest "$3:$4 $HAPROXY_SERVER_NAME" = "10.10.10.50:9002 b"\n'}
ALICE, CAROL = "Authorization:Basic+YWxpY2U6c2VjcmV0", "Authorization:Basic+Y2Fyb2w6dHdvIHdvcmRz"
WEB = "frontend web\n bind *:80\n"
SNI = "frontend sni\n mode tcp\n bind :443\n tcp-request inspect-delay 60s\n"
HELLO = " tcp-request content accept if { req_ssl_hello_type 1 }\n"

# These are only close to HAProxy in other situations, so their import exits with 1.
APPROXIMATE = {"rate_limit", "rate_limit_page", "retry_on"}

CASES: dict[str, tuple[str, dict[str, str | int]]] = {
    "hosts": (
        WEB + """
        acl one hdr(host) -i one.test www.one.test
        use_backend a if one
        use_backend b if { hdr(host) -i two.test one.test }""",
        {"GET http://one.test/": "a", "GET http://WWW.One.test/x?y": "a", "GET http://two.test/": "b",
         "GET http://three.test/": 503}),
    "host_with_port": (
        """frontend web
        bind :8080
        use_backend a if { hdr(host) -i one.test }
        use_backend b if { req.hdr(host),field(1,:) two.test }
        default_backend c""",
        {"GET http://one.test:8080/": "c", "GET http://x:8080/ Host:One.test": "a", "GET http://two.test:8080/": "b"}),
    "host_parts": (
        WEB + """
        use_backend a if { hdr_beg(host) -i api. }
        use_backend b if { hdr_end(host) -i .two.test } || { hdr_dom(host) -i corp }
        use_backend a if { hdr_reg(host) ^pr-[0-9]+\\. } or { hdr_sub(host) beta }
        default_backend c""",
        {"GET http://api.two.test/": "a", "GET http://x.y.two.test/": "b", "GET http://two.test/": "c",
         "GET http://x.corp.test/": "b", "GET http://xcorp.test/": "c", "GET http://pr-12.test/": "a",
         "GET http://mybeta.test/": "a"}),
    "first_match": (
        WEB + """
        use_backend a if { path_beg /api }
        use_backend b if { path_beg /api/v2 }
        use_backend b if { hdr(host) two.test }
        use_backend c if { path_beg /static/ } { hdr(host) two.test }
        default_backend c""",
        {"GET http://h/api/v2/x": "a", "GET http://h/api-docs": "a", "GET http://two.test/api": "a",
         "GET http://two.test/static/x": "b", "GET http://h/API": "c"}),
    "paths": (
        WEB + """
        acl static path_end -i .css .js
        acl static path_dir assets
        use_backend a if static
        use_backend b if { path /exact } or { path_reg ^/v[0-9]+/ } or { path_beg -i /Docs } or { path_sub tmp }
        default_backend c""",
        {"GET http://h/x.CSS?a": "a", "GET http://h/xcss": "c", "GET http://h/x/assets/y": "a",
         "GET http://h/myassets/y": "c", "GET http://h/exact": "b", "GET http://h/exact/": "c", "GET http://h/v2/": "b",
         "GET http://h/dOcs/": "b", "GET http://h/atmpb": "b", "GET http://h/?tmp": "c"}),
    "boolean": (
        WEB + """
        acl api path_beg /api
        acl write method POST PUT
        use_backend a if api write || !api METH_OPTIONS
        use_backend b unless api || ! METH_GET
        default_backend c""",
        {"POST http://h/api": "a", "GET http://h/api": "c", "OPTIONS http://h/": "a", "OPTIONS http://h/api": "c",
         "GET http://h/": "b", "HEAD http://h/": "b", "POST http://h/": "c"}),
    "fields": (
        WEB + """
        http-request set-header X-Version %[urlp(v)] if { urlp(v) 2 }
        use_backend a if { hdr(X-Mode) -i beta } || { cook(group) -m beg canary }
        use_backend b if { urlp(v) 2 } || { req.hdr(X-Debug) -m found }
        default_backend c""",
        {"GET http://h/ X-Mode:x,+BETA": "a", "GET http://h/ X-Mode:betamax": "c",
         "GET http://h/ Cookie:a=1;+group=canary7": "a", "GET http://h/?u=1&v=2": "b", "GET http://h/?v=22": "c",
         "GET http://h/ X-Debug:0": "b"}),
    "sources": (
        WEB + """
        http-request deny if { path_beg /admin } !{ src 10.10.10.48/255.255.255.248 }
        use_backend b if { src -f @dir/nets.lst }
        default_backend a""",
        {"GET http://h/admin": "a", "outside GET http://h/admin": 403, "outside GET http://h/": "b"}),
    "allow_then_deny": (
        WEB + """
        redirect location /moved if { path /public/old }
        http-request allow if { path_beg /public }
        http-request set-header X-Checked yes
        http-request deny deny_status 404 unless { src 10.10.10.50 }
        default_backend a""",
        {"outside GET http://h/public/x": "a", "outside GET http://h/public/old": 302, "outside GET http://h/": 404,
         "GET http://h/": "a"}),
    "backend_rules": (
        WEB + """
        use_backend guarded if { path_beg /g }
        default_backend a
        backend guarded
        http-request deny if METH_POST
        redirect prefix http://other.test code 307 if { path_end .old }
        server b @b""",
        {"POST http://h/g": 403, "POST http://h/": "a", "GET http://h/g.old?q": 307, "GET http://h/g": "b"}),
    "to_https": (
        WEB + """
        bind *:443 ssl crt @pem
        http-request set-header X-Scheme https if { ssl_fc }
        redirect scheme https code 301 if !{ ssl_fc } !{ path_beg /.well-known/ }
        http-response set-header Strict-Transport-Security max-age=60 if { ssl_fc }
        default_backend a""",
        {"GET http://aegisagent.ai/x?y=1": 301, "GET http://aegisagent.ai/.well-known/a": "a",
         "GET https://aegisagent.ai/x": "a"}),
    "redirects": (
        """frontend web
        bind :8080
        http-request redirect location https://%[hdr(host)]/login code 303 if { path /a }
        http-request redirect prefix /new drop-query if { path /b }
        http-request redirect scheme https if { path /c }
        redirect location /d?x=%20 set-cookie seen=1 if { path /d }""",
        {"GET http://h:8080/a?q": 303, "POST http://h:8080/b?q": 302, "POST http://h:8080/c?q": 302,
         "GET http://h:8080/d": 302}),
    "responses": (
        WEB + """
        monitor-uri /ping
        http-request return status 418 content-type text/x string "a\\n\\"b\\" \\${X}" hdr X-Pot 1 if METH_POST
        http-request deny""",
        {"GET http://h/ping": 200, "POST http://h/": 418, "GET http://h/ping/x": 403}),
    "request_headers": (
        WEB + """
        http-request set-header X-One 1
        http-request del-header X-Secret
        http-request set-header X-From %[src]:%[dst_port]%[path]{x}
        http-request set-header X-Two 2 if { path_beg /two }
        http-request set-header X-One again if { hdr(X-Flag) on }
        use_backend inner if { hdr(X-Two) 2 }
        default_backend a
        backend inner
        option forwardfor header X-Client
        http-request del-header X-One
        http-request set-header Host inner.test
        server b @b""",
        {"GET http://h/ X-Secret:1 X-One:forged": "a", "GET http://h/two X-Flag:on": "b",
         "GET http://h/ X-Flag:on": "a", "GET http://h/ X-Two:2": "b"}),
    "default_header": (
        WEB + """
        acl missing req.hdr_cnt(X-Scheme) eq 0
        http-request add-header X-Scheme http if missing
        http-request deny if missing
        use_backend b if { hdr_cnt(X-Other) gt 0 }
        default_backend a""",
        {"GET http://h/": "a", "GET http://h/ X-Scheme:own X-Other:1": "b"}),
    "response_headers": (
        WEB + """
        http-response set-header X-Layer front
        http-response del-header X-Internal
        http-after-response set-header X-Always 1
        http-request deny if { path /no }
        default_backend inner
        backend inner
        http-response set-header X-Layer back
        http-response add-header X-Back 1
        server a @a""",
        {"GET http://h/": "a", "GET http://h/no": 403}),
    "replace_path": (
        """listen web
        bind :80
        http-request replace-path /api(/)?(.*) /\\2
        http-request replace-path ^/old/([0-9]+) /item/\\1
        server a @a""",
        {"GET http://h/api/x?q=/api": "a", "GET http://h/api": "a", "GET http://h/x/api/y": "a",
         "GET http://h/api/old/12/z": "a", "GET http://h/other": "a"}),
    "set_path": (
        WEB + """
        use_backend prefixed if { path_beg /p }
        use_backend stripped if { path_beg /s }
        backend prefixed
        http-request set-path /app%[path]
        server a @a
        backend stripped
        http-request set-path "%[path,regsub(^/s/,/)]"
        server b @b""",
        {"GET http://h/p/1?q": "a", "GET http://h/s/s/1?q": "b"}),
    "auth": (
        WEB + """
        acl ok http_auth(staff)
        http-request auth realm Staff if { path_beg /private } !ok
        http-request deny if { path_end .bak }
        default_backend a""",
        {"GET http://h/": "a", "GET http://h/private": 401, f"GET http://h/private {CAROL}": "a",
         "GET http://h/private Authorization:Basic+YWxpY2U6bm8=": 401, "GET http://h/private.bak": 401,
         f"GET http://h/private.bak {ALICE}": 403}),
    "auth_before_return": (
        WEB + """
        http-request auth unless { http_auth(staff) }
        http-request return status 418 content-type text/x string a hdr X-Secret 1""",
        {"GET http://h/": 401, f"GET http://h/ {ALICE}": 418}),
    "auth_groups": (
        WEB + """
        http-request auth unless { http_auth_group(staff) admins } || { src 10.10.10.50 }
        http-request del-header Authorization
        default_backend a""",
        {"GET http://h/": "a", f"outside GET http://h/ {ALICE}": "a", f"outside GET http://h/ {CAROL}": 401}),
    "stats": (
        WEB + """
        stats uri /stats
        stats auth alice:secret
        stats realm Numbers
        default_backend a
        listen metrics
        bind :8404
        stats scope .
        stats enable""",
        {"GET http://h/stats": 401, f"GET http://h/stats {ALICE}": 200, f"GET http://h/stats;csv {ALICE}": 200,
         "GET http://h/": "a", "OPTIONS http://h/stats": "a", "GET http://h:8404/haproxy?stats": 200,
         "GET http://h:8404/": 503}),
    "rate_limit": (
        WEB + """
        stick-table type ip size 1k expire 1h store http_req_rate(1h)
        http-request track-sc0 src
        http-request deny deny_status 429 if { sc_http_req_rate(0) gt 2 }
        use_backend b if { path /2 }
        default_backend a""",
        {"GET http://h/1": "a", "GET http://h/2": "b", "GET http://h/3": 429, "outside GET http://h/4": "a"}),
    "rate_limit_page": (
        WEB + """
        errorfile 403 @dir/sorry.http
        stick-table type ip size 1k expire 1h store http_req_rate(1h)
        http-request track-sc0 src
        http-request deny if { sc_http_req_rate(0) gt 1 }
        default_backend a""",
        {"GET http://h/1": "a", "GET http://h/2": 503}),
    "errorfiles_and_errorloc": (
        """http-errors site
        errorfile 403 @dir/sorry.http
        errorfile 429 @dir/sorry.http
        """ + WEB + """
        errorloc 403 /overridden
        errorfiles site 403
        errorloc303 404 /missing
        errorloc 503 http://status.test/
        http-request deny if { path /1 }
        http-request deny deny_status 429 if { path /2 }
        http-request deny deny_status 404 if { path /3 }
        use_backend down if { path /4 }
        backend down
        server a @a disabled""",
        {"GET http://h/1": 503, "GET http://h/2": 429, "GET http://h/3": 303, "GET http://h/4": 302,
         "GET http://h/5": 302}),
    "maps": (
        WEB + """
        use_backend %[req.hdr(host),lower,map(@dir/hosts.map,c)]
        frontend paths
        bind :81
        use_backend %[path,map_beg(@dir/paths.map)]
        default_backend c""",
        {"GET http://ONE.test/": "a", "GET http://two.test/": "b", "GET http://h/": "c", "GET http://h:81/api/x": "a",
         "GET http://h:81/x": "c"}),
    "variables": (
        """global
        setenv PREFIX /env
        presetenv PREFIX /other
        frontend off
        disabled
        bind :81
        frontend web
        bind :80
        http-request set-var(txn.host) hdr(host)
        .if defined(PREFIX)
        use_backend a if { path_beg "${PREFIX}" }
        .else
        use_backend c
        .endif
        use_backend b if { var(txn.host) -m str -i two.test }""",
        {"GET http://h/env": "a", "GET http://two.test/": "b", "GET http://h/": 503, "GET http://h:81/": "closed"}),
    "ports": (
        """frontend web
        bind :81,:82
        use_backend a if { dst_port 81 }
        default_backend sorry
        backend sorry
        errorfile 503 @dir/sorry.http""",
        {"GET http://h:81/": "a", "GET http://h:82/": 503}),
    "weights": (
        """listen web
        bind :80
        server a @a weight 0
        server b @b disabled
        server c @c""",
        {"GET http://h/1": "c", "GET http://h/2": "c"}),
    "backups": (
        """listen web
        bind :80
        option httpchk
        http-check send meth GET uri /health ver HTTP/1.1 hdr Host check.test
        http-check expect ! rstatus ^5
        default-server check inter 100 fall 1
        server a @a
        server b @b backup
        server c @c backup""",
        {"sick GET http://h/1": "b", "GET http://h/2": "b", "GET http://h/3": "b"}),
    "all_down": (
        """listen web
        bind :80
        option httpchk GET /health
        server a @a check inter 100 fall 1""",
        {"sick GET http://h/": 503}),
    "server_tls": (
        """listen web
        bind :80
        server s @s ssl verify required ca-file @ca sni str(aegisagent.ai)
        listen unverified
        bind :81
        server t @t ssl verify none""",
        {"GET http://h/": "s", "GET http://h:81/": "t"}),
    "client_certificates": (
        """listen web
        bind :443 ssl crt @pem verify required ca-file @ca
        server a @a""",
        {"cert GET https://aegisagent.ai/": "a", "GET https://aegisagent.ai/": "closed"}),
    "accept_proxy": (
        """listen web
        bind :80 accept-proxy
        http-request set-header X-Source %ci
        server a @a""",
        {"proxy GET http://h/": "a", "GET http://h/": "closed"}),
    "tcp": (
        """listen plain
        mode tcp
        bind :5000
        tcp-request connection accept if { src 10.10.10.50 }
        tcp-request connection reject
        server a @a
        listen same_port
        mode tcp
        bind :9001-9002
        server any 10.10.10.50
        listen http
        bind :80
        tcp-request content reject if { src 10.10.10.104 }
        server c @c""",
        {"GET http://h:5000/": "a", "outside GET http://h:5000/": "closed", "GET http://h:9001/": "a",
         "GET http://h:9002/": "b", "GET http://h/": "c", "outside GET http://h/": "closed"}),
    "tcp_frontend_http_backend": (
        """frontend web
        mode tcp
        bind :80
        default_backend inner
        backend inner
        http-request deny if { path /no }
        server a @a""",
        {"GET http://h/": "a", "GET http://h/no": 403}),
    "sni": (
        SNI + HELLO + """
        use_backend t if { req.ssl_sni -i exact.one.test }
        use_backend s if { req.ssl_sni -m end .one.test }
        use_backend t if { req_ssl_sni -i shadowed.one.test two.test }""",
        {"GET https://exact.one.test/": "t", "GET https://shadowed.one.test/": "s", "GET https://a.b.one.test/": "s",
         "GET https://two.test/": "t", "GET https://one.test/": "closed"}),
    "sni_access": (
        SNI + """
        tcp-request content reject if { req.ssl_sni admin.test } !{ src 10.10.10.50 }
        tcp-request content accept if { req.ssl_hello_type 1 }
        use_backend t if !{ req.ssl_sni -i admin.test }
        default_backend s""",
        {"GET https://admin.test/": "s", "outside GET https://admin.test/": "closed",
         "outside GET https://x.test/": "t"}),
    "tcp_termination": (
        """frontend tls
        mode tcp
        bind :443 ssl crt @pem
        use_backend raw_b if { ssl_fc_sni code.aegisagent.ai }
        default_backend raw_a
        backend raw_a
        mode tcp
        server a @a
        backend raw_b
        mode tcp
        server b @b""",
        {"GET https://code.aegisagent.ai/": "b", "GET https://aegisagent.ai/": "a"}),
    "dst_port_in_tcp_mode": (
        """frontend range
        mode tcp
        bind :5000-5002
        use_backend s if { dst_port 5001 }
        default_backend t""",
        {"GET https://h:5000/": "t", "GET https://h:5001/": "s", "GET https://h:5002/": "t"}),
    "alpn": (
        SNI + HELLO + """
        use_backend s if { req.ssl_sni one.test }
        use_backend t if { req.ssl_alpn acme-tls/1 }
        default_backend s""",
        {"acme GET https://one.test/": "s", "acme GET https://two.test/": "t", "GET https://two.test/": "s"}),
    "strict_sni": (
        "listen web\n bind :443 ssl crt @pem strict-sni\n server a @a",
        {"GET https://aegisagent.ai/": "a", "GET https://other.test/": "closed"}),
    "stats_rules": (
        """listen metrics
        bind :8404
        stats uri /
        stats http-request allow if { src 10.10.10.50 }
        stats http-request deny if METH_POST
        stats http-request auth realm Stats unless { http_auth(staff) }""",
        {"GET http://h:8404/": 200, "outside GET http://h:8404/": 401, "outside POST http://h:8404/": 403,
         f"outside GET http://h:8404/ {ALICE}": 200, f"outside GET http://h:8404/haproxy?stats;csv {ALICE}": 200}),
    "stats_replace_defaults": (
        """defaults
        mode http
        stats uri /inherited
        listen web
        bind :80
        stats enable
        server a @a""",
        {"GET http://h/inherited": "a", "GET http://h/haproxy?stats": 200, "GET http://h/haproxy?stats;csv": 200,
         "GET http://h/haproxy?stats;up": 200, "GET http://h/haproxy/x?stats": "a"}),
    "check_replaces_defaults": (
        """defaults
        mode http
        option httpchk
        http-check send meth GET uri /
        listen web
        bind :80
        option httpchk GET /health
        server a @a check inter 100 fall 1
        server b @b check inter 100 fall 1 backup""",
        {"sick GET http://h/": "b"}),
    "external_check": (
        """global
        external-check
        insecure-fork-wanted
        listen web
        bind :80
        option external-check
        external-check command @dir/check.sh
        server a @a check inter 3s fall 1
        server b @b check inter 3s fall 1 backup""",
        {"sick GET http://h/": "b"}),
    "retry_on": (
        """listen web
        bind :80
        balance first
        option redispatch 1
        retry-on conn-failure 500
        server a @a maxconn 9
        server b @b maxconn 9""",
        {"GET http://h/": "a", "GET http://h/health": "b"}),
    "timeout": (
        """listen web
        bind :80
        timeout server 300
        server a @a""",
        {"GET http://h/never": 504}),
}
