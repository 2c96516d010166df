#!/bin/sh
# Usage: tests/lint.sh [LINTER...]
# Runs the named linters, or all of them. A linter that is not installed fails: `sh contrib/packages lint` installs them.
# clang-tidy needs CPPFLAGS=-IBUILD_FOLDER, which `make lint` sets.
# With LINT_SINCE=COMMIT, the two slow linters, cppcheck and clang-tidy, check only what has changed since that commit.
set -u
cd "$(dirname "$0")/.." || exit 2
linters='clang-format shellcheck flake8 mypy mandoc eslint css html cppcheck clang-tidy'

# files FIND-TEST...: lists the project's files that match, without generated ones.
files() { find .ci contrib doc etc lib list-sources src tests -type f ! -name '*.gen.c' ! -name '*~' "$@" | sort; }

# scripts EXTENSION INTERPRETER: lists the files that have the extension or name the interpreter in their first line.
scripts() {
	files -name "*.$1"
	files ! -name '*.*' ! -path '*/corpus/*' -exec \
		awk "/^#(!| shellcheck ).*[\/ =]$2( |\$)/ { print FILENAME } { nextfile }" {} +
}

python_files() { scripts py python3 | grep -vxFf tests/lint-exempt.txt; }

# source_for FILE: prints a C file through which the linters see FILE. For a header, that is one file that includes it.
source_for() {
	if [ -f "${1%.?}.c" ]; then
		echo "${1%.?}.c"
		return
	fi
	# Tests include headers by a relative path, and the other files by the path below lib or src.
	case $1 in
	tests/*) includers=$(grep -rlE --include='*.[ch]' "^#include \"(.*/)?${1##*/}\"" "${1%/*}") ;;
	*) includers=$(grep -rlF --include='*.[ch]' --exclude='*.bpf.c' "#include \"${1#*/}\"" lib src) ;;
	esac
	[ -z "$includers" ] || source_for "$(echo "$includers" | sort | head -n 1)"
}

# A tarball may be unpacked inside some other repository, so this names its own.
changed_files() {
	git --git-dir .git diff --name-only --diff-filter=d "$LINT_SINCE" -- &&
		git --git-dir .git ls-files --others --exclude-standard
}

changed_sources() {
	echo "$changed" | grep -E '^(contrib|lib|src|tests)/.*\.[ch]$' | while read -r file; do source_for "$file"; done | sort -u
}

# Lists the C files for the slow linters, without the eBPF program.
c_sources() {
	if [ -n "${LINT_SINCE-}" ]; then changed_sources; else files -name '*.c'; fi | grep -v '\.bpf\.c$'
}

# Checks one file per process, because clang-tidy 14 reports false va_list findings in any further file.
# The analyzer's default budget of 225000 nodes per function takes many times longer, and the functions here are short.
clang_tidy() {
	# shellcheck disable=SC2086 # CPPFLAGS is a list
	c_sources | xargs -P "$(nproc)" -I {} clang-tidy --quiet {} -- -std=gnu17 -Ilib -Isrc -DTOP_SRCDIR='""' \
		${CPPFLAGS:-} -fno-caret-diagnostics -Xclang -analyzer-config -Xclang max-nodes=10000
}

bpf_program=src/runtime/mirror/program.bpf.c

# Checks the files named on standard input. Without -U, cppcheck would check each file again for each of these macros.
run_cppcheck() {
	xargs -r cppcheck -j "$(nproc)" --quiet --error-exitcode=1 --inline-suppr --std=c11 --enable=warning,portability \
		--suppress=missingIncludeSystem -U__OPTIMIZE__ -U__SANITIZE_ADDRESS__ -U__has_feature -Ilib -Isrc "$@"
}

# Debian's Node.js modules are also needed by a Node.js from elsewhere, which does not search their folder.
export NODE_PATH=/usr/share/nodejs

run() {
	case $1 in
	clang-format) files -name '*.[ch]' | xargs clang-format --dry-run -Werror ;;
	shellcheck) scripts sh '(ba)?sh' | xargs shellcheck ;;
	flake8) python_files | xargs -r flake8 --max-line-length 120 ;;
	mypy)
		python_files | grep -v '^tests/' | xargs -r mypy --disallow-untyped-defs --ignore-missing-imports \
			--follow-imports silent --scripts-are-modules --no-error-summary --cache-dir /dev/null
		;;
	mandoc) files -path 'doc/*.[1-8]' | xargs mandoc -T lint -W warning ;;
	eslint)
		files -name '*.js' | xargs eslint --no-eslintrc --config tests/eslintrc.json --format unix &&
			sh src/control/web/bundle.sh | sed -e '1,/^<script/d' -e '/^<.script>/,$d' |
			node --check --input-type=module
		;;
	css) files \( -name '*.css' -o -name '*.html' \) ! -path '*/corpus/*' | xargs node tests/lint-css.js ;;
	html)
		# Tidy does not know newer standard attributes such as autocapitalize.
		files -path 'src/*.html' |
			xargs tidy -quiet -errors --gnu-emacs yes --drop-empty-elements no --warn-proprietary-attributes no
		;;
	cppcheck)
		c_sources | grep -E '^(lib|src)/' | run_cppcheck -U__bpf__ &&
			echo $bpf_program | run_cppcheck -D__bpf__ '-DSEC(name)=' '-D__uint(name,value)=int name'
		;;
	clang-tidy) clang_tidy ;;
	*)
		echo "lint: unknown linter '$1'; expected one of: $linters" >&2
		exit 64
		;;
	esac
}

if [ -n "${LINT_SINCE-}" ] && ! changed=$(changed_files 2>/dev/null); then
	echo "lint: git cannot list the changes since $LINT_SINCE, so all files are checked"
	LINT_SINCE=''
elif echo "${changed-}" | grep -q '\.clang-tidy$'; then
	echo 'lint: the rules of clang-tidy have changed, so all files are checked'
	LINT_SINCE=''
fi

selected=${*:-$linters}
failed=''
for linter in $selected; do
	echo "lint: $linter"
	run "$linter" || failed="$failed $linter"
done
if [ -n "$failed" ]; then
	echo "lint: failed:$failed"
	exit 1
fi
echo 'lint: no findings'
