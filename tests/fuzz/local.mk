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

# Real traffic, changed: no fuzzer, and so in every build. `tests/fuzz/changed 10000000` is fault 14 of
# tests/bench/RESULTS.md.
TESTS += tests/fuzz/changed
check_PROGRAMS += tests/fuzz/changed
tests_fuzz_changed_SOURCES = tests/fuzz/changed.c
tests_fuzz_changed_LDADD = tests/unit/libfixtures.a lib/libgossip.a lib/libseal.a lib/libbase.a

FUZZ_SECONDS = 60
fuzz: $(fuzz_targets)
	FUZZ_SECONDS=$(FUZZ_SECONDS) $(SHELL) $(srcdir)/tests/fuzz/run.sh $(srcdir)/tests/fuzz/corpus $(fuzz_targets)
.PHONY: fuzz
