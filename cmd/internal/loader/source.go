package loader

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"kalamlog.dev/kalam/internal/format/tabular"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// partitionFolder matches a folder of a partitioned data set, such as year=2020.
var partitionFolder = regexp.MustCompile(`(\w+)=[^/]*/`)

// source is a file with everything that is needed to read its rows.
type source struct {
	*file
	options *Options
	written *tabular.Options // what the user says about the rows
	table   *table           // nil if it does not exist yet
	strict  bool             // rows with too few cells are refused

	csv       tabular.CSVOptions
	sheet     []record
	sheetName string
	layout    *layout // of a CSV or a sheet; nil for other formats
	within    string  // the path to the rows of a JSON document
}

// reader is the rows of a source from the first on.
type reader struct {
	rows
	*stream
}

// survey is what the first pass has found.
type survey struct {
	columns []*column
	hashes  []uint64 // of the rows
	ascii   []uint64 // by row: hash of the ASCII characters of the rows up to it
	owners  []uint64 // hashes of the values of a first column _user
	fault   error    // of the first row that cannot be loaded
	ragged  bool     // a row has too few cells
	notes   notes
	target  func(column string) datum.Type

	multiline bool // a row spans several lines
}

// survey finds the table in the file and reads all of it.
func (s *source) survey(ctx context.Context) (*survey, error) {
	switch s.format {
	case tabular.FormatCSV, tabular.FormatTSV:
		return s.surveyCSV(ctx)
	case tabular.FormatJSON:
		return s.surveyJSON(ctx)
	case tabular.FormatParquet, tabular.FormatArrow:
		return s.scan(ctx, nil)
	}
	var found notes
	var err error
	if s.sheet, s.sheetName, err = readSheet(s.file, s.options.Sheet, &found); err != nil {
		return nil, err
	}
	if err := s.findLayout(replay(s.sheet), &found); err != nil {
		return nil, err
	}
	return s.scan(ctx, found)
}

func (s *source) surveyCSV(ctx context.Context) (*survey, error) {
	var decided notes
	dialect, err := s.findDialect(&decided)
	if err != nil {
		return nil, err
	}
	found, err := s.surveyDialect(ctx, dialect, decided)
	fault := err
	if err == nil {
		fault = found.fault
	}
	switch {
	case s.written.Quote != "":
		return found, err
	case dialect.Quote == tabular.SingleQuote && (fault != nil || found.multiline): // apostrophes may join rows
		dialect.Quote = ""
	case dialect.Separator == '\t' && errors.Is(fault, tabular.ErrQuote): // many programs write TSV without quoting
		quoting := *s
		if dialect.Quote = tabular.DoubleQuote; quoting.cleanSurvey(ctx, dialect, nil) != nil {
			return nil, fault // both readings give a table
		}
		dialect.Quote = tabular.NoQuote
		decided.add("quotes are read as ordinary characters, because they do not enclose cells; --quote double changes that")
	default:
		return found, err
	}
	literal := *s
	if other := literal.cleanSurvey(ctx, dialect, decided); other != nil {
		*s = literal
		return other, nil
	}
	return found, err
}

// cleanSurvey returns the survey in a dialect, or nil if a row cannot be read or has too few cells.
func (s *source) cleanSurvey(ctx context.Context, dialect tabular.CSVOptions, decided notes) *survey {
	found, err := s.surveyDialect(ctx, dialect, decided)
	if err != nil || found.fault != nil || found.ragged {
		return nil
	}
	return found
}

func (s *source) surveyDialect(ctx context.Context, dialect tabular.CSVOptions, decided notes) (*survey, error) {
	s.csv = dialect
	text, err := s.text()
	if err != nil {
		return nil, err
	}
	defer text.close()
	found := slices.Clone(decided)
	if dialect.Quote == tabular.SingleQuote && s.written.Quote == "" {
		found.add("cells are read as enclosed in single quotes; --quote double keeps these quotes in the values")
	}
	if err := s.findLayout(csvRecords(text, dialect), &found); err != nil {
		return nil, err
	}
	return s.scan(ctx, found)
}

