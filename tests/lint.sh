#!/bin/sh
# Usage: tests/lint.sh [LINTER...]
# Runs the named linters, or all of them. A linter that is not installed fails: `sh contrib/packages lint` installs them.
# clang-tidy needs CPPFLAGS=-IBUILD_FOLDER, which `make lint` sets.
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

# Checks one file per process, because clang-tidy 14 reports false va_list findings in any further file.
# The analyzer's default budget of 225000 nodes per function takes many times longer, and the functions here are short.
clang_tidy() {
	# shellcheck disable=SC2086 # CPPFLAGS is a list
	files -name '*.c' ! -name '*.bpf.c' | xargs -P "$(nproc)" -I {} clang-tidy --quiet {} -- -std=gnu17 -Ilib -Isrc -DTOP_SRCDIR='""' \
		${CPPFLAGS:-} -fno-caret-diagnostics -Xclang -analyzer-config -Xclang max-nodes=10000
}

bpf_program=src/runtime/mirror/program.bpf.c

run_cppcheck() {
	cppcheck -j "$(nproc)" --quiet --error-exitcode=1 --inline-suppr --std=c11 --enable=warning,portability \
		--suppress=missingIncludeSystem -Ilib -Isrc "$@"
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
	cppcheck) run_cppcheck -i $bpf_program lib src && run_cppcheck '-DSEC(name)=' '-D__uint(name,value)=int name' $bpf_program ;;
	clang-tidy) clang_tidy ;;
	*)
		echo "lint: unknown linter '$1'; expected one of: $linters" >&2
		exit 64
		;;
	esac
}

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
