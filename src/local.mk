# Each program is its main.c and one archive, which the unit tests link too. list-sources finds the files.
noinst_LIBRARIES += src/libaegislb.a src/libctl.a src/libacme.a
ALL_ARCHIVES = src/libaegislb.a $(lib_archives) lib/libbase.a

sbin_PROGRAMS += aegislb
aegislb_SOURCES = src/main.c
aegislb_LDADD = $(ALL_ARCHIVES)

bin_PROGRAMS += aegisctl
aegisctl_SOURCES = src/ctl/main.c
aegisctl_LDADD = src/libctl.a $(lib_archives) lib/libbase.a $(YAML_LIBS)

# The daemon starts this program for each ACME job.
pkglibexec_PROGRAMS = aegislb-acme
ACME_ARCHIVES = src/libacme.a lib/libnet.a lib/liburl.a lib/libbase.a
aegislb_acme_SOURCES = src/acme/main.c
aegislb_acme_LDADD = $(ACME_ARCHIVES) $(CURL_LIBS)

# The daemon starts this program for each notification.
pkglibexec_PROGRAMS += aegislb-alert
aegislb_alert_SOURCES = src/alert/main.c
aegislb_alert_LDADD = lib/libbase.a $(CURL_LIBS)

# The keeper starts this program for each folder that is being served.
pkglibexec_PROGRAMS += aegislb-files
aegislb_files_SOURCES = src/files/main.c
aegislb_files_LDADD = $(ALL_ARCHIVES)

# The dashboard page is compiled into the program. list-sources defines web_assets.
nodist_src_libaegislb_a_SOURCES = src/dashboard.gen.c
EXTRA_DIST += $(web_assets) src/control/web/bundle.sh
CLEANFILES += src/dashboard.gen.c src/dashboard.gen.c.tmp
src/dashboard.gen.c: $(web_assets) src/control/web/bundle.sh
	@$(MKDIR_P) src
	$(AM_V_GEN)page=$$($(SHELL) $(srcdir)/src/control/web/bundle.sh) && { \
	echo '#include "control/web/dashboard.h"'; echo 'const unsigned char dashboard_html[] = {'; \
	printf '%s\n' "$$page" | od -An -v -tx1 | sed 's/ *\([0-9a-f][0-9a-f]\)/0x\1,/g'; echo '0};'; } >$@.tmp
	@mv $@.tmp $@

# So is the eBPF program of mirrored connections. It includes lib/mirror.
bpf_sources = src/runtime/mirror/program.bpf.c lib/mirror/packet.c lib/mirror/packet.h lib/mirror/rewrite.c \
	lib/mirror/rewrite.h lib/mirror/slot.h
EXTRA_DIST += src/runtime/mirror/program.bpf.c
CLEANFILES += src/mirror.gen.c src/mirror.gen.c.tmp src/mirror.bpf.o
if HAVE_MIRROR
nodist_src_libaegislb_a_SOURCES += src/mirror.gen.c
endif
src/mirror.gen.c: $(bpf_sources)
	@$(MKDIR_P) src
	$(AM_V_GEN)$(CLANG) -target bpf -mcpu=v2 -O2 -g -ffreestanding -Wall -Wextra -I$(srcdir)/lib $(BPF_INCLUDES) \
	-ffile-prefix-map=$(srcdir)=. -fdebug-compilation-dir=. -c $(srcdir)/src/runtime/mirror/program.bpf.c -o src/mirror.bpf.o
	@{ echo '#include "runtime/mirror/program.h"'; echo '_Alignas(8) const unsigned char mirror_program[] = {'; \
	od -An -v -tx1 src/mirror.bpf.o | sed 's/ *\([0-9a-f][0-9a-f]\)/0x\1,/g'; \
	echo '}; const size_t mirror_program_size = sizeof(mirror_program);'; } >$@.tmp
	@mv $@.tmp $@

# The challenge page is compiled in too, as a string with its script inserted.
challenge = src/data/middleware/challenge
nodist_src_libaegislb_a_SOURCES += src/challenge.gen.c
EXTRA_DIST += $(challenge).html $(challenge).js
CLEANFILES += src/challenge.gen.c src/challenge.gen.c.tmp
src/challenge.gen.c: $(challenge).html $(challenge).js
	@$(MKDIR_P) src
	$(AM_V_GEN){ echo '#include "data/middleware/challenge_page.h"'; \
	echo 'const unsigned char challenge_page[] = {'; \
	sed -e '/@SCRIPT[@]/{r $(srcdir)/$(challenge).js' -e 'd;}' $(srcdir)/$(challenge).html | \
	od -An -v -tx1 | sed 's/ *\([0-9a-f][0-9a-f]\)/0x\1,/g'; echo '0};'; } >$@.tmp
	@mv $@.tmp $@

# The tables of middleware types. list-sources defines middleware_sources.
middleware_tables = src/middleware_types.gen.c src/middleware_hooks.gen.c
nodist_src_libaegislb_a_SOURCES += $(middleware_tables)
EXTRA_DIST += src/config/middleware/list-types.sh
CLEANFILES += $(middleware_tables)
$(middleware_tables): src/config/middleware/list-types.sh $(middleware_sources) Makefile
	@$(MKDIR_P) src
	$(AM_V_GEN)$(SHELL) $(srcdir)/src/config/middleware/list-types.sh $(@:src/middleware_%.gen.c=%) >$@.tmp
	@mv $@.tmp $@

# The build's version is rewritten only when it changes, so a commit recompiles this one file. No temporary file
# is used, because contrib/check runs two makes in one folder.
nodist_src_libaegislb_a_SOURCES += src/build.gen.c
nodist_src_libctl_a_SOURCES = src/build.gen.c
EXTRA_DIST += src/build-id.sh
CLEANFILES += src/build.gen.c
src/build.gen.c: always
	@$(MKDIR_P) src
	@id=$$($(SHELL) $(srcdir)/src/build-id.sh) && \
	text=$$(printf '#include "base/build.h"\nconst char build_version[] = "%.31s";' "$(PACKAGE_VERSION)+$$id") && \
	{ echo "$$text" | cmp -s - $@ || echo "$$text" >$@; }
.PHONY: always
always:
dist-hook:
	$(SHELL) $(srcdir)/src/build-id.sh >$(distdir)/BUILD-ID

# `aegisctl help KIND` prints the daemon's PROBLEM_KIND rows.
nodist_src_libctl_a_SOURCES += src/problem_kinds.gen.c
EXTRA_DIST += src/ctl/topics/problem-kinds.sh
CLEANFILES += src/problem_kinds.gen.c src/problem_kinds.gen.c.tmp
src/problem_kinds.gen.c: src/ctl/topics/problem-kinds.sh $(src_libaegislb_a_SOURCES)
	@$(MKDIR_P) src
	$(AM_V_GEN)$(SHELL) $(srcdir)/src/ctl/topics/problem-kinds.sh >$@.tmp
	@mv $@.tmp $@
