# The fuzz targets: see README. list-sources finds them.

fuzz_targets = tests/fuzz/fuzz_worker
if FUZZ
FUZZ_MAIN =
FUZZ_LINK = $(AM_LDFLAGS) -fsanitize=fuzzer
else
FUZZ_MAIN = tests/fuzz/replay.c
FUZZ_LINK = $(AM_LDFLAGS)
TESTS += $(fuzz_targets)
endif
check_PROGRAMS += $(fuzz_targets)
EXTRA_DIST += tests/fuzz/README tests/fuzz/replay.c tests/fuzz/run.sh tests/fuzz/corpus

tests_fuzz_fuzz_worker_SOURCES = tests/fuzz/fuzz_worker.c $(fuzz_worker_parts) $(FUZZ_MAIN)
tests_fuzz_fuzz_worker_LDFLAGS = $(FUZZ_LINK) $(fuzz_worker_wraps)
tests_fuzz_fuzz_worker_LDADD = $(ALL_ARCHIVES)

# Mutates real cluster traffic. It needs no fuzzer, so every build has it.
TESTS += tests/fuzz/mutate_cluster
check_PROGRAMS += tests/fuzz/mutate_cluster
tests_fuzz_mutate_cluster_SOURCES = tests/fuzz/mutate_cluster.c
tests_fuzz_mutate_cluster_LDADD = tests/unit/libfixtures.a lib/libgossip.a lib/libseal.a lib/libbase.a

FUZZ_SECONDS = 60
fuzz: $(fuzz_targets)
	FUZZ_SECONDS=$(FUZZ_SECONDS) $(SHELL) $(srcdir)/tests/fuzz/run.sh $(srcdir)/tests/fuzz/corpus $(fuzz_targets)
.PHONY: fuzz
