package duck

import (
	"cmp"
	"context"
	"iter"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// Store copies tuples into a table that exists until the snapshot is closed, and returns its name.
func (s *Snapshot) Store(ctx context.Context, types []datum.Type, tuples iter.Seq2[[]datum.Value, error]) (_ string, err error) {
	s.named++
	name := "tuples" + strconv.Itoa(s.named)
	columns := make([]string, len(types))
	for i, t := range types {
		columns[i] = "c" + strconv.Itoa(i) + " " + t.String()
	}
	if err := s.Exec(ctx, "CREATE TEMP TABLE "+name+" ("+strings.Join(columns, ", ")+")"); err != nil {
		return "", err
	}
	app, err := newAppenderIn(s.Conn, "temp", "main", name, types)
	if err != nil {
		return "", err
	}
	defer func() { err = cmp.Or(err, app.close()) }()
	for tuple, err := range tuples {
		if err != nil {
			return "", err
		}
		if err := cmp.Or(app.append(tuple), ctx.Err()); err != nil {
			return "", err
		}
	}
	return "temp.main." + name, nil
}
