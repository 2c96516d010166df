#!/bin/sh
# Runs the system tests in parallel and prints TAP, followed by pytest's report as comments. Arguments go to pytest.
set -u
here=$(cd "$(dirname "$0")" && pwd) || exit 99
python=${PYTHON3:-/usr/bin/python3}
PATH=$PATH:/usr/sbin:/sbin

skip() {
	echo "1..0 # SKIP all system tests: $1"
	exit 0
}

[ "${AEGISLB_E2E-yes}" != no ] || skip 'AEGISLB_E2E=no'
"$python" -c 'import pytest, xdist' 2>/dev/null || skip 'python3-pytest-xdist is not installed'
for program in ip nft nginx curl openssl; do
	command -v $program >/dev/null || skip "$program is not installed"
done

# The root of a user namespace can run every test that does not switch users. It needs its own network namespace too,
# because it could not return to the host's.
as_root() {
	[ "$(id -u)" -eq 0 ] || set -- unshare --user --map-root-user --net sh -c 'ip link set lo up && exec "$@"' sh "$@"
	"$@"
}
as_root unshare --net true 2>/dev/null || skip 'network namespaces need root on this system'

# Advice about loopback differs in a container.
unset container

# The host's OpenSSL configuration may prefer P-384, which makes each handshake several times as costly.
export OPENSSL_CONF="${OPENSSL_CONF-$here/harness/openssl.cnf}"

# The tests mostly wait, so it takes several workers to keep a CPU busy. More than that only starve the tests' servers.
jobs=$((6 * $(nproc)))
[ -z "${AEGISLB_SANITIZED-}" ] || jobs=$((4 * $(nproc)))
[ "$jobs" -le 24 ] || jobs=24

# TMPDIR is not used because the path of a UNIX socket is limited to 107 bytes.
work=$(mktemp -d /tmp/aegislb.XXXXXX) && chmod 711 "$work" || exit 99
trap 'rm -rf "$work"' EXIT
trap 'exit 130' HUP INT TERM
export AEGISLB_COMPILED="$work/compiled"
mkdir "$AEGISLB_COMPILED"

# All workers must collect the tests in the same order, including parameters that come from a set.
pytest() { as_root env PYTHONHASHSEED=0 "$python" -m pytest -q -p no:cacheprovider --rootdir . "$@"; }

cd "$here" || exit 99
# Compile the modules once instead of in every worker.
pytest --collect-only "$@" >/dev/null 2>&1
pytest --numprocesses "${AEGISLB_JOBS:-$jobs}" --dist loadgroup --basetemp "$work/t" --tb short --durations 20 \
	--max-worker-restart 0 --tap-fd 3 "$@" 3>&1 >"$work/report" 2>&1
status=$?
sed 's/^/# /' "$work/report"
exit $status
