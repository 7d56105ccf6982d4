package livetable

import (
	"strings"
	"unicode"

	"github.com/jedib0t/go-pretty/v6/text"
	"github.com/tidwall/gjson"

	"kalamlog.dev/kalam/cmd/internal/terminal"
)

// cells returns the texts of a row's values, for a terminal.
func cells(row string, columns int) []string {
	all := make([]string, 0, columns)
	gjson.Parse(row).ForEach(func(_, value gjson.Result) bool {
		switch value.Type {
		case gjson.Null:
			all = append(all, "NULL")
		case gjson.String:
			all = append(all, clean(value.Str))
		default:
			all = append(all, clean(value.Raw))
		}
		return len(all) < columns
	})
	for len(all) < columns {
		all = append(all, "")
	}
	return all
}

// clean returns a text as one line in which a terminal finds nothing to obey.
func clean(s string) string { return strings.ReplaceAll(terminal.Clean(s), "\n", `\n`) }

func width(s string) int { return text.StringWidthWithoutEscSequences(s) }

// cut shortens a text to a width.
func cut(s string, limit int) string {
	if width(s) <= limit {
		return s
	}
	return text.Trim(s, limit-1) + "…"
}

// simple reports whether all terminals agree on how wide a text is.
func simple(s string) bool {
	return strings.IndexFunc(s, func(r rune) bool { return r > unicode.MaxLatin1 && r != '…' }) < 0
}
