package result

import (
	"kalamlog.dev/kalam/internal/format/size"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
)

// MaxRowBytes limits the data that a live query derives from one row: an event, sort keys, group
// keys or aggregate state. Each of these can repeat a large column many times.
const MaxRowBytes = 128 << 20

// ErrLargeRow reports that a row exceeds MaxRowBytes.
var ErrLargeRow = problem.New(problem.TooExpensive, "the live query needs more than %s for one row", size.Bytes(MaxRowBytes)).
	WithHint("use a large column only once")

// Plan describes how matching rows are grouped, ordered and limited.
type Plan struct {
	Grouping *Grouping  // nil: rows are not grouped
	Order    []OrderKey // ORDER BY; nil: unordered
	Offset   int        // used only with Order
	Limit    int        // used only with Order

	// Encode appends the selected columns as JSON. Its argument is a row of the table or, if there
	// is a Grouping, the keys and aggregates of a group.
	Encode func(dst []byte, row datum.Row) ([]byte, error)
}

// Grouping describes how rows are grouped and aggregated.
type Grouping struct {
	Keys       []*expr.Program // empty: a single group, which exists even without rows
	Aggregates []Aggregate
	Having     *expr.Program // nil: all groups
}

// OrderKey is one expression of ORDER BY. Its program has the same input as Plan.Encode.
type OrderKey struct {
	Program    *expr.Program
	Desc       bool
	NullsFirst bool
}

// compare compares two values of the expression.
func (k *OrderKey) compare(a, b datum.Value) int {
	order := datum.Compare(a, b)
	if a.IsNull() != b.IsNull() {
		if k.NullsFirst {
			return -order
		}
		return order
	}
	if k.Desc {
		return -order
	}
	return order
}

// sortable returns a row with only its id and sort values, which refer to the memory of in.
func (p *Plan) sortable(id string, in datum.Row) (*row, error) {
	r, room := &row{id: id}, MaxRowBytes
	for i := range p.Order {
		v, err := p.Order[i].Program.Eval(in)
		if err != nil {
			return nil, err
		}
		if room -= v.Size(); room < 0 {
			return nil, ErrLargeRow
		}
		r.sort = append(r.sort, p.Order[i].Program.Type().Ranked(v))
	}
	return r, nil
}

// put adds a row to the set, or replaces the row that has the same id.
func (p *Plan) put(to set, id string, in datum.Row) error {
	r, err := p.sortable(id, in)
	if err != nil {
		return err
	}
	if !to.accepts(r) {
		to.remove(id)
		return nil
	}
	for i, v := range r.sort {
		r.sort[i] = v.Clone()
	}
	if r.json, err = p.Encode(nil, in); err != nil {
		return err
	}
	to.put(r)
	return nil
}