func (s *source) findLayout(next records, found *notes) error {
	sample, err := next.sample(s.options.skip())
	if err != nil {
		return err
	}
	rule := headerRule{absent: s.written.Headless, exact: s.options.Skip != nil, tabs: s.csv.Separator == '\t', known: s.table.namedBy}
	rule.present, rule.allLines = s.options.Query.Has("header") && !rule.absent, s.options.AllLines
	rule.rejects = s.options.Rejects != ""
	if !rule.absent && len(sample) > 0 && s.table.headedBy(sample[0], sample) {
		rule.present, rule.exact = true, true
	}
	s.layout, err = findLayout(sample, rule, found)
	return err
}

func (s *source) surveyJSON(ctx context.Context) (*survey, error) {
	s.within = s.written.Within
	found, err := s.scan(ctx, nil)
	if s.within != "" && errors.Is(err, errNoRows) {
		return nil, fmt.Errorf("there are no rows at --rows %s", s.within)
	}
	single := err == nil && (len(found.hashes) == 1 || problem.Is(found.fault, problem.BodyTooLarge))
	if !single || s.within != "" || s.written.Shape.Into != "" || s.lineDelimited() {
		return found, err
	}
	text, err := s.json()
	if err != nil {
		return nil, err
	}
	defer text.close()
	member, others := rowsMember(text)
	if member == "" || strings.Contains(member, ".") || s.isRow(member, others) {
		if p := problem.As(found.fault); p != nil && p.Code == problem.BodyTooLarge {
			found.fault = p.WithHint("if the file is one document, --rows PATH says where its rows are")
		}
		return found, nil
	}
	s.within = member
	var decided notes
	decided.add("the file is one document, and its rows are taken from %s%s; --format ndjson reads it as one row",
		member, choice(len(others) > 0, ", without "+shortened(listed(others))))
	return s.scan(ctx, decided)
}

// lineDelimited reports whether the user or the name of the file says that each line is a row.
func (s *source) lineDelimited() bool {
	return s.options.Lines || slices.Contains([]string{".ndjson", ".jsonl"}, strings.ToLower(filepath.Ext(withoutCompression(s.name))))
}

// isRow reports whether the table takes a document as one row, although member holds several objects.
func (s *source) isRow(member string, others []string) bool {
	isColumn := func(name string) bool { return s.table.column(name) != nil }
	return isColumn(member) || s.written.Lenient && member != "features" && slices.ContainsFunc(others, isColumn)
}

// scan reads all rows and looks at their values.
func (s *source) scan(ctx context.Context, before notes) (*survey, error) {
	r, err := s.open()
	if err != nil {
		return nil, err
	}
	defer r.close()
	found := &survey{notes: before, target: s.target}
	found.extend(r.names())
	if o, ok := r.rows.(*objects); ok {
		for _, c := range declaredColumns(o.reader) {
			s.declare(found.columns[o.places[c.Name]], c, &found.notes)
		}
	}
	for err == nil {
		var next *row
		if next, err = r.next(); err == nil {
			found.add(next, r.names())
		}
		if err == nil && len(found.hashes)%4096 == 0 {
			err = ctx.Err()
		}
	}
	if !errors.Is(err, io.EOF) {
		return nil, err
	}
	for _, m := range partitionFolder.FindAllStringSubmatch(filepath.ToSlash(s.name), -1) {
		if !slices.Contains(r.names(), m[1]) {
			found.notes.add("the folder %s may stand for a column, which is not loaded because it is not in the file", strings.TrimSuffix(m[0], "/"))
		}
	}
	if len(found.columns) == 0 && found.fault == nil {
		return nil, errNoRows
	}
	if g, ok := r.rows.(*grid); ok {
		found.ragged, found.multiline = g.short.count > 0, g.multiline
	}
	r.report(&found.notes)
	return found, nil
}

// target returns the type that the table or --type gives a column of the file, or Null.
func (s *source) target(name string) datum.Type {
	valid := validName(name, 0)
	if c := cmp.Or(s.table.column(name), s.table.column(valid)); c != nil {
		return c.typ
	}
	for column, declared := range s.options.Types {
		if strings.EqualFold(column, name) || strings.EqualFold(column, valid) {
			typ, _ := declaredType(declared) // plan reports the error
			return typ
		}
	}
	return datum.Type{}
}

