package shell

import "strings"

// Colours of a terminal.
const (
	plain   = "\x1b[0m"
	bold    = "\x1b[1m"
	faint   = "\x1b[2m"
	red     = "\x1b[31m"
	green   = "\x1b[32m"
	magenta = "\x1b[35m"
	blue    = "\x1b[1;34m"
)

// colour returns that of a token, "" for none.
func colour(t token) string {
	switch t.kind {
	case comment:
		return faint
	case literal:
		return green
	case number:
		return magenta
	case word:
		if isKeyword(t.text) {
			return blue
		}
	case space, quotedName, symbol:
	}
	return ""
}

// highlight colours an SQL text.
func highlight(sql string) string {
	var b strings.Builder
	for _, t := range scan(sql) {
		if c := colour(t); c != "" {
			b.WriteString(c + t.text + plain)
		} else {
			b.WriteString(t.text)
		}
	}
	return b.String()
}
