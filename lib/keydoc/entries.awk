# Converts the entries of doc/configuration.md to the table keydoc_entries. Needs only POSIX awk.

# A trigraph needs two question marks in a row, so each one is escaped too.
function literal(text,    out, i, c) {
	for (i = 1; i <= length(text); i++) {
		c = substr(text, i, 1)
		out = out (c == "\n" ? "\\n" : index("\\\"?", c) ? "\\" c : c)
	}
	return "\"" out "\""
}

function finish_entry() {
	if (path == "")
		return
	if (type == "" || fallback == "" || example == "") {
		print FILENAME ": " path " needs the lines Type, Default and Example" | "cat >&2"
		failed = 1
	}
	sub(/^\n+/, "", text)
	sub(/\n+$/, "", text)
	print "\t{" literal(path) ", " literal(type) ", " literal(fallback) ", " literal(example) ","
	print "\t\t" literal(also_in " ") ", " literal(text) ","
	print "\t\t.is_list = " (type ~ /^list/) ", .is_required = " (fallback == "none (required)") ","
	print "\t\t.is_for_streams = " (section ~ /^Passthrough/) "},"
	path = type = fallback = example = also_in = text = ""
}

BEGIN {
	print "/* Generated from doc/configuration.md. Do not edit. */"
	print "#include \"keydoc/keydoc.h\""
	print "const struct keydoc keydoc_entries[] = {"
}

/^```/ { in_block = !in_block }
!in_block && /^## / { finish_entry(); section = substr($0, 4); next }
!in_block && /^### / { finish_entry(); path = $2; next }
path == "" { next }
/^- Type: / { type = substr($0, 9); next }
/^- Default: / { fallback = substr($0, 12); next }
/^- Example: `.*`$/ { example = substr($0, 13, length($0) - 13); next }
/^- Also in: / { also_in = substr($0, 11); gsub(/[`,]/, "", also_in); next }
{ text = text $0 "\n" }

END {
	finish_entry()
	print "\t{0}};"
	exit failed
}
