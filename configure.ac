AC_PREREQ([2.71])
AC_INIT([aegislb], [0.8.0], [], [aegislb])
AC_CONFIG_AUX_DIR([build-aux])
AC_CONFIG_SRCDIR([src/main.c])
AC_CONFIG_HEADERS([config-build.h])
AC_DEFINE([RELEASE_DATE], ["2027/01/09"], [When this version was released])
AM_INIT_AUTOMAKE([1.16 foreign subdir-objects tar-ustar no-dist-gzip dist-xz -Wall -Wno-portability])
AM_SILENT_RULES([yes])

dnl Write the source lists before automake reads them. An unchanged file keeps its time stamp.
m4_syscmd([sh list-sources >sources.mk.new && { cmp -s sources.mk.new sources.mk || cp sources.mk.new sources.mk; } && rm sources.mk.new])
m4_assert(m4_sysval == 0)

AC_USE_SYSTEM_EXTENSIONS
AC_PROG_CC
AM_PROG_AR
AC_PROG_RANLIB
AC_PROG_INSTALL
AC_PROG_SED
AC_PROG_AWK
AC_REQUIRE_AUX_FILE([tap-driver.sh])
AC_PATH_PROG([PYTHON3], [python3], [python3], [/usr/bin:$PATH])
PKG_PROG_PKG_CONFIG

AC_COMPILE_IFELSE([AC_LANG_PROGRAM([[_Static_assert(sizeof(void *) == 8, "64 bits");]])], [],
	[AC_MSG_ERROR([aegislb needs a 64-bit target, such as amd64 or arm64, but $CC builds 32-bit programs])])
AC_CHECK_FUNCS([posix_spawn_file_actions_addclosefrom_np])

AC_DEFUN([AEGIS_REQUIRE], [dnl NAME, pkg-config module, Debian package
	PKG_CHECK_MODULES([$1], [$2], [],
		[AC_MSG_ERROR([$2 is missing; on Debian or Ubuntu: apt-get install $3])])
	DEPENDENCY_CFLAGS="$DEPENDENCY_CFLAGS $$1_CFLAGS"
	LIBS="$LIBS $$1_LIBS"])
AC_SUBST([DEPENDENCY_CFLAGS])
AEGIS_REQUIRE([EVENT], [libevent_core >= 2.1.8 libevent_extra], [libevent-dev])
AEGIS_REQUIRE([CONFIG], [libconfig >= 1.5], [libconfig-dev])
AEGIS_REQUIRE([SODIUM], [libsodium >= 1.0.16], [libsodium-dev])
AEGIS_REQUIRE([OPENSSL], [openssl >= 3.0], [libssl-dev])
AEGIS_REQUIRE([JANSSON], [jansson >= 2.13], [libjansson-dev])
AEGIS_REQUIRE([IDN2], [libidn2 >= 2.0], [libidn2-dev])
AEGIS_REQUIRE([NGHTTP2], [libnghttp2 >= 1.41], [libnghttp2-dev])
AEGIS_REQUIRE([CRYPT], [libcrypt >= 4.3], [libcrypt-dev])
AEGIS_REQUIRE([ZLIB], [zlib >= 1.2.11], [zlib1g-dev])
AEGIS_REQUIRE([ZSTD], [libzstd >= 1.4.8], [libzstd-dev])
AEGIS_REQUIRE([CAPNG], [libcap-ng >= 0.7.9], [libcap-ng-dev])
AEGIS_REQUIRE([SECCOMP], [libseccomp >= 2.5], [libseccomp-dev])
AEGIS_REQUIRE([MNL], [libmnl >= 1.0.4], [libmnl-dev])
AEGIS_REQUIRE([CARES], [libcares >= 1.18], [libc-ares-dev])
AEGIS_REQUIRE([PCRE2], [libpcre2-8 >= 10.39], [libpcre2-dev])
dnl Only aegisctl links libyaml.
PKG_CHECK_MODULES([YAML], [yaml-0.1 >= 0.2], [],
	[AC_MSG_ERROR([libyaml is missing; on Debian or Ubuntu: apt-get install libyaml-dev])])
DEPENDENCY_CFLAGS="$DEPENDENCY_CFLAGS $YAML_CFLAGS"
dnl Only the programs in libexec link libcurl, so it stays out of LIBS.
PKG_CHECK_MODULES([CURL], [libcurl >= 7.68], [],
	[AC_MSG_ERROR([libcurl is missing; on Debian or Ubuntu: apt-get install libcurl4-openssl-dev])])
