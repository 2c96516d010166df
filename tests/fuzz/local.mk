# Fuzz targets: tests/fuzz/fuzz_NAME.c holds LLVMFuzzerTestOneInput, which asserts properties with BUG_ON, and
# tests/fuzz/corpus/NAME/ the inputs worth keeping. `make check` replays the corpora with an ordinary main; configured
# with `CC=clang --enable-fuzz --enable-sanitize=address,undefined`, `make fuzz FUZZ_SECONDS=600` looks for new ones.
#
# list-sources finds the targets.

fuzz_targets =
if FUZZ
FUZZ_MAIN =
FUZZ_LINK = $(AM_LDFLAGS) -fsanitize=fuzzer
else
FUZZ_MAIN = tests/fuzz/replay.c
FUZZ_LINK = $(AM_LDFLAGS)
TESTS += $(fuzz_targets)
endif
check_PROGRAMS += $(fuzz_targets)
EXTRA_DIST += tests/fuzz/replay.c tests/fuzz/run.sh tests/fuzz/corpus

# Mutates real cluster traffic. It needs no fuzzer, so every build has it.
TESTS += tests/fuzz/mutate_cluster
check_PROGRAMS += tests/fuzz/mutate_cluster
tests_fuzz_mutate_cluster_SOURCES = tests/fuzz/mutate_cluster.c
tests_fuzz_mutate_cluster_LDADD = tests/unit/libfixtures.a lib/libgossip.a lib/libseal.a lib/libbase.a

FUZZ_SECONDS = 60
fuzz: $(fuzz_targets)
	FUZZ_SECONDS=$(FUZZ_SECONDS) $(SHELL) $(srcdir)/tests/fuzz/run.sh $(srcdir)/tests/fuzz/corpus $(fuzz_targets)
.PHONY: fuzz
