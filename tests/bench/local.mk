# The benchmark. Nothing of it is built or run by `make` or `make check`.
bench_programs = tests/bench/load tests/bench/sink tests/bench/floor tests/bench/ask tests/bench/answer
cluster_programs = tests/bench/forge tests/bench/load tests/bench/sink tests/e2e/knock
EXTRA_PROGRAMS += $(bench_programs) tests/bench/forge tests/bench/line tests/bench/networks
CLEANFILES += $(bench_programs) tests/bench/forge tests/bench/line tests/bench/networks bench-kept.json bench-report.md

bench_talk = tests/bench/exchange.c tests/bench/exchange.h tests/bench/hello.c tests/bench/hello.h
tests_bench_load_SOURCES = tests/bench/load.c $(bench_talk)
tests_bench_load_LDADD = lib/libbase.a
tests_bench_sink_SOURCES = tests/bench/sink.c $(bench_talk)
tests_bench_sink_LDADD = lib/libbase.a
tests_bench_floor_SOURCES = tests/bench/floor.c
tests_bench_ask_SOURCES = tests/bench/ask.c tests/bench/web.c tests/bench/web.h
tests_bench_ask_CFLAGS = $(AM_CFLAGS) $(OPENSSL_CFLAGS)
tests_bench_ask_LDADD = $(OPENSSL_LIBS)
tests_bench_answer_SOURCES = tests/bench/answer.c tests/bench/web.c tests/bench/web.h
tests_bench_answer_CFLAGS = $(AM_CFLAGS) $(OPENSSL_CFLAGS)
tests_bench_answer_LDADD = $(OPENSSL_LIBS)
tests_bench_line_SOURCES = tests/bench/line.c
tests_bench_networks_SOURCES = tests/bench/networks.c
tests_bench_networks_LDADD = $(ALL_ARCHIVES)
tests_bench_forge_SOURCES = tests/bench/forge.c
tests_bench_forge_LDADD = lib/libbase.a

# BENCH adds options: make bench BENCH='--only W1,W3 --peers floor,haproxy,aegislb --calls --json bench.json'
run_bench = $(PYTHON3) -B $(srcdir)/tests/bench/bench.py --aegislb '$(abs_builddir)/aegislb' \
	--programs '$(abs_builddir)/tests/bench'
