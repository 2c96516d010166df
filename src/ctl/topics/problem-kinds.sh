#!/bin/sh
# Prints the table problem_kinds, sorted by name, from the PROBLEM_KIND rows in src.
set -eu
cd "$(dirname "$0")/../.."
export LC_ALL=C

# The C preprocessor splits each row's arguments. awk only puts the row on one line, and finds its optional members.
# shellcheck disable=SC2016 # an awk program
rows=$(find . -name '*.c' -exec awk '
	/^PROBLEM_KIND\(/, /\);$/ { row = row $0 }
	row != "" && /\);$/ {
		sub(/^PROBLEM_KIND\([ \t]*/, "", row)
		sub(/\);$/, ", 0", row)
		name = substr(row, 1, index(row, ",") - 1)
		alert = match(row, /\.alert = "[a-z_0-9]+"/) ? substr(row, RSTART + 9, RLENGTH - 9) : "0"
		print "{ROW(" row "), " (alert == "\"" name "\"" ? "0" : alert) ", " (row ~ /\.is_cause = true/) "},"
		row = ""
	}' {} +)

cat <<END
/* Generated from the PROBLEM_KIND rows in src. Do not edit. */
#include "ctl/topics/internal.h"
#define PROBLEM_CRITICAL "critical"
#define PROBLEM_WARNING "warning"
#define PROBLEM_NOTICE "notice"
#define ROW(name, severity, condition, fix, ...) #name, severity, condition, fix
const struct problem_kind problem_kinds[] = {
$(printf '%s\n' "$rows" | sort)
{0}};
END
