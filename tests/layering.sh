#!/bin/sh
# Enforces the structure of lib, src and tests/e2e, and checks that each header compiles alone. Prints TAP.
set -u
cd "${srcdir:-$(dirname "$0")/..}" || exit 99

# The folders of src, from the top layer down. A folder may include only folders on later lines, so folders that share
# a line do not include each other. Each folder of src/control is listed, in the paragraph of its group, so the groups
# are layers too. Elsewhere, a subfolder that is not listed belongs to its parent's layer.
layers='
	daemon ctl acme alert

	control/web

	control/admin/diagnose
	control/admin/commands
	control/admin

	control/lifecycle/shared_config
	control/lifecycle
	control/lifecycle/state

	control/monitoring/problem_sources
	control/monitoring/stats control/monitoring/traffic
	control/monitoring/broken_hosts control/monitoring/member_reports
	control/monitoring/site_test
	control/monitoring/access_log control/monitoring/failures control/monitoring/alerts control/monitoring/top

	control/failover/vip control/failover/anycast control/failover/dns
	control/failover/mirror

	control/security/acme
	control/security/certs control/security/secrets control/security/bans control/security/limits

	control/routing/member_servers
	control/routing/announcements control/routing/discovery control/routing/maintenance
	control/routing/discovery/engine

	control/backends/outliers
	control/backends/health control/backends/dns
	control/backends/probe
	control/backends/servers

	control/cluster

	control/core/workers control/core/storage
	control/core/store
	control/core
	control/core/problems

	data/worker
	data/stream data/quic_proxy data/frontend
	data/http1 data/http2 data/http3
	data/mux
	data/middleware
	data/proxy
	data/http
	data/upstream
	data/quic
	data/io

	explain
	runtime keeper
	config
	tls log files
	sandbox
'
max_files=42

# The wiring, the headers that define the struct and pass it on, the commands, and the reports.
sees_all_subsystems='daemon/|control/core/(subsystems|command|metrics_writer)\.h'
sees_all_subsystems=$sees_all_subsystems'|control/admin/|control/.*commands\.c'
sees_all_subsystems=$sees_all_subsystems'|control/web/(actions|pages|server|stats_page)\.|control/monitoring/problem_sources/'
sees_all_subsystems=$sees_all_subsystems'|control/monitoring/stats/(cluster|health|info|metrics|responses|status|table)'

# Only these files may compare a route's action. Others ask for a property, so that they also handle a new action.
compares_actions='src/config/route\.h|src/config/routing/action\.[ch]'

# Only these files may read the settings of logins and address lists: their readers, the workers that enforce them, and
# a few that use one setting for another purpose. All others ask src/config/access/access.h, and so see a new rule too.
rule_settings='[.>](auth\.users|forward_auth\.url|allow_set|deny_set|is_as_strict)|users_digest\('
reads_rule_settings='src/config/(middleware|schema|discovered)/.*|src/config/access/(compare|prepare)\.c|src/data/.*'
reads_rule_settings=$reads_rule_settings'|src/config/(config\.h|route\.h|users\.[ch]|routing/nodes\.c|sites/inherit\.c)|src/runtime/load_counters\.c'
reads_rule_settings=$reads_rule_settings'|src/control/(admin/diagnose/diagnose|lifecycle/shared_config/host_(targets|tests)|monitoring/site_test/page)\.c'

# These folders of lib make no system calls: time, packets and randomness are passed in as arguments.
pure='sni proxyproto hostmatch http balance health outlier overload prefixset ratelimit wheel ring textbuf gossip elect mirror traefik rollout url keydoc cause top dnssync'
system_headers='sys/(socket|epoll|eventfd|time|un|uio|random)\.h|netinet/|netdb\.h|pthread\.h|threads\.h|unistd\.h'
system_headers=$system_headers'|fcntl\.h|poll\.h|syslog\.h|event2/|openssl/|libconfig\.h|sodium\.h|jansson\.h'

count=0
failed=0

# rule NAME VIOLATIONS: prints one TAP line. The rule holds if VIOLATIONS is empty.
rule() {
	count=$((count + 1))
	if [ -z "$2" ]; then
		echo "ok $count - $1"
	else
		failed=$((failed + 1))
		echo "not ok $count - $1"
		printf '%s\n' "$2" | sed 's/^/# /'
	fi
}