run_bench_pair = $(PYTHON3) -B $(srcdir)/tests/bench/half_broken_pair.py --aegislb '$(abs_builddir)/aegislb'
# The table of bench-pair needs root, and does not take the options of bench.py.
bench: all $(bench_programs)
	$(run_bench) $(BENCH)
	set -- $(BENCH); if [ $$# -eq 0 ] && [ "$$(id -u)" -eq 0 ]; then $(run_bench_pair); fi
# Writes the full output to bench-report.md. Results for the same binary are reused from bench-kept.json.
bench-report: all $(bench_programs)
	$(run_bench) --rounds 15 --size 0.3 --calls --profile --keep bench-kept.json \
		--write bench-report.md $(BENCH)
bench-quick: all $(bench_programs)
	$(run_bench) --quick $(BENCH)
# Instruction counts, relative to another build: make bench-instructions BENCH=/path/to/old/aegislb
bench-instructions: all $(bench_programs)
	$(PYTHON3) -B $(srcdir)/tests/bench/instructions.py --programs '$(abs_builddir)/tests/bench' \
		$(BENCH) '$(abs_builddir)/aegislb'
# The cluster, beside keepalived and serf: make bench-cluster BENCH='--only kill,cut --peers aegislb,keepalived'
bench-cluster: all $(cluster_programs)
	$(PYTHON3) -B $(srcdir)/tests/bench/cluster.py --aegislb '$(abs_builddir)/aegislb' \
		--programs '$(abs_builddir)/tests/bench' $(BENCH)
# Connection mirroring, beside HAProxy with splicing
bench-mirror: all tests/bench/load tests/bench/sink
	$(PYTHON3) -B $(srcdir)/tests/bench/mirror.py --aegislb '$(abs_builddir)/aegislb' \
		--programs '$(abs_builddir)/tests/bench' $(BENCH)
# Transfers over a long line, beside HAProxy, nginx and Caddy
bench-distance: all tests/bench/line
	$(PYTHON3) -B $(srcdir)/tests/bench/distance.py --aegislb '$(abs_builddir)/aegislb' \
		--programs '$(abs_builddir)/tests/bench' $(BENCH)
# Single page loads with pauses, beside HAProxy, nginx and Caddy
bench-page-load: all tests/bench/line
	$(PYTHON3) -B $(srcdir)/tests/bench/page_load.py --aegislb '$(abs_builddir)/aegislb' \
		--programs '$(abs_builddir)/tests/bench' $(BENCH)
# Downloads through two tiers, mirrored and not mirrored
bench-mirror-speed: all tests/bench/line
	$(PYTHON3) -B $(srcdir)/tests/bench/mirror_speed.py --aegislb '$(abs_builddir)/aegislb' \
		--programs '$(abs_builddir)/tests/bench' $(BENCH)
# Failed requests while a server is half broken, beside HAProxy, nginx and Caddy
bench-half-broken: all
	$(PYTHON3) -B $(srcdir)/tests/bench/half_broken.py --aegislb '$(abs_builddir)/aegislb' $(BENCH)
# Lost requests while one copy of an application is broken, in a pair and beside HAProxy
bench-pair: all
	$(run_bench_pair) $(BENCH)
# Failed requests while an application restarts, beside Traefik and Caddy
bench-restart: all
	$(PYTHON3) -B $(srcdir)/tests/bench/restart.py --aegislb '$(abs_builddir)/aegislb' $(BENCH)
# CPU time of a failover pair with 400 and with 4,000 sites
bench-sites: all
	$(PYTHON3) -B $(srcdir)/tests/bench/many_sites.py '$(abs_builddir)' $(BENCH)
# CPU time of a node without clients, optionally beside another build: make bench-idle BENCH='--old /path/to/aegislb'
bench-idle: all
	$(PYTHON3) -B $(srcdir)/tests/bench/idle.py '$(abs_builddir)/aegislb' $(BENCH)
.PHONY: bench-idle
EXTRA_DIST += tests/bench/idle.py
# CPU time of serving files, beside nginx behind aegislb and beside Caddy
bench-files: all
	$(PYTHON3) -B $(srcdir)/tests/bench/static_files.py --aegislb '$(abs_builddir)/aegislb' $(BENCH)
.PHONY: bench-files
EXTRA_DIST += tests/bench/static_files.py
# Compression, chunked responses, uploads, logins, connection pools and statistics, beside HAProxy, nginx and Caddy
bench-scenarios: all
	$(PYTHON3) -B $(srcdir)/tests/bench/scenarios.py --aegislb '$(abs_builddir)/aegislb' $(BENCH)
.PHONY: bench-scenarios
EXTRA_DIST += tests/bench/scenarios.py tests/bench/scenarios_configs.py tests/bench/scenarios_server.py \
	tests/bench/scenarios_workloads.py
# Lookups in long `allow` and `deny` lists
bench-networks: tests/bench/networks
	tests/bench/networks
.PHONY: bench bench-networks bench-sites bench-report bench-quick bench-instructions bench-cluster bench-mirror bench-mirror-speed bench-distance bench-page-load bench-half-broken bench-pair bench-restart

EXTRA_DIST += tests/bench/README tests/bench/bench.py tests/bench/cluster.py tests/bench/cluster_table.py tests/bench/growth.py tests/bench/measure.py tests/bench/peers.py \
	tests/bench/features.py tests/bench/instructions.py tests/bench/process.py tests/bench/report.py tests/bench/rivals.py tests/bench/watch.py tests/bench/workloads.py \
	tests/bench/browser.py tests/bench/http_clients.py tests/bench/http_measure.py tests/bench/idle_clients.py tests/bench/traefik.py \
	tests/bench/distance.py tests/bench/distance_clients.py tests/bench/distance_site.py \
	tests/bench/page_load.py tests/bench/page_load_client.py \
	tests/bench/half_broken.py tests/bench/half_broken_client.py tests/bench/half_broken_configs.py tests/bench/half_broken_pair.py \
	tests/bench/half_broken_server.py tests/bench/half_broken_site.py tests/bench/many_sites.py tests/bench/sandbox.py \
	tests/bench/restart.py tests/bench/restart_app.py tests/bench/restart_configs.py \
	tests/bench/forwarding.py tests/bench/http3.py tests/bench/large_sites.py tests/bench/mirror.py tests/bench/mirror_speed.py tests/bench/verdicts.py tests/bench/RESULTS.md
