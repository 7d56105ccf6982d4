package pgeval

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
)

// quoteIdent returns a name, in quotes if PostgreSQL requires them.
func quoteIdent(name string) string {
	_, keyword := slices.BinarySearch(quotedKeywords, name)
	if !keyword && name != "" && name[0] > '9' && strings.Trim(name, "abcdefghijklmnopqrstuvwxyz_"+decimalDigits) == "" {
		return name
	}
	return sqlquote.Ident(name)
}
