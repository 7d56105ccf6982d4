package exec

import (
	"cmp"
	"math/bits"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/plan"
	"kalamlog.dev/kalam/query/plan/predicate"
	"kalamlog.dev/kalam/query/read/access"
)

// scan reads the rows of a table that are visible to the caller.
type scan struct {
	*plan.Scan
	places   []int // of the columns that the query uses
	routes   []route
	whole    *Fallback     // if not nil, there are no routes, and this is the error for a large table
	limit    *plan.Limit   // tells how far to read ahead; may be nil
	constant []*plan.Bound // with whole, the bounds on stored columns that read no other column
	stream   *streamScan   // nil unless the table is one; whole is then the error for any scan but the driver
	covering bool
	wide     bool // the paths of a guard may be shorter than its route
	alone    bool // it is the only read of the execution, and reads one key
	drives   bool // see division
}

var errTruncated = &Fallback{Reason: "its order depends on values that an index has truncated"}

func (s *scan) describe() (string, []operator) {
	ways := make([]string, len(s.routes))
	for i := range s.routes {
		ways[i] = s.routes[i].String()
	}
	line := s.Table.QualifiedName() + ": " + cmp.Or(strings.Join(ways, " or "), "all rows, if the table is small")
	if s.covering {
		line += " (covering)"
	}
	return line, nil
}

func (s *scan) run(x *run, emit func() error) error {
	if s.drives {
		return s.drive(x, emit)
	}
	return s.find(x, emit)
}

