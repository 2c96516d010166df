# Each test checks that an alert waits for its delay, fires for the right series only, and resolves.
rule_files: [rules.yml]
evaluation_interval: 1m
tests:
  - name: a node that is down, and one that restarts
    interval: 1m
    input_series:
      - series: 'up{instance="a", job="aegislb"}'
        values: 0x9 1x20
      - series: 'up{instance="b", job="aegislb"}'
        values: 1 0 0 1x27
    alert_rule_test:
      - {alertname: AegislbNodeDown, eval_time: 1m}
      - alertname: AegislbNodeDown
        eval_time: 2m
        exp_alerts:
          - exp_labels: {instance: a, job: aegislb, severity: critical}
            exp_annotations: {summary: "Prometheus cannot scrape a"}
      - {alertname: AegislbNodeDown, eval_time: 30m}

  - name: a backend without servers
    interval: 1m
    input_series:
      - series: 'aegislb_backend_servers_usable{instance="a", backend="app"}'
        values: 0x9 2x20
      - series: 'aegislb_backend_servers_usable{instance="a", backend="db"}'
        values: 1x30
    alert_rule_test:
      - {alertname: AegislbBackendDown, eval_time: 1m}
      - alertname: AegislbBackendDown
        eval_time: 2m
        exp_alerts:
          - exp_labels: {instance: a, backend: app, severity: critical}
            exp_annotations: {summary: "app has no usable server on a"}
      - {alertname: AegislbBackendDown, eval_time: 30m}

  - name: a server that is down
    interval: 1m
    input_series:
      - series: 'aegislb_server_up{instance="a", backend="app", server="s1"}'
        values: 0x9 1x20
      - series: 'aegislb_server_up{instance="a", backend="app", server="s2"}'
        values: 1x30
    alert_rule_test:
      - {alertname: AegislbServerDown, eval_time: 1m}
      - alertname: AegislbServerDown
        eval_time: 2m
        exp_alerts:
          - exp_labels: {instance: a, backend: app, server: s1, severity: warning}
            exp_annotations: {summary: "app/s1 is down on a"}
      - {alertname: AegislbServerDown, eval_time: 30m}

  - name: a listed problem, but no notice and no kind that has its own rule
    interval: 1m
    input_series:
      - series: 'aegislb_problem{instance="a", severity="critical", kind="bird_down", subject="lb-01"}'
        values: 1x9 stale
      - series: 'aegislb_problem{instance="a", severity="notice", kind="running_as_root", subject="lb-01"}'
        values: 1x30
      - series: 'aegislb_problem{instance="a", severity="critical", kind="backend_down", subject="app"}'
        values: 1x30
      - series: 'aegislb_problem{instance="a", severity="warning", kind="certificate", subject="/a.pem"}'
        values: 1x19 stale
      - series: 'aegislb_problem{instance="b", severity="warning", kind="member_certificate", subject="a.test"}'
        values: 1x19 stale
    alert_rule_test:
      - {alertname: AegislbProblem, eval_time: 1m}
      - alertname: AegislbProblem
        eval_time: 2m
        exp_alerts:
          - exp_labels: {instance: a, severity: critical, kind: bird_down, subject: lb-01}
            exp_annotations: {summary: "bird_down: lb-01 on a; see `aegisctl diagnose --check`"}
      - {alertname: AegislbProblem, eval_time: 11m}
      - {alertname: AegislbCertificate, eval_time: 9m}
      - alertname: AegislbCertificate
        eval_time: 10m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning, kind: certificate, subject: /a.pem}
            exp_annotations: {summary: "The certificate /a.pem on a expires soon or is not valid"}
      - {alertname: AegislbCertificate, eval_time: 30m}

  - name: 5xx at 11 %, at 9 % and without traffic
    interval: 1m
    input_series:
      - series: 'aegislb_backend_responses_total{instance="a", backend="app", code="2xx"}'
        values: 0+89x30
      - series: 'aegislb_backend_responses_total{instance="a", backend="app", code="5xx"}'
        values: 0+11x10 110x19
      - series: 'aegislb_backend_responses_total{instance="a", backend="db", code="2xx"}'
        values: 0+91x30
      - series: 'aegislb_backend_responses_total{instance="a", backend="db", code="5xx"}'
        values: 0+9x30
      - series: 'aegislb_backend_responses_total{instance="a", backend="idle", code="5xx"}'
        values: 7x30
    alert_rule_test:
      - {alertname: AegislbHigh5xxRate, eval_time: 5m}
      - alertname: AegislbHigh5xxRate
        eval_time: 6m
        exp_alerts:
          - exp_labels: {instance: a, backend: app, severity: critical}
            exp_annotations: {summary: "11% of the responses of app are 5xx on a"}
      - {alertname: AegislbHigh5xxRate, eval_time: 30m}

  - name: slow HTTP, fast HTTP and slow TCP
    interval: 1m
    input_series:
      - series: 'aegislb_backend_first_byte_seconds_bucket{instance="a", backend="app", le="0.262144"}'
        values: 0x20 0+600x10
      - series: 'aegislb_backend_first_byte_seconds_bucket{instance="a", backend="app", le="1.048576"}'
        values: 0+60x20 1200+600x10
      - series: 'aegislb_backend_first_byte_seconds_bucket{instance="a", backend="app", le="+Inf"}'
        values: 0+60x20 1200+600x10
      - series: 'aegislb_backend_first_byte_seconds_bucket{instance="a", backend="fast", le="0.262144"}'
        values: 0+60x30
      - series: 'aegislb_backend_first_byte_seconds_bucket{instance="a", backend="fast", le="1.048576"}'
        values: 0+60x30
      - series: 'aegislb_backend_first_byte_seconds_bucket{instance="a", backend="fast", le="+Inf"}'
        values: 0+60x30
      - series: 'aegislb_backend_first_byte_seconds_bucket{instance="a", backend="tcp", le="0.262144"}'
        values: 0x20 0+600x10
      - series: 'aegislb_backend_first_byte_seconds_bucket{instance="a", backend="tcp", le="1.048576"}'
        values: 0+60x20 1200+600x10
      - series: 'aegislb_backend_first_byte_seconds_bucket{instance="a", backend="tcp", le="+Inf"}'
        values: 0+60x20 1200+600x10
      - series: 'aegislb_backend_responses_total{instance="a", backend="app", code="2xx"}'
        values: 0+60x30
      - series: 'aegislb_backend_responses_total{instance="a", backend="fast", code="2xx"}'
        values: 0+60x30
    alert_rule_test:
      - {alertname: AegislbSlowResponses, eval_time: 10m}
      - alertname: AegislbSlowResponses
        eval_time: 11m
        exp_alerts:
          - exp_labels: {instance: a, backend: app, severity: warning}
            exp_annotations: {summary: "The p95 time to first byte of app is above 500 ms on a"}
      - {alertname: AegislbSlowResponses, eval_time: 30m}

  - name: round trips to servers, clients and members
    interval: 1m
    input_series:
      - series: 'aegislb_backend_tcp_round_trip_seconds_bucket{instance="a", backend="app", le="0.262144"}'
        values: 0x20 0+600x10
      - series: 'aegislb_backend_tcp_round_trip_seconds_bucket{instance="a", backend="app", le="1.048576"}'
        values: 0+60x20 1200+600x10
      - series: 'aegislb_backend_tcp_round_trip_seconds_bucket{instance="a", backend="app", le="+Inf"}'
        values: 0+60x20 1200+600x10
      - series: 'aegislb_listener_tcp_round_trip_seconds_bucket{instance="a", listener="web", le="0.262144"}'
        values: 0x20 0+600x10
      - series: 'aegislb_listener_tcp_round_trip_seconds_bucket{instance="a", listener="web", le="1.048576"}'
        values: 0+60x20 1200+600x10
      - series: 'aegislb_listener_tcp_round_trip_seconds_bucket{instance="a", listener="web", le="+Inf"}'
        values: 0+60x20 1200+600x10
      - series: 'aegislb_cluster_member_rtt_seconds{instance="a", member="far"}'
        values: 0.1 0.51x19 0.1x9
      - series: 'aegislb_cluster_member_rtt_seconds{instance="a", member="near"}'
        values: 0.49x30
    alert_rule_test:
      - {alertname: AegislbHighNetworkLatency, eval_time: 10m}
      - alertname: AegislbHighNetworkLatency
        eval_time: 11m
        exp_alerts:
          - exp_labels: {instance: a, backend: app, severity: warning}
            exp_annotations: {summary: "The round-trip time of app is above 500 ms on a"}
          - exp_labels: {instance: a, listener: web, severity: warning}
            exp_annotations: {summary: "The round-trip time of web is above 500 ms on a"}
          - exp_labels: {instance: a, member: far, severity: warning}
            exp_annotations: {summary: "The round-trip time of far is above 500 ms on a"}
      - {alertname: AegislbHighNetworkLatency, eval_time: 30m}

  - name: bandwidth at 84 %, at 78 % and on loopback
    interval: 1m
    input_series:
      - series: 'aegislb_interface_bytes_total{instance="a", interface="eth0", direction="out"}'
        values: 0+6300000000x20 126000000000x9
      - series: 'aegislb_interface_bytes_total{instance="a", interface="eth0", direction="in"}'
        values: 0+5850000000x30
      - series: 'aegislb_interface_bytes_total{instance="a", interface="lo", direction="in"}'
        values: 0+9000000000x30
    alert_rule_test:
      - {alertname: AegislbHighBandwidth, eval_time: 16m}
      - alertname: AegislbHighBandwidth
        eval_time: 17m
        exp_alerts:
          - exp_labels: {instance: a, interface: eth0, direction: out, severity: warning}
            exp_annotations: {summary: "eth0 (out) uses 84% of its capacity on a"}
      - {alertname: AegislbHighBandwidth, eval_time: 30m}
