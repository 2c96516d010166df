# Unit tests mirror lib and src: tests/unit/PATH_test.c tests PATH.c. list-sources finds them.
#
# - A test with its own main() prints TAP and also runs under ThreadSanitizer. Any other test is a Criterion suite.
# - A test of lib links only its own archive and libbase, so a call out of its layer does not link.
# - A test that includes fault.h can make allocations fail. A test that defines __wrap_NAME replaces NAME.
# - Every other source file here is a fixture that any test may use.
plain_tests =
criterion_tests =
FAULT_WRAP = -Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc,--wrap=aligned_alloc
# Only Criterion refers to lazy_git.c.
CRITERION_FIXTURES = tests/unit/lazy_git.o tests/unit/libcriterion_fixtures.a tests/unit/libfixtures.a

check_LIBRARIES = tests/unit/libfixtures.a
check_PROGRAMS += $(plain_tests)
TESTS += $(plain_tests)

if HAVE_CRITERION
if !TSAN
check_LIBRARIES += tests/unit/libcriterion_fixtures.a
check_PROGRAMS += $(criterion_tests)
TESTS += $(criterion_tests)
endif
endif

EXTRA_DIST += tests/unit/lib/sni/hellos tests/unit/src/platform