func (s *scan) find(x *run, emit func() error) error {
	if s.whole != nil {
		rows, err := s.load(x)
		for i := 0; err == nil && i < len(rows); i++ {
			s.enter(x, &rows[i])
			s.set(x, &rows[i])
			err = cmp.Or(emit(), x.step(1))
		}
		return err
	}
	if key := s.routes[0].key; key != nil && len(s.routes) == 1 && !x.Changes.Has(s.Table) {
		return s.readKey(x, key, emit)
	}
	var seen map[string]bool
	if len(s.routes) > 1 {
		seen = map[string]bool{}
	}
	for i := range s.routes {
		if s.drives { // the route does not belong to the last row of the previous one
			x.setPart("")
		}
		path, err := s.routes[i].path(x, s.Scan)
		if path != nil {
			err = s.read(x, path, seen, emit)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

const (
	stepsPerSeek  = 2 // makes the reads that find nothing count
	stepsPerFetch = 5 // for the row that an index entry points to
)

func (s *scan) read(x *run, path *access.Path, seen map[string]bool, emit func() error) error {
	v, err := x.view()
	if err == nil && s.limit != nil {
		_, path.Wanted, err = x.window(s.limit)
	}
	if err = cmp.Or(err, x.step(stepsPerSeek*(len(path.Keys)+len(path.Ranges)*len(path.Partitions)))); err != nil {
		return err
	}
	if path.Wanted > maxRows && !path.Limited() {
		return errRows
	}
	path.Covering = s.covering
	fetch, found, part := 0, 0, x.part()
	if path.Index != nil && !s.covering {
		fetch = stepsPerFetch
	}
	for row, err := range x.Changes.Rows(path, v, true) {
		switch {
		case err != nil:
			return err
		case row.Cut && len(s.routes[0].order) > 0:
			return errTruncated
		case seen != nil && seen[string(row.Key)]:
			continue
		case seen != nil:
			seen[string(row.Key)] = true
		}
		found++
		if path.Search != nil && x.trial.interrupts(x, s.Scan, found) {
			return commonWordsError{s.Scan}
		}
		before := x.bytes
		if err := cmp.Or(s.yield(x, path, &row, emit), x.step(fetch)); err != nil {
			x.Reads[s.Scan].For(part).AddPath(path, row.ExactEntry())
			return err
		}
		if path.Search != nil && seen == nil && x.bytes == before+len(row.Raw) { // no operator has buffered the row
			x.bytes = before
		}
	}
	x.Reads[s.Scan].For(part).AddPath(path, nil)
	return nil
}

// readKey reads one row that the transaction has not changed.
func (s *scan) readKey(x *run, parts []*plan.Scalar, emit func() error) error {
	key := make([]datum.Value, 0, 4)
	for _, part := range parts {
		v, err := x.eval(part)
		if v.IsNull() {
			return err
		}
		key = append(key, v)
	}
	partition, raw, err := access.AddressOf(s.Table, key)
	if err != nil {
		return err
	}
	x.Reads[s.Scan].For(x.part()).AddKey(raw)
	return s.yieldKey(x, partition, raw, emit)
}

func (s *scan) yieldKey(x *run, partition log.PartitionID, key []byte, emit func() error) (err error) {
	row := access.Row{Partition: partition}
	row.KeyedRow, err = s.fetch(x, partition, key)
	if err == nil {
		err = s.yield(x, nil, &row, emit)
	} else if problem.Is(err, problem.KeyNotFound) {
		err = nil
	}
	return cmp.Or(err, x.step(stepsPerSeek))
}

func (s *scan) fetch(x *run, partition log.PartitionID, key []byte) (row materializer.KeyedRow, err error) {
	if s.alone && x.View == nil { // a snapshot would cost more than the read
		row, x.result.Position, err = x.State.Row(s.Table, partition, key)
		if x.State.Catalog().Version() != x.Catalog {
			err = errChanged
		}
		return row, err
	}
	v, err := x.view()
	if err != nil {
		return row, err
	}
	return v.Row(s.Table, partition, key)
}

func (s *scan) yield(x *run, path *access.Path, row *access.Row, emit func() error) error {
	if visible, err := s.admit(x, row); !visible {
		return err
	}
	s.enter(x, row)
	if row.Raw != nil {
		s.set(x, row)
		return emit()
	}
	x.scratch = slices.Grow(x.scratch[:0], len(s.Columns))[:len(s.Columns)]
	if len(s.places) > 0 {
		if err := path.DecodeEntry(row, x.scratch); err != nil {
			return err
		}
	}
	for _, place := range s.places {
		x.frame[s.Columns[place]] = x.scratch[place]
	}
	return emit()
}

// admit counts a row, and reports whether the caller may see it. No other code may examine it before.
func (s *scan) admit(x *run, row *access.Row) (bool, error) {
	x.result.Read++
	if x.result.Read > x.scaled(maxRows) {
		return false, errRows
	}
	if err := cmp.Or(x.step(1), x.reserve(len(row.Raw))); err != nil {
		return false, err
	}
	if s.Table.Kind == catalog.User && x.User != "" && row.Row.Column(s.Table.Schema().Key[0]).Str() != x.User {
		return false, nil
	}
	for _, g := range x.Guards[s.Scan] {
		x.current = row.Row
		if visible, err := g.Evaluate(&x.current); err != nil {
			return false, errExpression
		} else if !visible {
			return false, s.countHidden(x)
		}
	}
	return true, nil
}

func (s *scan) set(x *run, row *access.Row) {
	stored := len(s.Table.Schema().Columns)
	for _, place := range s.places {
		switch v := &x.frame[s.Columns[place]]; place - stored {
		case plan.PartitionColumn:
			*v = datum.IntOf(datum.Integer, int64(row.Partition))
		case plan.OffsetColumn:
			*v = datum.IntOf(datum.BigInt, int64(row.Version))
		case plan.TimestampColumn:
			*v = datum.IntOf(datum.TimestampTZ, row.Timestamp)
		default:
			*v = row.Row.Column(place)
		}
	}
}

// load returns the visible rows of a small table or on a guard's paths. It reads them once in an execution.
func (s *scan) load(x *run) ([]access.Row, error) {
	rows, ok := x.tables[s]
	if ok {
		return rows, nil
	}
	source, most, err := s.source(x)
	if err != nil {
		return nil, err
	}
	last := x.result.Read + most
	for row, err := range source {
		if err == nil && x.result.Read == last {
			err = s.whole
		}
		if err == nil {
			ok, err = s.admit(x, &row)
		}
		if err != nil {
			return nil, err
		} else if ok {
			rows = append(rows, row)
		}
	}
	if x.tables == nil {
		x.tables = map[*scan][]access.Row{}
	}
	x.tables[s] = rows
	return rows, nil
}

// source returns the rows that load reads, and the number at which it gives up.
func (s *scan) source(x *run) (_ access.Rows, most int, _ error) {
	if s.stream != nil {
		return nil, 0, s.whole
	}
	paths, err := s.guardPaths(x, maxRows)
	small := x.smallTable(s)
	if paths == nil && (small == 0 || s.Table.ID < catalog.FirstUserTable) {
		err = s.whole
	}
	if err != nil {
		return nil, 0, err
	}
	v, err := x.view()
	switch {
	case err != nil:
		return nil, 0, err
	case paths != nil:
		for _, path := range paths {
			x.Reads[s.Scan].For("").AddPath(path, nil)
		}
		return x.Changes.RowsOnAny(paths, v), maxRows, nil
	}
	if r := x.Reads[s.Scan]; r != nil {
		r.For("").AddCandidates(s.candidates(x))
	}
	return x.Changes.Rows(access.Through(nil, predicate.Filtered(s.Table, nil, ""), nil), v, true), small, nil
}

// candidates returns the rows of a whole table that its constant bounds leave.
func (s *scan) candidates(x *run) *predicate.Rows {
	defer x.setPart(x.setPart(""))
	rows := predicate.Filtered(s.Table, nil, "")
	for _, b := range s.constant {
		if len(b.Values) == 0 {
			narrowByConstant(rows, s.Scan, b)
		} else if values, _ := x.valuesOf(b); len(values) > 0 {
			place, _ := s.Place(b.Column)
			rows.Narrow(place, new(limitOf(b, values)))
		}
	}
	return rows
}

// liveTable is the number of rows up to which some live queries need no index.
const liveTable = 25_000

// smallTable returns the number of rows up to which s needs no index. Some live queries save later
// executions by avoiding DuckDB.
func (x *run) smallTable(s *scan) int {
	if x.SmallTable > 0 && (s.drives || x.clock != nil) {
		return max(x.SmallTable, liveTable)
	}
	return x.SmallTable
}

// minHidden is the number of hidden rows from which a scan considers the paths of its guards.
const minHidden = 64

// replanError ends an execution in which a scan should take the paths of a guard, or its search.
type replanError struct {
	scan     *plan.Scan
	bySearch bool
}

func (replanError) Error() string { return "exec: a scan has shorter paths" }

// guardPaths returns paths to all visible rows with at most the given number of entries, or nil.
func (s *scan) guardPaths(x *run, most int) ([]*access.Path, error) {
	for _, g := range x.Guards[s.Scan] {
		if paths := g.Paths(s.Table, x.User); paths != nil {
			if v, err := x.view(); err != nil || access.Count(v, paths, most) <= most {
				return paths, err
			}
		}
	}
	return nil, nil
}

// countHidden counts a hidden row. It returns a replanError if a guard's paths have fewer entries than
// the execution has skipped rows. It checks that whenever their number has doubled.
func (s *scan) countHidden(x *run) error {
	if !s.wide {
		return nil
	}
	x.hidden++
	if x.hidden < minHidden || bits.OnesCount(uint(x.hidden)) > 1 {
		return nil
	}
	if paths, err := s.guardPaths(x, x.hidden); paths == nil || err != nil {
		return err
	}
	return replanError{scan: s.Scan}
}
