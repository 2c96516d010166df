#!/bin/sh
# Prints the revision of this source tree:
#   gCOMMIT   in a git clone, with ".dirty" if the program's sources have uncommitted changes
#   the same  in a tarball or package build, from the file BUILD-ID that was saved with it
#   sHASH     in any other copy, from the contents of the sources
set -eu
cd "$(dirname "$0")/.."
if [ -e .git ] && commit=$(git rev-parse HEAD 2>/dev/null); then
	changes=$(git --no-optional-locks status --porcelain -- src lib configure.ac)
	printf 'g%.8s%s\n' "$commit" "${changes:+.dirty}"
elif [ -s BUILD-ID ]; then
	cat BUILD-ID
else
	printf 's%.8s\n' "$(find src lib -type f \( -name '*.[ch]' -o -name '*.js' -o -name '*.html' -o -name '*.css' \) \
		! -name '*.gen.c' | LC_ALL=C sort | xargs cat | sha256sum)"
fi
