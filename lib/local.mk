# Each folder is one archive; list-sources finds them. tests/layering.sh checks what each may use.
lib_archives =
noinst_LIBRARIES += $(lib_archives) lib/libbase.a

# Code that computes lengths from untrusted bytes is also checked for lossy conversions.
STRICT_CFLAGS = $(AM_CFLAGS) -Wconversion

# The entries of the configuration reference are compiled in, for error messages and `aegisctl help`.
nodist_lib_libkeydoc_a_SOURCES = lib/keydoc.gen.c
EXTRA_DIST += lib/keydoc/entries.awk
CLEANFILES += lib/keydoc.gen.c lib/keydoc.gen.c.tmp
lib/keydoc.gen.c: doc/configuration.md lib/keydoc/entries.awk
	@$(MKDIR_P) lib
	$(AM_V_GEN)LC_ALL=C $(AWK) -f $(srcdir)/lib/keydoc/entries.awk $(srcdir)/doc/configuration.md >$@.tmp
	@mv $@.tmp $@

# So are the marks of secret keys, which both the daemon and aegisctl need.
nodist_lib_libkeydoc_a_SOURCES += lib/secret_keys.gen.c
EXTRA_DIST += lib/keydoc/secret_keys.awk
CLEANFILES += lib/secret_keys.gen.c lib/secret_keys.gen.c.tmp
lib/secret_keys.gen.c: lib/keydoc/secret_keys.awk $(config_sources)
	@$(MKDIR_P) lib
	$(AM_V_GEN)(cd $(srcdir) && LC_ALL=C $(AWK) -f lib/keydoc/secret_keys.awk $(config_sources)) >$@.tmp
	@mv $@.tmp $@