sources() { find "$@" -name '*.[ch]' ! -name '*.gen.c' | sort; }

# includes FOLDER...: prints "FILE LINE HEADER" for each include of a project header.
includes() {
	sources "$@" | xargs grep -Hn '^[[:space:]]*#[[:space:]]*include[[:space:]]*"' |
		sed 's/^\([^:]*\):\([0-9]*\):[^"]*"\([^"]*\)".*/\1 \2 \3/' | grep -v ' config-build.h$'
}

# with_layers PROGRAM: runs an awk program in which layer(PATH) is the listed folder of a path below src, or "",
# and depth[FOLDER] is that folder's line in the table.
with_layers() {
	LAYERS=$layers awk '
		BEGIN {
			for (i = split(ENVIRON["LAYERS"], lines, "\n"); i > 0; i--)
				for (j = split(lines[i], folders, " "); j > 0; j--)
					depth[folders[j]] = i
		}
		function layer(path) {
			sub("^src/", "", path)
			while (sub("/[^/]*$", "", path))
				if (path in depth)
					return path
			return ""
		}'"$1"
}

# ignored_actions [FILE...]: prints the lines that the compiler would not flag for a new route action. An ACTION_
# constant may only be assigned, or be a case of a switch without default. A switch has the indent of its labels.
ignored_actions() {
	awk '
		{ match($0, /^\t*/); indent = RLENGTH; code = $0 }
		/^\t*switch \(/ { has_action[indent] = has_default[indent] = 0 }
		/^\t*case ACTION_/ { has_action[indent] = 1 }
		/^\t*default:/ { has_default[indent] = 1 }
		has_action[indent] && has_default[indent] {
			print FILENAME ":" FNR ": list every action instead of default"
			has_default[indent] = 0
		}
		{ gsub(/case ACTION_[A-Z_]*:|action = ACTION_[A-Z_]*[;,}]|\/\*.*|^\t* \* .*/, "", code) }
		code ~ /(^|[^A-Za-z_])ACTION_[A-Z]|->action [!=]= [^ ]*->action/ {
			print FILENAME ":" FNR ": ask for a property of the action (src/config/route.h), or use a switch"
		}' "$@"
}

