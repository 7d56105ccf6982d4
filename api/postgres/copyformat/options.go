// Package copyformat reads and writes rows in the text, CSV and binary formats of PostgreSQL's COPY.
package copyformat

import (
	"cmp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
)

// Option is an option of a COPY statement. Value is "true" if it has no argument, and "*" for all columns.
type Option struct {
	Name, Value string
	Columns     []string
}

// Format holds the validated options of a statement.
type Format struct {
	Binary bool
	Steps  bool // ATOMIC false
	Atomic bool // ATOMIC true

	csv, header, matchHeader bool
	delimiter, quote, escape byte
	null                     string
	encoding                 *pgvalue.Encoding
	given                    map[string]Option
}

// The flags restrict where an option is allowed.
const (
	notBinary = 1 << iota
	onlyCSV
	onlyFrom
	onlyTo
)

var restrictions = map[string]int{
	"format": 0, "freeze": 0, "encoding": 0, "atomic": onlyFrom, "delimiter": notBinary, "null": notBinary, "header": notBinary,
	"quote": onlyCSV, "escape": onlyCSV, "force_quote": onlyCSV | onlyTo, "force_null": onlyCSV | onlyFrom, "force_not_null": onlyCSV | onlyFrom,
}

// New returns the format for the options of COPY FROM or COPY TO.
func New(options []Option, from bool) (*Format, error) {
	f := &Format{delimiter: '\t', quote: '"', null: `\N`, given: map[string]Option{}}
	for _, o := range options {
		if _, twice := f.given[o.Name]; twice {
			return nil, fail("42601", "conflicting or redundant options")
		}
		f.given[o.Name] = o
	}
	switch name := f.given["format"].Value; name {
	case "", "text":
	case "csv":
		f.csv, f.delimiter, f.null = true, ',', ""
	case "binary":
		f.Binary = true
	default:
		return nil, fail("22023", "COPY format %q not recognized", name)
	}
	for _, o := range options {
		if err := cmp.Or(f.set(o), f.checkAllowed(o.Name, from)); err != nil {
			return nil, err
		}
	}
	f.escape = cmp.Or(f.escape, f.quote)
	return f, f.check(from)
}

func (f *Format) checkAllowed(name string, from bool) error {
	switch r, known := restrictions[name]; {
	case !known:
		return fail("42601", "option %q not recognized", name)
	case name == "header" && !f.header:
	case r&notBinary != 0 && f.Binary:
		return fail("42601", "cannot specify %s in BINARY mode", strings.ToUpper(name))
	case r&onlyCSV != 0 && !f.csv:
		return fail("0A000", "COPY option %s requires CSV mode", name)
	case r&onlyFrom != 0 && !from:
		return fail("0A000", "COPY option %s requires COPY FROM", name)
	case r&onlyTo != 0 && from:
		return fail("0A000", "COPY option %s requires COPY TO", name)
	}
	return nil
}

func (f *Format) set(o Option) (err error) {
	switch o.Name {
	case "delimiter":
		f.delimiter, err = o.character()
	case "quote":
		f.quote, err = o.character()
	case "escape":
		f.escape, err = o.character()
	case "null":
		f.null = o.Value
	case "encoding":
		f.encoding, _, err = pgvalue.FindEncoding(o.Value)
	case "freeze":
		_, err = o.Bool()
	case "atomic":
		f.Atomic, err = o.Bool()
		f.Steps = !f.Atomic
	case "header":
		if f.header, f.matchHeader = true, strings.EqualFold(o.Value, "match"); !f.matchHeader {
			f.header, err = o.Bool()
		}
	case "force_quote", "force_null", "force_not_null":
		if o.Columns == nil && o.Value != "*" {
			return fail("22023", "argument to option %q must be a list of column names", o.Name)
		}
	}
	return err
}

func (f *Format) check(from bool) error {
	switch {
	case strings.ContainsAny(f.null+string(f.delimiter), "\r\n"):
		return fail("22023", "COPY delimiter and null representation cannot use newline or carriage return")
	case !f.csv && strings.IndexByte(`\.abcdefghijklmnopqrstuvwxyz0123456789`, f.delimiter) >= 0:
		return fail("22023", `COPY delimiter cannot be "%c"`, f.delimiter)
	case f.csv && f.delimiter == f.quote:
		return fail("22023", "COPY delimiter and quote must be different")
	case strings.IndexByte(f.null, f.delimiter) >= 0 || f.csv && strings.IndexByte(f.null, f.quote) >= 0:
		return fail("0A000", "COPY delimiter and quote must not appear in the NULL specification")
	case f.matchHeader && !from:
		return fail("0A000", "HEADER MATCH requires COPY FROM")
	}
	return nil
}

// styleIn returns the style of the data in a session. The binary format ignores the option ENCODING.
func (f *Format) styleIn(session pgvalue.Style) pgvalue.Style {
	if _, given := f.given["encoding"]; given && !f.Binary {
		session.Encoding = f.encoding
	}
	return session
}

// Bool returns the value of a Boolean option.
func (o Option) Bool() (bool, error) {
	switch strings.ToLower(o.Value) {
	case "true", "on", "1":
		return true, nil
	case "false", "off", "0":
		return false, nil
	}
	return false, fail("42601", "%s requires a Boolean value", o.Name)
}

func (o Option) character() (byte, error) {
	if len(o.Value) != 1 {
		return 0, fail("0A000", "COPY %s must be a single one-byte character", o.Name)
	}
	return o.Value[0], nil
}

// selected reports for each column whether an option applies to it.
func (f *Format) selected(option string, columns []pgvalue.Column) ([]bool, error) {
	o := f.given[option]
	flags := slices.Repeat([]bool{o.Value == "*"}, len(columns))
	for _, name := range o.Columns {
		i := slices.IndexFunc(columns, func(c pgvalue.Column) bool { return c.Name == name })
		if i < 0 {
			return nil, fail("42P10", "%s column %q not referenced by COPY", strings.ToUpper(option), name)
		}
		flags[i] = true
	}
	return flags, nil
}

func fail(state, format string, args ...any) error {
	return problem.New(problem.BadRequest, format, args...).WithState(state)
}

func malformed(format string, args ...any) error { return fail("22P04", format, args...) }