// declare takes over what a file with a schema says about a column.
func (s *source) declare(c *column, declared tabular.Column, notes *notes) {
	c.typed = true
	target := s.target(c.name).Kind
	if s.table == nil && target == datum.Null {
		c.declared = declared.Type
	}
	if declared.Note != "" {
		notes.add("column %q: %s", shortened(c.name), declared.Note)
	}
	switch {
	case declared.Type.Kind == datum.Text && target == datum.Blob:
		notes.add("column %q: its texts are decoded from Base64, because it goes to a BLOB", shortened(c.name))
	case declared.Type.Kind == datum.Text && target == datum.JSON:
		notes.add("column %q: its texts are stored as JSON strings, and not parsed as documents", shortened(c.name))
	case declared.Type.Kind == datum.TimestampTZ && (target == datum.Timestamp || target == datum.Date):
		notes.add("column %q: it is stored in UTC, because a %s has no time zone", shortened(c.name), target)
	}
}

func (s *survey) extend(names []string) {
	for _, name := range names[len(s.columns):] {
		c := newColumn(name)
		if t := s.target(name); t.Kind == datum.List && isNumeric(tabular.Element(t).Kind) {
			c.elements = &reading{}
		}
		s.columns = append(s.columns, c)
	}
}

func (s *survey) add(r *row, names []string) {
	ascii := r.ascii
	if n := len(s.ascii); n > 0 {
		ascii += 31 * s.ascii[n-1]
	}
	s.hashes, s.ascii = append(s.hashes, r.hash), append(s.ascii, ascii)
	s.extend(names)
	if r.fault != nil {
		if s.fault == nil {
			s.fault = r.fault
		}
		return
	}
	for i := range r.values {
		v := &r.values[i]
		s.columns[v.column].add(v)
		if v.column == 0 && names[0] == ownerColumn.name {
			s.owners = append(s.owners, xxhash.Sum64(v.text))
		}
	}
}

// key returns the place of the column that can be the primary key, or -1.
func (s *survey) key(fields []field, perUser bool) int {
	var owners []uint64
	if perUser {
		owners = s.owners
	}
	rows := 0
	for _, c := range s.columns {
		rows = max(rows, c.values)
	}
	return slices.IndexFunc(fields, func(f field) bool {
		return f.typ.Kind != datum.JSON && f.typ.Kind != datum.List && f.column.unique(owners) && (s.fault != nil && f.column.values == rows || f.column.values == len(s.hashes))
	})
}

// open reads the rows from the first on.
func (s *source) open() (*reader, error) {
	open := s.file.open
	if s.format == tabular.FormatJSON {
		open = s.json
	} else if s.layout != nil && s.sheet == nil {
		open = s.text
	}
	in, err := open()
	if err != nil {
		return nil, err
	}
	if s.layout != nil {
		g := &grid{layout: s.layout, null: s.csv.Null, allLines: s.options.AllLines, strict: s.strict, rejects: s.options.Rejects != ""}
		if g.heading = s.heading(); s.sheet != nil {
			g.records, g.null, g.typed = replay(s.sheet), s.written.Null, true
		} else {
			g.records = csvRecords(in, s.csv)
		}
		return &reader{g, in}, nil
	}
	rows, err := s.objects(in)
	if err != nil {
		in.close()
		return nil, err
	}
	if typed, ok := rows.(tabular.Typed); ok {
		texts := make(map[string]bool)
		for _, c := range typed.Columns() {
			target := tabular.Element(s.target(c.Name)).Kind
			texts[c.Name] = cmp.Or(target, c.Type.Kind) == datum.Text
		}
		typed.Fit(func(column string) bool { return texts[column] })
	}
	return &reader{newObjects(rows), in}, nil
}

func (s *source) objects(in io.Reader) (tabular.Reader, error) {
	switch {
	case s.format == tabular.FormatParquet:
		return tabular.NewParquet(s.data, s.size)
	case s.format == tabular.FormatArrow:
		return tabular.NewArrow(in)
	case s.within != "":
		return tabular.NewNested(in, make([]byte, 0, 256<<10), maxRow, s.within), nil
	}
	return tabular.NewJSON(in, make([]byte, 0, 256<<10), maxRow), nil
}

// section names the part of the file that holds the rows. It is empty if that is the whole file.
func (s *source) section() string { return s.sheetName + s.within }

// String describes how the file is read.
func (s *source) String() string {
	text := strings.ToUpper(string(s.format))
	if s.layout == nil {
		return text
	}
	if s.sheet == nil && len(s.layout.names) > 1 {
		text += fmt.Sprintf(", separator %q", s.csv.Separator)
	}
	if s.layout.header == nil {
		return text + ", no header"
	}
	return fmt.Sprintf("%s, header in line %d", text, s.layout.header.line)
}
