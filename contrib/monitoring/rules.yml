# Prometheus alert rules for aegislb. See doc/monitoring.md. Test with: promtool test rules rules_test.yml
groups:
  - name: aegislb
    rules:
      # The capacity of a network interface in bits per second. Set it to your link or contract rate.
      - record: aegislb:link_capacity_bits
        expr: vector(1e9)

      - alert: AegislbNodeDown
        expr: up{job="aegislb"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}"

      - alert: AegislbBackendDown
        expr: aegislb_backend_servers_usable == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.backend }} has no usable server on {{ $labels.instance }}"

      - alert: AegislbServerDown
        expr: aegislb_server_up == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.backend }}/{{ $labels.server }} is down on {{ $labels.instance }}"

      # Every fault in `show problems`, with its own severity, except those that another rule covers.
      - alert: AegislbProblem
        expr: aegislb_problem{severity!="notice", kind!~"(backend|server)_(down|errors|slow)|(member_)?certificate"}
        for: 2m
        annotations:
          summary: "{{ $labels.kind }}: {{ $labels.subject }} on {{ $labels.instance }}; see `aegisctl diagnose --check`"

      # A warning at first, and critical shortly before the expiry. A first order in progress is only a notice.
      - alert: AegislbCertificate
        expr: aegislb_problem{kind="certificate",severity!="notice"}
        for: 10m
        annotations:
          summary: "The certificate {{ $labels.subject }} on {{ $labels.instance }} expires soon or is not valid"

      - alert: AegislbHigh5xxRate
        expr: >
          sum without (code) (rate(aegislb_backend_responses_total{code="5xx"}[2m]))
          / sum without (code) (rate(aegislb_backend_responses_total[2m])) > 0.1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the responses of {{ $labels.backend }} are 5xx on {{ $labels.instance }}"

      # HTTP backends only: a TCP server may stay silent until the client sends something.
      - alert: AegislbSlowResponses
        expr: >
          histogram_quantile(0.95, rate(aegislb_backend_first_byte_seconds_bucket[2m])) > 0.5
          and ignoring (code) aegislb_backend_responses_total
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The p95 time to first byte of {{ $labels.backend }} is above 500 ms on {{ $labels.instance }}"

      - alert: AegislbHighNetworkLatency
        expr: >
          histogram_quantile(0.5, rate(aegislb_backend_tcp_round_trip_seconds_bucket[2m])) > 0.5
          or histogram_quantile(0.5, rate(aegislb_listener_tcp_round_trip_seconds_bucket[2m])) > 0.5
          or aegislb_cluster_member_rtt_seconds > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            The round-trip time of {{ $labels.backend }}{{ $labels.listener }}{{ $labels.member }}
            is above 500 ms on {{ $labels.instance }}

      - alert: AegislbHighBandwidth
        expr: >
          8 * rate(aegislb_interface_bytes_total{interface!~"lo|veth.*|docker.*|br-.*"}[2m])
          / scalar(aegislb:link_capacity_bits) > 0.8
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.interface }} ({{ $labels.direction }}) uses {{ $value | humanizePercentage }}
            of its capacity on {{ $labels.instance }}