DEPENDENCY_CFLAGS="$DEPENDENCY_CFLAGS $CURL_CFLAGS"

AC_ARG_ENABLE([http3],
	[AS_HELP_STRING([--enable-http3], [terminate HTTP/3 (default: if ngtcp2, nghttp3 and GnuTLS are found)])],
	[], [enable_http3=auto])
http3_modules='libngtcp2 >= 1.11 libngtcp2_crypto_gnutls >= 1.11 libnghttp3 >= 1.8 gnutls >= 3.7.5'
AS_IF([test "x$enable_http3" != xno], [
	PKG_CHECK_MODULES([HTTP3], [$http3_modules], [
		AC_DEFINE([HAVE_HTTP3], [1], [Define to terminate HTTP/3])
		DEPENDENCY_CFLAGS="$DEPENDENCY_CFLAGS $HTTP3_CFLAGS"
		LIBS="$LIBS $HTTP3_LIBS"
		enable_http3=yes
	], [
		AS_IF([test "x$enable_http3" = xyes],
			[AC_MSG_ERROR([HTTP/3 needs $http3_modules; on Debian: sh contrib/packages http3])])
		enable_http3=no
	])
])

AC_ARG_ENABLE([mirror],
	[AS_HELP_STRING([--enable-mirror], [mirror TCP connections with eBPF (default: if libbpf and clang are found)])],
	[], [enable_mirror=auto])
AC_ARG_VAR([CLANG], [the compiler for the eBPF program])
AS_IF([test "x$enable_mirror" != xno], [
	AC_CHECK_PROGS([CLANG], [clang], [false])
	PKG_CHECK_MODULES([BPF], [libbpf >= 0.5], [have_mirror=yes], [have_mirror=no])
	dnl The kernel's headers need asm/types.h, which Debian keeps in a folder per architecture.
	AC_SUBST([BPF_INCLUDES], ["$BPF_CFLAGS -idirafter /usr/include/`$CC -print-multiarch 2>/dev/null`"])
	printf '#include <linux/bpf.h>\n#include <bpf/bpf_helpers.h>\n' |
		$CLANG -target bpf $BPF_INCLUDES -fsyntax-only -x c - >&AS_MESSAGE_LOG_FD 2>&1 || have_mirror=no
	AS_IF([test "x$have_mirror" = xyes], [
		AC_DEFINE([HAVE_MIRROR], [1], [Define to mirror TCP connections])
		DEPENDENCY_CFLAGS="$DEPENDENCY_CFLAGS $BPF_CFLAGS"
		LIBS="$LIBS $BPF_LIBS"
	], [test "x$enable_mirror" = xyes],
		[AC_MSG_ERROR([mirroring needs libbpf and clang; on Debian or Ubuntu: apt-get install libbpf-dev clang])])
	enable_mirror=$have_mirror
])
AM_CONDITIONAL([HAVE_MIRROR], [test "x$enable_mirror" = xyes])

AC_ARG_WITH([isal],
	[AS_HELP_STRING([--with-isal], [use ISA-L for gzip at the default level (default: if libisal is found)])],
	[], [with_isal=auto])
AS_IF([test "x$with_isal" != xno], [
	PKG_CHECK_MODULES([ISAL], [libisal >= 2.30], [
		AC_DEFINE([HAVE_ISAL], [1], [Define to use ISA-L for gzip at the default level])
		DEPENDENCY_CFLAGS="$DEPENDENCY_CFLAGS $ISAL_CFLAGS"
		LIBS="$LIBS $ISAL_LIBS"
		with_isal=yes
	], [
		AS_IF([test "x$with_isal" = xyes],
			[AC_MSG_ERROR([libisal >= 2.30 is missing; on Debian or Ubuntu: apt-get install libisal-dev])])
		with_isal=no
	])
])

AC_ARG_WITH([systemdsystemunitdir],
	[AS_HELP_STRING([--with-systemdsystemunitdir=DIR], [where the systemd unit goes (default: PREFIX/lib/systemd/system)])],
	[systemdsystemunitdir=$withval], [systemdsystemunitdir='${prefix}/lib/systemd/system'])
