package rowapi

import (
	"context"
	"errors"
	"io"
	"maps"
	"mime"
	"net/http"
	"slices"
	"strings"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/api/http/fileprogram"
	"kalamlog.dev/kalam/api/http/request"
	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/internal/format/tabular"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/service/ingest/rowjson"
)

// headerOption is the prefix of query parameters that set a column to the value of a request
// header. Webhooks send the event type in a header.
const headerOption = "http."

// firstRowOption gives the number of the first row when the body is part of a file. The rejects
// table uses this numbering.
const firstRowOption = "first_row"

// WriteParameters are the query parameters of a request that writes rows.
var WriteParameters = func() []string {
	names := []string{"mode", "atomic", "format", "rejects", firstRowOption, headerOption}
	for _, o := range tabular.List {
		names = append(names, o.Name)
	}
	return names
}()

// rowFormat describes the format of a request's rows and the columns that they fill.
type rowFormat struct {
	format  tabular.Format
	options tabular.Options
	csv     *tabular.CSV // reads the body; nil for other formats
}

func parseRowFormat(c echo.Context) (*rowFormat, error) {
	f := &rowFormat{format: tabular.FormatJSON}
	contentType := c.Request().Header.Get(echo.HeaderContentType)
	if named, ok := tabular.FormatOfMedia(contentType); ok {
		f.format, f.options.Headless = named, named != tabular.FormatJSON && headerAbsent(contentType)
	} else if err := checkRowMedia(contentType); err != nil {
		return nil, err
	}
	if query := request.Query(c); len(query) > 0 { // sorting allocates even if the map is empty
		for _, name := range slices.Sorted(maps.Keys(query)) {
			for _, value := range query[name] {
				if err := f.set(name, value, c.Request().Header); err != nil {
					return nil, err
				}
			}
		}
	}
	f.options.Spelling.Cells = f.format == tabular.FormatCSV || f.format == tabular.FormatTSV
	return f, nil
}

// headerAbsent reports whether a content type has the parameter header=absent of RFC 4180.
func headerAbsent(contentType string) bool {
	_, parameters, _ := mime.ParseMediaType(contentType) // an invalid type has no parameters
	return strings.EqualFold(parameters["header"], "absent")
}

// checkRowMedia rejects content types that cannot contain rows. An unknown type is treated as JSON,
// because curl sends the form data type by default.
func checkRowMedia(contentType string) error {
	media, _, err := mime.ParseMediaType(contentType)
	if err != nil {
		media = strings.ToLower(strings.TrimSpace(contentType))
	}
	switch media {
	case "multipart/form-data", "application/xml", "text/xml":
		return problem.New(problem.Unsupported, "rows do not come as %s", media).WithHint("send JSON, NDJSON, CSV, Parquet or Arrow")
	}
	return nil
}

func (f *rowFormat) set(name, value string, header http.Header) error {
	if column, ok := strings.CutPrefix(name, headerOption); ok {
		if slices.Contains([]string{"Authorization", "Cookie", "Proxy-Authorization"}, http.CanonicalHeaderKey(value)) {
			return problem.New(problem.BadRequest, "the header %s is a secret, and no value of a column", value)
		}
		if text := header.Get(value); text != "" {
			f.options.Shape.Values = append(f.options.Shape.Values, tabular.Value{Column: column, Text: text})
		}
		return nil
	}
	switch name {
	case "format":
		f.format = tabular.Format(strings.ToLower(value))
		if f.format == "ndjson" {
			f.format = tabular.FormatJSON
		}
		if !slices.Contains(tabular.Formats, f.format) {
			return problem.New(problem.BadRequest, "format is json, ndjson, csv, tsv, parquet or arrow")
		}
		return nil
	case "mode", "atomic", "rejects", firstRowOption:
		return nil
	}
	if strings.HasPrefix(name, "_") || name == request.LastEventParameter {
		return nil
	}
	return f.options.Set(name, value)
}

