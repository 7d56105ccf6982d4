package tabular

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/suggest"
)

// Options say how the rows of a file are written and which columns they fill.
type Options struct {
	Separator byte // of CSV; 0: found out
	Quote     Quote
	Spaces    Spaces
	Headless  bool // the first line of a CSV is a row
	Null      []string
	Spelling  Spelling
	Within    string // the path to the rows within JSON documents; "": the documents are rows
	Shape     Shape
	Lenient   bool // members that no column is named after are left out
}

// CSV returns the options for reading a file of format f, which is FormatCSV or FormatTSV.
func (o *Options) CSV(f Format) CSVOptions {
	c := CSVOptions{Separator: o.Separator, Quote: o.Quote, Spaces: o.Spaces, Null: o.Null, Decimal: o.Spelling.Decimal}
	if f == FormatTSV {
		c.Separator, c.Null = cmp.Or(o.Separator, '\t'), append([]string{`\N`}, o.Null...)
	}
	return c
}

// Option is one of Options as users write it: a query parameter of the rows endpoint, and a flag of
// kalam load. A name that ends with a point goes on with that of a column.
type Option struct {
	Name, Meaning string
	set           func(o *Options, column, value string) error
}

// List is every option.
var List = []Option{
	{"separator", "What is between the cells of a CSV: comma, semicolon, tab, pipe, or another character. By default its first line decides.", setSeparator},
	{"quote", "The character that encloses cells of a CSV: double, which is the default, single or none.", func(o *Options, _, v string) error {
		return choose(&o.Quote, v, "quote", DoubleQuote, SingleQuote, NoQuote)
	}},
	{"spaces", "keep or skip the spaces at the start of a CSV cell. By default they are skipped if the header has one after every separator.", func(o *Options, _, v string) error {
		return choose(&o.Spaces, v, "spaces", KeepSpaces, SkipSpaces)
	}},
	{"header", "false if a CSV has no line with the names of its columns. They are those of the table then, in their order.", setHeader},
	{"null", "A text that stands for NULL in a CSV, beside the empty cell, such as NA. It may be given several times.", func(o *Options, _, v string) error {
		o.Null = append(o.Null, v)
		return nil
	}},
	{"decimal", "What is before the fraction of numbers in texts: comma, as in 1.234,5, or point, as in 1,234.5.", func(o *Options, _, v string) error {
		return choose(&o.Spelling.Decimal, v, "decimal", Comma, Point)
	}},
	{"dates", "The order in dates that are not written as 2026-01-31: dmy, mdy or ymd.", func(o *Options, _, v string) error {
		return choose(&o.Spelling.Dates, v, "dates", DayFirst, MonthFirst, YearFirst)
	}},
	{"epoch", "What numbers count that stand for a time, since 1970: s, ms, us or ns.", func(o *Options, _, v string) error {
		return choose(&o.Spelling.Epoch, v, "epoch", "s", "ms", "us", "ns")
	}},
	{"rows", "Where the rows are within larger JSON documents, such as features, or resourceLogs.scopeLogs.logRecords. Arrays on the way are gone through.", func(o *Options, _, v string) error {
		o.Within = v
		return nil
	}},
	{"into", "The column that takes each JSON object as a whole.", func(o *Options, _, v string) error {
		o.Shape.Into = v
		return nil
	}},
	{"path.", "Where in each JSON object the value of a column is: path.customer=data.object.customer.", func(o *Options, column, v string) error {
		o.Shape.Paths = append(o.Shape.Paths, Path{Column: column, Path: v})
		return nil
	}},
	{"ignore_unknown", "true: members that are no columns are left out. false: they are refused.", func(o *Options, _, v string) (err error) {
		o.Lenient, err = boolean("ignore_unknown", v)
		return err
	}},
}

// Set gives the option name, of a column if its name goes on, a value.
func (o *Options) Set(name, value string) error {
	for i := range List {
		if column, ok := List[i].names(name); ok {
			return List[i].set(o, column, value)
		}
	}
	return problem.New(problem.BadRequest, "there is no option %q", name)
}

// names reports whether name is the option's, and which column it goes on with.
func (o *Option) names(name string) (column string, ok bool) {
	if !strings.HasSuffix(o.Name, ".") {
		return "", name == o.Name
	}
	return strings.CutPrefix(name, o.Name)
}

var separatorNames = map[string]byte{"comma": ',', "semicolon": ';', "tab": '\t', `\t`: '\t', "pipe": '|', "space": ' '}

func setSeparator(o *Options, _, value string) error {
	if c, ok := separatorNames[strings.ToLower(value)]; ok {
		o.Separator = c
		return nil
	}
	if len(value) != 1 || strings.ContainsAny(value, "\"\r\n") {
		return problem.New(problem.BadRequest, "separator is one ASCII character, or comma, semicolon, tab, pipe or space")
	}
	o.Separator = value[0]
	return nil
}

func setHeader(o *Options, _, value string) error {
	header, err := boolean("header", value)
	o.Headless = !header
	return err
}

func boolean(name, value string) (bool, error) {
	on, err := strconv.ParseBool(value)
	if err != nil {
		return false, problem.New(problem.BadRequest, "%s must be true or false", name)
	}
	return on, nil
}

// choose sets field to one of words.
func choose[T ~string](field *T, value, name string, words ...T) error {
	if *field = T(strings.ToLower(value)); slices.Contains(words, *field) {
		return nil
	}
	known := make([]string, len(words))
	for i, w := range words {
		known[i] = string(w)
	}
	p := problem.New(problem.BadRequest, "%s is %s or %s", name, strings.Join(known[:len(known)-1], ", "), known[len(known)-1])
	if near := suggest.Closest(value, known); near != "" {
		return p.WithHint("did you mean %s?", near)
	}
	return p
}
