package exec

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/plan"
)

// ordering compares rows that begin with the values of its columns.
type ordering []sortKey

type sortKey struct {
	plan.Order
	compare func(a, b datum.Value) int
}

func (p *planner) ordering(order []plan.Order) ordering {
	keys := make(ordering, len(order))
	for i, o := range order {
		keys[i] = sortKey{o, p.Fields[o.Column].Type.Comparer()}
	}
	return keys
}

func (o ordering) compare(a, b []datum.Value) int {
	for i, key := range o {
		c, reversed := key.compare(a[i], b[i]), key.Desc
		if a[i].IsNull() || b[i].IsNull() {
			reversed = key.NullsFirst
		}
		if c != 0 && reversed {
			return -c
		} else if c != 0 {
			return c
		}
	}
	return 0
}

type sorter struct {
	in        operator
	order     ordering
	presorted int           // leading columns by which the input is sorted
	columns   []plan.Column // those of the order, and then the others
	limit     *plan.Limit   // later rows are not needed; may be nil
}

func (p *planner) sort(in *plan.Node, op *plan.Sort, want need) estimate {
	want = want.on(in.Produces)
	if len(want.order) > 0 { // the limit is that of another order
		want.limit = nil
	}
	s := &sorter{order: p.ordering(op.Order), columns: plan.ColumnsOf(op.Order)}
	if want.exact {
		s.limit = want.limit
	}
	want.order, want.exact = op.Order, false
	e, ok := p.firstOfEach(in, op.Order, need{have: want.have, limit: s.limit, exact: true})
	if !ok {
		e = p.build(in, want)
	}
	if !e.one && e.ordered < len(op.Order) {
		s.columns = append(s.columns, in.Produces.Intersection(p.Used).Without(plan.Set{}.With(s.columns...)).Columns()...)
		s.in, s.presorted, e.op = e.op, want.presorted(&e), s
	}
	e.ordered = 0
	return e
}

// presorted returns the number of columns whose equal values are adjacent in the rows of e. Rows
// outside of the bounds could be anywhere.
func (n need) presorted(e *estimate) int {
	if len(n.bounds) > 0 {
		return 0
	}
	return e.ordered
}

func (s *sorter) describe() (string, []operator) {
	if s.presorted > 0 {
		return "incremental sort", []operator{s.in}
	}
	return "sort", []operator{s.in}
}

// maxRowsPerBlock is the number of rows that a sorter allocates at once.
const maxRowsPerBlock = 16

func (s *sorter) run(x *run, emit func() error) error {
	_, keep, err := x.window(s.limit)
	if err != nil {
		return err
	}
	var rows [][]datum.Value
	var row, cutoff []datum.Value // no row after cutoff is needed
	flush := func() error {
		slices.SortStableFunc(rows, s.order.compare)
		for _, row := range rows {
			x.restore(s.columns, row)
			if err := emit(); err != nil {
				return err
			}
		}
		rows, cutoff = rows[:0], nil
		return nil
	}
	if err := s.in.run(x, func() error {
		if cap(row) == 0 {
			row = make([]datum.Value, 0, len(s.columns)*min(1+len(rows)/2, maxRowsPerBlock))
		}
		row = x.save(row[:0], s.columns)
		if len(rows) > 0 && s.order[:s.presorted].compare(rows[0], row) != 0 {
			if err := flush(); err != nil {
				return err
			}
			x.restore(s.columns, row)
		}
		if cutoff != nil && s.order.compare(row, cutoff) >= 0 {
			return nil
		}
		rows, row = append(rows, row), row[len(row):]
		if len(rows) == 2*keep {
			slices.SortStableFunc(rows, s.order.compare)
			rows, cutoff = rows[:keep], rows[keep-1]
		}
		return x.reserve(len(s.columns) * valueBytes)
	}); err != nil {
		return err
	}
	return flush()
}