AC_SUBST([systemdsystemunitdir])
AC_SUBST([sysusersdir], ['${prefix}/lib/sysusers.d'])
AC_SUBST([tmpfilesdir], ['${prefix}/lib/tmpfiles.d'])

PKG_CHECK_MODULES([CRITERION], [criterion >= 2.4], [have_criterion=yes], [have_criterion=no])
AM_CONDITIONAL([HAVE_CRITERION], [test "x$have_criterion" = xyes])

AC_ARG_ENABLE([werror],
	[AS_HELP_STRING([--enable-werror], [treat compiler warnings as errors])], [], [enable_werror=no])
AC_ARG_ENABLE([sanitize],
	[AS_HELP_STRING([--enable-sanitize=LIST], [build with sanitizers, for instance address,undefined or thread])],
	[], [enable_sanitize=no])
AC_ARG_ENABLE([fuzz],
	[AS_HELP_STRING([--enable-fuzz], [build the fuzz targets with libFuzzer (needs clang)])], [], [enable_fuzz=no])

AX_CFLAGS="-std=gnu17 -pthread -Wall -Wextra -Wshadow -Wstrict-prototypes -Wmissing-prototypes -Wpointer-arith"
AX_CFLAGS="$AX_CFLAGS -Wwrite-strings -Wcast-qual -Wundef -Wformat=2 -Wvla -Wimplicit-fallthrough"
AS_IF([test "x$enable_werror" = xyes], [AX_CFLAGS="$AX_CFLAGS -Werror"])
AX_HARDEN="-fstack-protector-strong -fPIE"
AX_LDFLAGS="-pthread -pie -Wl,-z,relro -Wl,-z,now"
AS_IF([test "x$enable_sanitize" != xno], [
	dnl Some compilers define _FORTIFY_SOURCE by default, and the sanitizers do not check the fortified functions.
	AX_HARDEN="-fsanitize=$enable_sanitize -fno-omit-frame-pointer -fno-sanitize-recover=all -U_FORTIFY_SOURCE"
	AX_LDFLAGS="-pthread -fsanitize=$enable_sanitize"
	dnl Relocating ASan's tables would take a third of a short run, and the tests start thousands of processes.
	AS_CASE([$enable_sanitize], [*address*], [AX_LDFLAGS="$AX_LDFLAGS -no-pie"])
	dnl Nothing refers to lib/base/asan.c.
	AS_CASE([$enable_sanitize], [*address*], [AX_LDFLAGS="$AX_LDFLAGS -Wl,--undefined=asan_options"])
], [
	dnl glibc lowers the level to what it and the compiler support, and to 0 without optimization.
	AC_MSG_CHECKING([for the level of _FORTIFY_SOURCE])
	fortify=none
	AS_CASE(["$CPPFLAGS $CFLAGS"], [*_FORTIFY_SOURCE*], [fortify='set in CPPFLAGS or CFLAGS'], [
		for level in 3 2; do
			AC_COMPILE_IFELSE([AC_LANG_PROGRAM([[
#undef _FORTIFY_SOURCE
#define _FORTIFY_SOURCE $level
#include <string.h>
_Static_assert(__USE_FORTIFY_LEVEL == $level, "the level is supported");]])],
				[fortify=$level AX_HARDEN="$AX_HARDEN -U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=$level"; break])
		done
	])
	AC_MSG_RESULT([$fortify])
])
AS_IF([test "x$enable_fuzz" = xyes], [AX_CFLAGS="$AX_CFLAGS -fsanitize=fuzzer-no-link"])
AM_CONDITIONAL([FUZZ], [test "x$enable_fuzz" = xyes])
AM_CONDITIONAL([TSAN], [test "x$enable_sanitize" = xthread])
AM_CONDITIONAL([SANITIZE], [test "x$enable_sanitize" != xno])
AX_CFLAGS="$AX_CFLAGS $AX_HARDEN"
AC_SUBST([AX_CFLAGS])
AC_SUBST([AX_LDFLAGS])

AC_CONFIG_FILES([Makefile])
AC_OUTPUT

AC_MSG_NOTICE([aegislb $PACKAGE_VERSION: compiler $CC, HTTP/3 $enable_http3, mirroring $enable_mirror, ISA-L $with_isal, unit tests $have_criterion, sanitizers $enable_sanitize])
