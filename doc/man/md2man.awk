# Converts doc/configuration.md to aegislb.conf(5). Needs only POSIX awk.
#
# Supports headings, paragraphs, flat bullet lists, fenced code, tables, HTML comments, `code` and links.
# A table row becomes a paragraph tagged with its first cell. A link must fit on one line.

# Escapes the characters that roff would interpret or replace with typographic ones.
function escape(text,    out, i, c) {
	for (i = 1; i <= length(text); i++) {
		c = substr(text, i, 1)
		if (c == "`" && !in_block)
			out = out ((in_code = !in_code) ? "\\fB" : "\\fR")
		else
			out = out ((c in ESCAPES) ? ESCAPES[c] : c)
	}
	return (out ~ /^\./ ? "\\&" : "") out
}

# Replaces each link with its text, followed by the file name if it leads to another page.
function expand_links(text,    out, link) {
	while (match(text, /\[[^][]+\]\([^)]+\)/)) {
		out = out substr(text, 1, RSTART - 1)
		link = substr(text, RSTART + 1, RLENGTH - 1)
		text = substr(text, RSTART + RLENGTH)
		sub(/#[^)]*\)$/, ")", link)
		sub(/\]\(\)/, "", link)
		sub(/\]\(/, " (", link)
		out = out link
	}
	return out text
}

function print_text(text) {
	sub(/^ +/, "", text)
	sub(/ +$/, "", text)
	if (text != "")
		print escape(expand_links(text))
	after_heading = after_blank = 0
}

function print_heading(macro, title) {
	print macro " " escape(title)
	after_heading = 1
}

function start_paragraph() {
	if (after_blank && !after_heading)
		print ".PP"
}

BEGIN {
	ESCAPES["\\"] = "\\e"
	ESCAPES["-"] = "\\-"
	ESCAPES["'"] = "\\(aq"
	ESCAPES["`"] = "\\(ga"
	ESCAPES["~"] = "\\(ti"
	ESCAPES["^"] = "\\(ha"
	print ".\\\" Generated from doc/configuration.md. Do not edit."
	print ".TH AEGISLB.CONF 5 2026-12-25 aegislb"
	print ".nh\n.ad l"
	print ".SH NAME\naegislb.conf \\- configuration file of the aegislb load balancer"
}

/^```/ {
	in_block = !in_block
	start_paragraph()
	print (in_block ? ".RS 2\n.nf" : ".fi\n.RE")
	after_heading = after_blank = 0
	next
}
in_block { print escape($0); next }
/^<!--/, /-->/ { next }
/^$/ { after_blank = 1; table_row = 0; next }
/^# / { print_heading(".SH", "DESCRIPTION"); next }
/^## / { print_heading(".SH", toupper(substr($0, 4))); next }
/^### / { print_heading(".SS", substr($0, 5)); next }
/^- Type: / { print_text(substr($0, 3)); next }
/^- (Default|Example|Also in): / { print ".br"; print_text(substr($0, 3)); next }
/^- / { print ".IP \\(bu 2"; print_text(substr($0, 3)); next }
/^\|/ {
	if (++table_row > 2) {
		print ".TP"
		n = split($0, cells, "|")
		for (cell = 2; cell < n; cell++)
			print_text(cells[cell])
	}
	next
}
{ start_paragraph(); print_text($0) }
