package pgeval

import (
	"slices"
	"strings"
)

// Literal returns text as a string constant of either dialect.
func Literal(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'" }

// Quote returns name as a quoted identifier.
func Quote(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

// quoteIdent returns a name, in quotes if PostgreSQL requires them.
func quoteIdent(name string) string {
	_, keyword := slices.BinarySearch(quotedKeywords, name)
	if !keyword && name != "" && name[0] > '9' && strings.Trim(name, "abcdefghijklmnopqrstuvwxyz_"+decimalDigits) == "" {
		return name
	}
	return Quote(name)
}
