package loader

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"net/url"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/format/tabular"
)

// preview describes the table that a load would create.
type preview struct {
	Table    string        `json:"table"`
	Format   string        `json:"format"`
	Notes    []string      `json:"notes"`
	Columns  []wire.Column `json:"columns"`
	Key      []string      `json:"key"`
	RowCount int           `json:"row_count"`
}

// Preview reads a file as for a new table, without a server. It writes JSON objects: a description
// of the table, and then the rows that a load would send. query has the parameters of
// POST /v1/files/read.
func Preview(ctx context.Context, in io.Reader, out io.Writer, query url.Values) (err error) {
	defer func() { err = explain(err) }()
	j := &job{Loader: &Loader{}, path: query.Get("name"), notes: notes{}}
	limit, err := j.setParameters(query)
	if err != nil {
		return err
	}
	if err := j.parseOptions(); err != nil {
		return err
	}
	f := &file{name: j.path}
	if err := f.spool(in, unlimited); err != nil {
		return err
	}
	defer f.close()
	if err := f.examine(&j.Options, &j.notes); err != nil {
		return err
	}
	found, err := j.study(ctx, f)
	if err != nil {
		return err
	}
	d, err := j.define(found)
	if err != nil {
		return err
	}
	p := preview{Table: d.name, Format: j.source.String(), Notes: j.notes, Key: append([]string{}, d.key...), RowCount: len(j.hashes)}
	for i, name := range d.columns {
		p.Columns = append(p.Columns, wire.Column{Name: name, Type: d.types[i]})
	}
	if err := json.NewEncoder(out).Encode(p); err != nil {
		return err
	}
	return j.writeRows(out, min(limit, uint64(p.RowCount)))
}

// setParameters sets the options from query parameters, and returns the limit of rows.
func (o *Options) setParameters(query url.Values) (limit uint64, err error) {
	o.Query, o.Types, limit = url.Values{}, make(map[string]string), math.MaxUint64
	for name, values := range query {
		switch value := values[0]; name {
		case "name":
		case "limit":
			limit, err = strconv.ParseUint(value, 10, 64)
		case "format":
			o.Lines = strings.EqualFold(value, "ndjson") || strings.EqualFold(value, "jsonl")
			o.Format, err = ParseFormat(value)
		case "encoding":
			o.Encoding = value
		case "sheet":
			o.Sheet = value
		case "skip":
			var skip uint64
			skip, err = strconv.ParseUint(value, 10, 32)
			o.Skip = new(int64(skip))
		case "all_lines":
			o.AllLines, err = strconv.ParseBool(value)
		default:
			if column, ok := strings.CutPrefix(name, "type."); ok {
				o.Types[column] = value
			} else {
				o.Query[name] = values
			}
		}
		if err != nil {
			return 0, fmt.Errorf("%q is not a valid value of %s", shortened(values[0]), name)
		}
	}
	return limit, nil
}

// writeRows writes the first n rows as JSON objects.
func (j *job) writeRows(out io.Writer, n uint64) error {
	rows, err := j.source.open()
	if err != nil {
		return err
	}
	defer rows.close()
	var object []byte
	for place := range n {
		r, err := rows.next()
		if err == nil {
			object, err = appendRow(object[:0], r, j.fields)
		}
		if err != nil {
			return fmt.Errorf("%s%w", tabular.RowPrefix(int64(place+1)), explain(err))
		}
		if _, err := out.Write(append(object, '\n')); err != nil {
			return err
		}
	}
	return nil
}