// rowsOf returns a reader for the rows of a body that is written to t. buf is its initial buffer.
// done releases the reader.
func (s *Handler) rowsOf(ctx context.Context, f *rowFormat, body io.Reader, buf []byte, t *catalog.Table) (rows tabular.Reader, done func(), err error) {
	o := &f.options
	done = func() {}
	switch f.format {
	case tabular.FormatCSV, tabular.FormatTSV:
		csv := o.CSV(f.format)
		if o.Headless {
			csv.Names = visibleColumns(t)
		} else if o.Shape.Into == "" {
			csv.CheckNames = func(names []string) error { return checkLoneHeader(names, o, t) }
		}
		csv.KindOf = func(name string) datum.Kind { return kindOfCell(name, o, t) }
		csv.SpacedKeys = func() bool { return s.hasSpacedKeys(ctx, t) }
		f.csv = tabular.NewCSV(body, buf, s.MaxRow, csv)
		if o.Lenient && o.Shape.Into == "" && len(o.Shape.Paths) == 0 {
			if err := checkHeader(f.csv, t); err != nil {
				return nil, nil, err
			}
		}
		rows = f.csv
	case tabular.FormatParquet, tabular.FormatArrow:
		file, err := s.Files.Read(ctx, f.format, body, buf, []string{fileprogram.TextColumnsVariable + "=" + strings.Join(textColumns(o, t), "\n")})
		if err != nil {
			return nil, nil, err
		}
		rows, done = file, file.Stop
	case tabular.FormatJSON:
		if o.Within != "" {
			rows = tabular.NewNested(body, buf, s.MaxRow, o.Within)
		} else {
			rows = tabular.NewJSON(body, buf, s.MaxRow)
		}
	}
	return tabular.Shaped(rows, &o.Shape), done, nil
}

// hasSpacedKeys reports whether the caller sees a key of t that begins with a space.
func (s *Handler) hasSpacedKeys(ctx context.Context, t *catalog.Table) (found bool) {
	var keys []string
	for _, place := range t.Schema().Key {
		if c := t.Schema().Columns[place]; c.Type.Kind == datum.Text && !c.Hidden {
			keys = append(keys, sqlquote.Ident(c.Name))
		}
	}
	if len(keys) > 0 { // a caller who cannot read the table can still write it
		_ = s.Engine.Run(ctx, query.Request{SQL: tabular.SpacedKeysQuery(sqlquote.Ident(t.Namespace)+"."+sqlquote.Ident(t.Name), keys)},
			result.Rows(func([]datum.Value) error { found = true; return nil }))
	}
	return found
}

// kindOfCell returns the kind of the column of t that receives the named field, or Null if there is
// none.
func kindOfCell(name string, o *tabular.Options, t *catalog.Table) datum.Kind {
	if i := slices.IndexFunc(o.Shape.Paths, func(p tabular.Path) bool { return p.Path == name }); i >= 0 {
		name = o.Shape.Paths[i].Column
	}
	kind := datum.Null
	for _, c := range t.Schema().Columns {
		if c.Name == name || kind == datum.Null && strings.EqualFold(c.Name, name) {
			kind = c.Type.Kind
		}
	}
	return kind
}

// textColumns returns the names under which a file may have values for the TEXT columns of t.
func textColumns(o *tabular.Options, t *catalog.Table) []string {
	var names []string
	for _, c := range t.Schema().Columns {
		if tabular.Element(c.Type).Kind != datum.Text {
			continue
		}
		name := c.Name
		if i := slices.IndexFunc(o.Shape.Paths, func(p tabular.Path) bool { return strings.EqualFold(p.Column, name) }); i >= 0 {
			name = strings.ReplaceAll(o.Shape.Paths[i].Path, "\x00", "") // environment variables cannot contain NUL
		}
		names = append(names, name)
	}
	return names
}

// checkHeader rejects a CSV whose first line names no column of t. That line is a title or a row,
// and with ignore_unknown every row would be stored without its values.
func checkHeader(csv *tabular.CSV, t *catalog.Table) error {
	names, err := csv.Columns()
	if errors.Is(err, io.EOF) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, column := range visibleColumns(t) {
		if slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, column) }) {
			return nil
		}
	}
	return problem.New(problem.UnknownColumn, "the first line names no column of %s", t.QualifiedName()).
		WithHint("remove titles above the header, or send header=false if there is no header")
}

// checkLoneHeader rejects a single-line CSV unless the line names columns, because it may be a row.
func checkLoneHeader(names []string, o *tabular.Options, t *catalog.Table) error {
	unknown := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return name == rowjson.VersionMember || kindOfCell(name, o, t) != datum.Null
	})
	if partial := o.Lenient || len(o.Shape.Paths) > 0; len(unknown) == 0 || partial && len(unknown) < len(names) {
		return nil
	}
	return problem.New(problem.UnknownColumn, "the only line is the header, but %s has no column %q", t.QualifiedName(), jsontext.Shortened([]byte(unknown[0]))).
		WithHint("send header=false if the line is a row")
}

func visibleColumns(t *catalog.Table) []string {
	var names []string
	for _, c := range t.Schema().Columns {
		if !c.Hidden {
			names = append(names, c.Name)
		}
	}
	return names
}
