package read

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/operand"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan"
	"kalamlog.dev/kalam/query/plan/predicate"
	"kalamlog.dev/kalam/query/read/access"
	"kalamlog.dev/kalam/query/read/exec"
)

// streams gives one execution of a live query the rows of streams. It searches with DuckDB, which also reads the
// data files, and takes single rows from the log. It ignores policies, which the execution applies.
type streams struct {
	engine *Engine
	call   *call.Call
	cost   time.Duration // of DuckDB's threads
}

var _ exec.Streams = (*streams)(nil)

// Row implements exec.Streams.
func (s *streams) Row(of *plan.Scan, p log.PartitionID, at log.Offset) (access.Row, error) {
	records, err := s.engine.Log.Read(log.Partition{Table: of.Table.ID, ID: p}, at, 1)
	if err != nil || len(records) == 0 || records[0].Offset != at {
		return access.Row{}, fallback("a row of a stream has left the log")
	}
	c, err := row.DecodeChange(records[0])
	if err != nil || c.New == nil {
		return access.Row{}, fallback("a row of a stream has been removed")
	}
	return streamRow(of.Table, c.New, p, at, records[0].Timestamp)
}

func streamRow(t *catalog.Table, raw []byte, p log.PartitionID, at log.Offset, timestamp int64) (r access.Row, err error) {
	r.Partition, r.Raw, r.Version, r.Timestamp = p, raw, at, timestamp
	r.Row, err = t.DecodeRow(raw)
	return r, err
}

// Find implements exec.Streams. After any failure, DuckDB runs the caller's own query and supplies the error.
func (s *streams) Find(ctx context.Context, search *exec.StreamSearch) ([]access.Row, bool, error) {
	found := &foundRows{search: search}
	err := s.find(ctx, found)
	if ctx.Err() != nil {
		return nil, false, context.Cause(ctx)
	}
	if err != nil {
		return nil, false, fallback("the search in " + search.Scan.Table.QualifiedName() + " has failed")
	}
	return found.rows, found.seen == search.MostRows || found.bytes > search.MostBytes, nil
}

func (s *streams) find(ctx context.Context, found *foundRows) error {
	e, t := s.engine, found.search.Scan.Table
	text, params := searchText(found.search)
	c := &call.Call{Caller: identity.Root, Params: params, Now: s.call.Now, Namespace: t.Namespace, Quota: s.call.Quota, Types: s.call.Types}
	p, err := e.PlanSearch(ctx, c, parse.Select{Text: text})
	if err != nil {
		return err
	}
	if !slices.Equal(p.Tables, []*catalog.Table{t}) {
		return fallback("the stream has been altered")
	}
	return e.inDuckDB(ctx, call.Statement{Call: c, Text: text}, p, nil, found, func(st call.Statement, p *Plan, out result.Sink) error {
		return e.overSnapshot(ctx, st, p, nil, out, func(snap *snapshot) error {
			snap.ChargeTo(&s.cost)
			return nil
		})
	})
}

// searchText returns the query of a search, which selects all of plan.Scan.Columns.
func searchText(s *exec.StreamSearch) (text string, params []datum.Value) {
	names := make([]string, len(s.Scan.Columns))
	for place := range names {
		names[place] = sqlquote.Ident(s.Scan.Name(place))
	}
	conditions := []string{"true"}
	for _, l := range s.Limits {
		conditions, params = appendLimit(conditions, params, names[l.Column], l, typeAt(s.Scan, l.Column))
	}
	var order []string
	for _, o := range s.Order {
		key := names[o.Place]
		if o.Desc {
			key += " DESC"
		}
		if o.NullsFirst {
			order = append(order, key+" NULLS FIRST")
		} else {
			order = append(order, key+" NULLS LAST")
		}
	}
	t := s.Scan.Table
	return fmt.Sprintf("SELECT %s FROM %s.%s WHERE %s ORDER BY %s LIMIT %d", strings.Join(names, ", "), sqlquote.Ident(t.Namespace), sqlquote.Ident(t.Name),
		strings.Join(conditions, " AND "), strings.Join(append(order, "_partition", "_offset"), ", "), s.MostRows), params
}

func typeAt(s *plan.Scan, place int) datum.Type {
	stored := s.Table.Schema().Columns
	if place < len(stored) {
		return stored[place].Type
	}
	return plan.SystemFields[place-len(stored)].Type
}

// appendLimit appends conditions that all rows within a limit of a column satisfy, and their parameters.
func appendLimit(conditions []string, params []datum.Value, column string, l operand.Limit, t datum.Type) ([]string, []datum.Value) {
	param := func(v datum.Value) string {
		params = append(params, v)
		return fmt.Sprintf("$%d", len(params))
	}
	switch {
	case l.None:
		conditions = append(conditions, "false")
	case !exec.IsSearchable(t) || len(l.Values) > predicate.MaxKeys || slices.ContainsFunc(l.Values, datum.Value.IsNull):
	case len(l.Values) > 0:
		list := make([]string, len(l.Values))
		for i, v := range l.Values {
			list[i] = param(v)
		}
		conditions = append(conditions, column+" IN ("+strings.Join(list, ", ")+")")
	case l.Prefix != "":
		conditions = append(conditions, "starts_with("+column+", "+param(datum.TextOf(l.Prefix))+")")
	default:
		if !l.Low.IsNull() {
			conditions = append(conditions, column+" >= "+param(l.Low))
		}
		if !l.High.IsNull() {
			conditions = append(conditions, column+" <= "+param(l.High))
		}
	}
	return conditions, params
}

// foundRows collects the result of searchText.
type foundRows struct {
	search *exec.StreamSearch
	ends   []log.Offset // of the partitions in the view of search
	rows   []access.Row
	seen   int // including the rows that are omitted
	bytes  int
}

// Begin implements result.Sink.
func (f *foundRows) Begin([]result.Column) (err error) {
	t := f.search.Scan.Table
	*f = foundRows{search: f.search, ends: make([]log.Offset, t.Partitions)}
	for i := 0; err == nil && i < t.Partitions; i++ {
		f.ends[i], err = f.search.View.End(log.Partition{Table: t.ID, ID: log.PartitionID(i)})
	}
	return err
}

// Row implements result.Sink.
func (f *foundRows) Row(values []datum.Value) error {
	t := f.search.Scan.Table
	stored, system := values[:len(t.Schema().Columns)], values[len(t.Schema().Columns):]
	p, at := log.PartitionID(system[plan.PartitionColumn].Int()), log.Offset(system[plan.OffsetColumn].Int())
	f.seen++
	if at >= f.ends[p] || f.bytes > f.search.MostBytes {
		return nil
	}
	raw, err := row.Encode(nil, t.Schema(), stored)
	if err != nil {
		return err
	}
	r, err := streamRow(t, raw, p, at, system[plan.TimestampColumn].Int())
	f.rows, f.bytes = append(f.rows, r), f.bytes+len(raw)
	return err
}

// End implements result.Sink.
func (*foundRows) End(result.Summary) error { return nil }
