# The rules for `contrib/build-deb --portable`: one package for Debian 12 and 13 and Ubuntu 22.04 and 24.04.

# These libraries have another soname or are too old on one of the systems, so they are linked statically.
static_packages = libconfig-dev libbpf-dev libngtcp2-dev libnghttp3-dev
configure_options = CONFIG_LIBS=-l:libconfig.a BPF_LIBS='-l:libbpf.a -lelf -lz' \
	HTTP3_LIBS='-l:libngtcp2_crypto_gnutls.a -l:libngtcp2.a -l:libnghttp3.a -lgnutls' \
	JANSSON_LIBS=$(CURDIR)/debian/jansson.so
built_using = dpkg-query -W -f '$${source:Package} (= $${source:Version})\n' $(static_packages:=:$(DEB_HOST_ARCH))
licenses = debian/aegislb/usr/share/doc/aegislb/static-libraries

# Ubuntu 22.04's jansson has no symbol versions, and the loader would warn about that at each start. Linking against
# a stub with the same names avoids the versions. The stub is not installed.
execute_before_dh_auto_configure:
	$(DEB_HOST_GNU_TYPE)-nm -D --defined-only /usr/lib/$(DEB_HOST_MULTIARCH)/libjansson.so | \
		sed -n 's/.* T \([a-z_0-9]*\).*/void \1(void) {}/p' | \
		$(DEB_HOST_GNU_TYPE)-gcc -shared -Wl,-soname,libjansson.so.4 -o debian/jansson.so -x c -

execute_before_dh_installdocs:
	mkdir -p $(licenses)
	$(built_using) >$(licenses)/versions
	for name in $(static_packages:-dev=); do cp /usr/share/doc/$$name-dev/copyright $(licenses)/$$name.copyright || exit; done

override_dh_shlibdeps:
	dh_shlibdeps -- -Ldebian/portable.shlibs

override_dh_gencontrol:
	dh_gencontrol -- -DBuilt-Using="$$($(built_using) | paste -sd, | sed 's/,/, /g')"
