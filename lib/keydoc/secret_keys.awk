# Collects the rows of struct config_key that have `.secret` into the table secret_keys. A row begins with one tab and
# then a brace or a macro, and its first string is the key. Needs only POSIX awk.

function finish_row(    flags, name, group) {
	if (match(row, /\.secret = [A-Z_| \t]+/)) {
		flags = substr(row, RSTART + 10, RLENGTH - 10)
		group = match(row, /\.secret_in = "[a-z_]+"/) ? substr(row, RSTART + 13, RLENGTH - 13) : "NULL"
		if (!match(row, /^\t(\{\.name = |[A-Z_]+\([ \t]*)"[a-z_0-9]+"/)) {
			print place ": cannot find the key of a row with .secret" | "cat >&2"
			failed = 1
		}
		name = substr(row, 1, RLENGTH)
		print "\t{" substr(name, index(name, "\"")) ", " group ", " flags "},"
	}
	row = ""
}

BEGIN {
	print "/* Generated from the key tables in src/config. Do not edit. */"
	print "#include \"keydoc/secret_keys.h\""
	print "const struct secret_key secret_keys[] = {"
}

!/^\t\t/ { finish_row(); place = FILENAME ":" FNR }
{ row = row $0 " " }

END {
	finish_row()
	print "\t{0}};"
	exit failed
}
