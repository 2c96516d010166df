# System tests: real processes in network namespaces. `make check SYSTEM_TESTS=` leaves them out.
SYSTEM_TESTS = tests/e2e/run.sh
TESTS += $(SYSTEM_TESTS)
dist_check_SCRIPTS += tests/e2e/run.sh
EXTRA_DIST += $(e2e_files) tests/e2e/harness/labs/h3client.c tests/e2e/harness/peers/h3swarm.c
EXTRA_DIST += tests/e2e/harness/reached.c tests/e2e/harness/clock_shift.c tests/e2e/harness/slow_clock.c
EXTRA_DIST += tests/e2e/harness/labs/sandbox_probe.c tests/e2e/sandbox/outer_filter.c
EXTRA_DIST += tests/e2e/harness/labs/folder_probe.c tests/e2e/files/without_landlock.c

# A client that connects every millisecond, to measure the outage when a VIP moves.
check_PROGRAMS += tests/e2e/knock
tests_e2e_knock_SOURCES = tests/e2e/harness/peers/tcp_probe.c

# Only the system tests. PYTEST_ADDOPTS selects some of them.
check-system: all tests/e2e/knock
	@$(AM_TESTS_ENVIRONMENT) $(SHELL) $(srcdir)/tests/e2e/run.sh

# The system tests that quick.txt lists. pytest imports only their files, so they need few packages.
check-quick: all tests/e2e/knock
	@$(AM_TESTS_ENVIRONMENT) set -f; $(SHELL) $(srcdir)/tests/e2e/run.sh $$(grep -v '^#' $(srcdir)/tests/e2e/quick.txt)

# The system tests including the long ones, which load the machine and therefore run one at a time.
check-long: all tests/e2e/knock
	@$(AM_TESTS_ENVIRONMENT) AEGISLB_JOBS=0 $(SHELL) $(srcdir)/tests/e2e/run.sh --long
.PHONY: check-system check-quick check-long