# shellcheck disable=SC2016 # awk programs
{
	rule 'every file of src except main.c is in a folder of the layer table' "$(
		sources src | with_layers '$1 != "src/main.c" && (!layer($1) || /^src.control/ && $1 !~ layer($1) "/[^/]*$") {
			print $1 ": add its folder to the table in tests/layering.sh" }'
	)"
	upward='(a = layer($1)) && (b = layer($3)) && a != b && depth[a] >= depth[b] {
		print $1 ":" $2 ": " $3 " is in " b ", which is not below " a ": move the code, or pass a callback" }'
	rule 'each folder of src includes only lower layers' "$(includes src | with_layers "$upward")"
	rule 'that rule finds an upward include' "$(
		echo 'src/control/cluster/planted.c 1 control/admin/admin.h' | with_layers "$upward" | grep -q . || echo missed
	)"
	rule 'the folders of each group of src/control are adjacent in the layer table' "$(
		printf '%s\n' "$layers" | grep -o 'control/[a-z_]*' | uniq | sort | uniq -d
	)"
	for name in ctl acme alert; do
		rule "src/$name includes only lib and itself" "$(
			includes "src/$name" | with_layers 'layer($3) && layer($3) != layer($1)'
		)"
	done
}
rule 'src/control and src/data do not include each other' "$(
	includes src/control | grep ' data/'
	includes src/data | grep ' control/'
)"
rule 'only wiring, commands and reports use struct subsystems' "$(
	sources src | grep -vE "^src/($sees_all_subsystems)" | xargs grep -lE 'struct subsystems|/subsystems?\.h"' |
		sed 's/$/: use a struct NAME_deps, or add a report to sees_all_subsystems/'
)"
rule 'only src/daemon uses struct control' "$(sources src | grep -v '^src/daemon/' | xargs grep -lw 'struct control')"
rule 'only src/data/worker and src/daemon use struct worker' "$(
	sources src | grep -vE '^src/(daemon|data/worker)/' | xargs grep -lw 'struct worker'
)"
# shellcheck disable=SC2046 # the names have no spaces
rule 'no code overlooks a new route action' "$(ignored_actions $(sources src | grep -vxE "$compares_actions"))"
rule 'that rule finds a comparison and a default' "$(
	echo 'if (r->action != ACTION_BACKEND)' | ignored_actions | grep -q . || echo missed the comparison
	printf 'switch (r->action) {\ncase ACTION_BACKEND:\ndefault:\n' | ignored_actions | grep -q . || echo missed the default
)"
rule 'no code compares access rules by itself' "$(
	sources src | grep -vxE "$reads_rule_settings" | xargs grep -HnE "$rule_settings" |
		sed 's|$|: use src/config/access/access.h|'
)"
rule 'internal headers are included only from their own folder' "$(
	includes lib src | grep '[/_]internal\.h$' | while read -r file line header; do
		folder=${file%/*}
		[ "${folder#*/}" = "${header%/*}" ] || echo "$file $line $header"
	done
)"
rule "no folder has more than $max_files source files" "$(
	sources lib src | sed 's|/[^/]*$||' | sort | uniq -c | awk -v max=$max_files '$1 > max'
)"
rule 'each folder of lib includes only lib/base and itself' "$(
	includes lib | awk '{ split($1, from, "/"); split($3, to, "/") } to[1] != "base" && to[1] != from[2]'
)"
rule 'the pure folders of lib include no system interface' "$(
	for name in $pure; do sources "lib/$name"; done | xargs grep -HnE "^#[[:space:]]*include[[:space:]]*<($system_headers)"
)"
rule 'every include path starts at lib or src' "$(
	includes lib src | while read -r file line header; do
		[ -f "lib/$header" ] || [ -f "src/$header" ] || echo "$file $line $header"
	done
)"
rule 'project headers are included with quotes, and without ".."' "$(
	includes lib src | grep -F '../'
	sources lib src | xargs sed -n 's/^[[:space:]]*#[[:space:]]*include[[:space:]]*<\(.*\)>.*/\1/p' | sort -u |
		while read -r header; do [ ! -f "lib/$header" ] && [ ! -f "src/$header" ] || echo "<$header>"; done
)"
rule 'no file is named utils, common, helpers or misc' "$(
	sources lib src tests | grep -E '/(utils?|common|helpers?|misc)\.[ch]$'
)"
rule 'no Python file imports a system test' "$(
	find tests contrib -name '*.py' -exec grep -HnE '^[[:space:]]*(from|import)[^#]*[ .(]test_' {} +
)"
rule 'each system test is in a topic folder and has a unique file name' "$(
	find tests/e2e -name 'test_*.py' \( ! -path 'tests/e2e/*/*' -o -path '*/harness/*' \)
	find tests/e2e -name 'test_*.py' | sed 's|.*/||' | sort | uniq -d
)"
rule 'no folder of tests/e2e has more than 40 Python files' "$(
	find tests/e2e -name '*.py' | sed 's|/[^/]*$||' | sort | uniq -c | awk '$1 > 40'
)"
# The build already proves this for a header that is the first line of a source file, apart from comments.
# shellcheck disable=SC2016,SC2086 # an awk program; CC and CPPFLAGS are lists
rule 'each header compiles alone' "$(
	sources lib src | grep -v '\.bpf\.c$' | xargs awk -F '"' '
		FILENAME ~ /h$/ { headers[FILENAME]; nextfile }
		/^(\/\*| \*|$)/ { next }
		/^#include "/ { first[substr(FILENAME, 1, 4) $2] }
		{ nextfile }
		END { for (header in headers) if (!(header in first)) print header }' |
		xargs -I {} ${CC:-cc} ${CPPFLAGS:-} -std=gnu17 -Ilib -Isrc -fsyntax-only -Wall -Wextra -include {} -x c /dev/null 2>&1
)"

echo "1..$count"
[ "$failed" -eq 0 ]
