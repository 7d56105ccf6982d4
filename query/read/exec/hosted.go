package exec

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/call/hosted"
	"kalamlog.dev/kalam/query/plan"
)

// catalogFactor multiplies the steps of a query that reads only PostgreSQL's catalog. DuckDB would
// have to copy its relations first.
const catalogFactor = 20

var errNoCatalog = &Fallback{Reason: "it reads PostgreSQL's catalog, which this execution does not have"}

// hostedScan reads a relation of PostgreSQL's catalog.
type hostedScan struct {
	*hosted.Projection
	columns []plan.Column
	key     *plan.Bound // has the values to look up; nil for all rows
	by      int         // the position of the key in columns
}

// hostedScan looks up the values of the most selective equality, if there is one.
func (p *planner) hostedScan(op *plan.Hosted, want need) estimate {
	all := hostedScan{}
	var places []int
	for place, c := range op.Columns {
		if p.Used.Has(c) {
			places, all.columns = append(places, place), append(all.columns, c)
		}
	}
	all.Projection = op.Relation.Project(places)
	best := estimate{op: &all, rows: op.Relation.Rows, cost: op.Relation.Rows, path: scanPath}
	for _, b := range want.bounds {
		s := all
		s.key, s.by = b, slices.Index(s.columns, b.Column)
		if s.by < 0 || !listsValues(b) || !hosted.CanLookUp(p.Fields[b.Column].Type.Kind) {
			continue
		}
		e := estimate{op: &s, rows: op.Relation.RowsPerValue[places[s.by]], path: indexPath}
		if !isSingle(b) {
			e.rows *= 2
		}
		e.cost = e.rows
		p.evaluates(&e, b.Values...)
		if e.compare(&best) <= 0 {
			best = e
		}
	}
	return best
}

// listsValues reports whether a bound has all values that its column can have.
func listsValues(b *plan.Bound) bool {
	if b.Relation == plan.Constant {
		return len(b.Limit.Values) > 0 && hosted.CanLookUp(b.Limit.Values[0].Kind())
	}
	return b.Relation == plan.Equal && b.If == nil
}

func (s *hostedScan) describe() (string, []operator) {
	if s.key == nil {
		return s.Name + ": all rows", nil
	}
	return s.Name + ": by " + s.Fields[s.Places[s.by]].Name, nil
}

func (s *hostedScan) run(x *run, emit func() error) error {
	if x.Host == nil {
		return errNoCatalog
	}
	if s.key == nil {
		rows, err := x.Host.Rows(s.Projection)
		if err != nil {
			return errExpression
		}
		return s.yield(x, rows, emit)
	}
	values, err := x.valuesOf(s.key)
	if err != nil {
		return err
	}
	slices.SortFunc(values, compareKeys)
	for _, v := range slices.CompactFunc(values, func(a, b datum.Value) bool { return compareKeys(a, b) == 0 }) {
		rows, err := x.Host.Lookup(s.Projection, s.by, v)
		if err != nil {
			return errExpression
		}
		if err := s.yield(x, rows, emit); err != nil {
			return err
		}
	}
	return nil
}

func (s *hostedScan) yield(x *run, rows [][]datum.Value, emit func() error) error {
	for _, row := range rows {
		x.result.Read++
		x.restore(s.columns, row)
		if err := cmp.Or(emit(), x.step(1)); err != nil {
			return err
		}
	}
	return x.step(1)
}

// callHost computes a plan.HostedCall.
func (x *run) callHost(call *plan.Lazy) (v datum.Value, err error) {
	if x.Host == nil {
		return v, errNoCatalog
	}
	args := make([]datum.Value, len(call.Fields))
	for i, field := range call.Fields {
		if args[i], err = x.eval(field); err != nil {
			return v, err
		}
	}
	if v, err = x.Host.Call(call.Target, args); err != nil {
		return datum.Value{}, errExpression
	}
	return v, x.step(1)
}
