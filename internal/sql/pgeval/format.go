package pgeval

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
)

func formatFunctions() []builtin.Extension {
	return []builtin.Extension{
		define("pg_quote_ident(TEXT) TEXT", mapText(quoteIdent)),
		define("pg_quote_literal(TEXT) TEXT", mapText(quoteLiteral)),
		calledOnNull(define("pg_format(TEXT, TEXT...) TEXT", formatText)),
	}
}

const decimalDigits = "0123456789"

func quoteLiteral(s string) string {
	if s = sqlquote.String(s); strings.Contains(s, `\`) {
		return "E" + strings.ReplaceAll(s, `\`, `\\`)
	}
	return s
}

// formatSpecifier matches what follows a percent sign. Its groups are the position, the flags, the
// width, the position of an indirect width, and the type.
var formatSpecifier = regexp.MustCompile(`^(?:(\d{1,9})\$)?(-*)(\d{1,9}|\*(?:(\d{1,9})\$)?)?([sIL])`)

func formatText(b *meter.Budget, v []datum.Value) (datum.Value, error) {
	if v[0].IsNull() {
		return datum.Value{}, nil
	}
	var out strings.Builder
	args := formatArguments{values: v}
	for rest := v[0].Str(); ; {
		literal, after, found := strings.Cut(rest, "%")
		if out.WriteString(literal); !found {
			return datum.TextOf(out.String()), nil
		}
		if rest, found = strings.CutPrefix(after, "%"); found {
			out.WriteByte('%')
			continue
		}
		m := formatSpecifier.FindStringSubmatch(rest)
		if m == nil {
			return datum.Value{}, invalid("22023", "invalid format() type specifier")
		}
		field, err := args.field(b, m)
		if err != nil {
			return datum.Value{}, err
		}
		out.WriteString(field)
		rest = rest[len(m[0]):]
	}
}

type formatArguments struct {
	values []datum.Value
	last   int
}

// take returns the argument at a position, or the next one if position is empty.
func (a *formatArguments) take(position string) (datum.Value, error) {
	if a.last++; position != "" {
		a.last, _ = strconv.Atoi(position) // formatSpecifier limits the digits
	}
	if a.last < 1 || a.last >= len(a.values) {
		return datum.Value{}, invalid("22023", "format() has no argument %d", a.last)
	}
	return a.values[a.last], nil
}

func (a *formatArguments) width(written, position string) (int, error) {
	if strings.HasPrefix(written, "*") {
		v, err := a.take(position)
		if written = textOrEmpty(v); err != nil {
			return 0, err
		}
	}
	n, err := strconv.ParseInt(cmp.Or(written, "0"), 10, 32)
	if err != nil {
		return 0, invalid("22P02", "invalid width in format(): %.40q", written)
	}
	return int(n), nil
}

// field formats an argument for a match of formatSpecifier.
func (a *formatArguments) field(b *meter.Budget, m []string) (string, error) {
	width, widthErr := a.width(m[3], m[4])
	v, err := a.take(m[1])
	s, size := textOrEmpty(v), max(width, -width)
	switch err = cmp.Or(widthErr, err, reserve(b, 256+size+len(s))); {
	case err != nil:
		return "", err
	case m[5] == "I" && v.IsNull():
		return "", invalid("22004", "null values cannot be formatted as an SQL identifier")
	case m[5] == "I":
		s = quoteIdent(s)
	case m[5] == "L" && v.IsNull():
		s = "NULL"
	case m[5] == "L":
		s = quoteLiteral(s)
	}
	fill := strings.Repeat(" ", max(size-utf8.RuneCountInString(s), 0))
	if m[2] != "" || width < 0 {
		return s + fill, nil
	}
	return fill + s, nil
}

// quotedKeywords lists, in order, the keywords that are not valid as every kind of name.
var quotedKeywords = strings.Fields(`
all analyse analyze and any array as asc asymmetric authorization between bigint binary bit
boolean both case cast char character check coalesce collate collation column concurrently
constraint create cross current_catalog current_date current_role current_schema current_time
current_timestamp current_user dec decimal default deferrable desc distinct do else end except
exists extract false fetch float for foreign freeze from full grant greatest group grouping
having ilike in initially inner inout int integer intersect interval into is isnull join lateral
leading least left like limit localtime localtimestamp national natural nchar none normalize not
notnull null nullif numeric offset on only or order out outer overlaps overlay placing position
precision primary real references returning right row select session_user setof similar smallint
some substring symmetric table tablesample then time timestamp to trailing treat trim true union
unique user using values varchar variadic verbose when where window with xmlattributes xmlconcat
xmlelement xmlexists xmlforest xmlnamespaces xmlparse xmlpi xmlroot xmlserialize xmltable`)

// quoteIdent returns a name, in quotes if PostgreSQL requires them.
func quoteIdent(name string) string {
	_, keyword := slices.BinarySearch(quotedKeywords, name)
	if !keyword && name != "" && name[0] > '9' && strings.Trim(name, "abcdefghijklmnopqrstuvwxyz_"+decimalDigits) == "" {
		return name
	}
	return sqlquote.Ident(name)
}
