package exec

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/operand"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/query/plan"
	"kalamlog.dev/kalam/query/read/access"
	"kalamlog.dev/kalam/query/read/readset"
)

// Streams reads the rows of streams, which the state does not have. Its methods may return a *Fallback.
type Streams interface {
	// Find returns the first rows of a search. more reports that there may be further ones.
	Find(ctx context.Context, s *StreamSearch) (rows []access.Row, more bool, _ error)
	// Row returns one row that exists.
	Row(s *plan.Scan, p log.PartitionID, at log.Offset) (access.Row, error)
}

// StreamSearch describes some rows of a stream. Its columns are given by their places in Scan.Columns.
type StreamSearch struct {
	Scan   *plan.Scan
	View   *materializer.View // later rows are omitted
	Limits []operand.Limit    // the other rows may be omitted
	Order  []access.Order     // ties are ordered by partition and offset

	MostRows, MostBytes int
}

// streamScan is what a scan of a stream has instead of routes.
type streamScan struct {
	bounds []*plan.Bound
	order  []access.Order
}

const (
	// streamCost makes a stream the first table of a join, because only the driver can read one.
	streamCost = 1e6

	// A search for the first rows returns spareStreamRows more than twice as many. If conditions discard these,
	// the execution starts again with streamGrowth times that number.
	spareStreamRows = 64
	streamGrowth    = 16
)

var errMoreOfStream = errors.New("exec: further rows of a stream are needed")

// stream is scan for a stream. The search supplies an order only if that can shorten it.
func (p *planner) stream(op *plan.Scan, want need) estimate {
	s := p.newScan(op)
	s.whole = &Fallback{Reason: op.Table.QualifiedName() + " is a stream", lasting: true, always: true}
	s.stream = &streamScan{bounds: slices.DeleteFunc(slices.Clone(want.bounds), func(b *plan.Bound) bool {
		var e estimate
		p.evaluates(&e, b.Values...)
		return len(e.lazy) > 0 || isMatch(b) || b.Relation == plan.IsNull
	})}
	if want.limit != nil {
		for _, o := range want.order {
			place := slices.Index(op.Columns, o.Column)
			if place < 0 || !IsSearchable(p.Fields[o.Column].Type) {
				break
			}
			s.stream.order = append(s.stream.order, access.Order{Place: place, Desc: o.Desc, NullsFirst: o.NullsFirst})
		}
		if len(s.stream.order) > 0 || len(want.order) == 0 {
			s.limit = want.limit
		}
	}
	return estimate{op: s, scans: 1, rows: tableRows, cost: streamCost, ordered: len(s.stream.order), path: scanPath}
}

// IsSearchable reports whether a StreamSearch can order by a type, and is expected to apply limits to it.
func IsSearchable(t datum.Type) bool {
	plain := []datum.Kind{datum.Bool, datum.Text, datum.UUID, datum.Date, datum.Timestamp, datum.TimestampTZ, datum.Decimal, datum.Double}
	return t.Enum == nil && (t.Kind.IsInteger() || slices.Contains(plain, t.Kind))
}

// driveStream is drive for a stream. Its rows never change, so only new ones need to be watched.
func (s *scan) driveStream(x *run, emit func() error) error {
	view, err := x.view()
	if err != nil {
		return err
	}
	if x.Only != nil {
		partition, key := readset.RowOf(x.selected)
		row, err := x.Streams.Row(s.Scan, partition, readset.OffsetOf(key))
		if err != nil {
			return err
		}
		return s.yieldOfStream(x, &row, emit)
	}
	search, err := s.search(x)
	if search == nil {
		return err
	}
	search.View = view
	rows, more, err := x.Streams.Find(x.ctx, search)
	if more && s.limit == nil {
		return errRows
	}
	for i := 0; err == nil && i < len(rows); i++ {
		err = s.yieldOfStream(x, &rows[i], emit)
	}
	switch {
	case err != nil || !more:
		return err
	case search.MostRows == x.scaled(maxRows):
		return errRows
	}
	return errMoreOfStream
}

func (s *scan) yieldOfStream(x *run, row *access.Row, emit func() error) error {
	row.Key = readset.KeyOfOffset(row.Version)
	return s.yield(x, nil, row, emit)
}

// search returns the search for the current values of the bounds, and records it as a read. It returns nil if
// they admit no row.
func (s *scan) search(x *run) (*StreamSearch, error) {
	search := &StreamSearch{Scan: s.Scan, Order: s.stream.order, MostRows: x.scaled(maxRows), MostBytes: maxBytes}
	rows := x.candidates(s.Scan)
	for _, c := range rows.Columns() {
		if c.Listed {
			search.Limits = append(search.Limits, operand.Limit{Column: c.Place, Values: c.Values, None: len(c.Values) == 0})
		}
	}
	for _, b := range s.stream.bounds {
		limit := b.Limit
		if len(b.Values) > 0 {
			values, err := x.valuesOf(b)
			if len(values) == 0 {
				return nil, err
			}
			limit = new(limitOf(b, values))
		}
		if place, stored := s.Place(b.Column); stored {
			rows.Narrow(place, limit)
		}
		search.Limits = append(search.Limits, *limit)
		search.Limits[len(search.Limits)-1].Column = slices.Index(s.Columns, b.Column)
	}
	x.Reads[s.Scan].For("").AddCandidates(rows)
	_, wanted, err := x.window(s.limit)
	if s.limit != nil {
		search.MostRows = min(search.MostRows, (2*min(wanted, search.MostRows)+spareStreamRows)*cmp.Or(x.streamFactor, 1))
	}
	return search, err
}
