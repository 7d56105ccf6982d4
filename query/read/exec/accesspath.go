package exec

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan"
	"kalamlog.dev/kalam/query/plan/predicate"
	"kalamlog.dev/kalam/query/read/access"
)

// The rows that the planner assumes.
const (
	listRows    = 10   // in a list of unknown length
	prefixRows  = 20   // with one value of an indexed column
	rangeRows   = 300  // in a range, or with one value of a boolean or an enum
	tableRows   = 1000 // in a table that is read whole
	firstRows   = 2000 // that are read in order until a limit is reached
	partialRows = 3000 // in a partial index
)

// route is a way to the rows of a table. Its keys and ranges are computed for each execution.
type route struct {
	index  *catalog.Index // nil: the key
	bounds []*plan.Bound
	order  []access.Order // on which other operators rely
	key    []*plan.Scalar // if the bounds give one value to each column of the key
	sample *access.Path   // a path of the same shape
	search *textSearch    // narrows a route through the key; may be nil
}

// below returns the need for the input of a projection, whose value an index may have.
func (n need) below(op *plan.Project) need {
	if op.Indexed == nil {
		return n
	}
	same := n.across(func(c plan.Column) (plan.Column, bool) { return op.Indexed.Column, c == op.Column })
	n.bounds, n.order = slices.Concat(n.bounds, same.bounds), slices.Clone(n.order)
	for i, o := range n.order {
		if o.Column == op.Column {
			n.order[i].Column = op.Indexed.Column
		}
	}
	return n
}

// scan chooses how to read a table. The bounds of want are available, and are on its columns.
func (p *planner) scan(op *plan.Scan, want need) estimate {
	if op.Table.Kind == catalog.Stream {
		return p.stream(op, want)
	}
	if slices.Contains(p.env.byGuard, op) {
		s := p.newScan(op)
		s.whole = errRows
		return estimate{op: s, rows: prefixRows, cost: prefixRows, path: indexPath}
	}
	plain := slices.DeleteFunc(slices.Clone(want.bounds), func(b *plan.Bound) bool {
		var e estimate
		p.evaluates(&e, b.Values...)
		return len(e.lazy) > 0
	})
	best := p.through(op, want, plain)
	consider := func(e estimate) {
		if e.compare(&best) < 0 || e.scans == best.scans && e.rows < best.rows && best.path == scanPath {
			best = e
		}
	}
	for _, b := range want.bounds {
		if !slices.Contains(plain, b) {
			consider(p.through(op, want, append(slices.Clip(plain), b)))
		}
	}
	for _, branches := range want.branches {
		if e, ok := p.throughEach(op, plain, branches); ok {
			consider(e)
		}
	}
	return best
}

func (p *planner) newScan(op *plan.Scan, routes ...route) *scan {
	s := &scan{Scan: op, routes: routes}
	for place, c := range op.Columns {
		if p.Used.Has(c) {
			s.places = append(s.places, place)
		}
	}
	return s
}

// through returns the best single route for some bounds.
func (p *planner) through(op *plan.Scan, want need, bounds []*plan.Bound) estimate {
	bounds = p.withoutRefuted(bounds)
	if slices.ContainsFunc(bounds, isMatch) {
		return p.throughSearch(op, want, bounds)
	}
	return p.throughSorted(op, want, bounds)
}

// throughSorted is through for the key and the sorted indexes.
func (p *planner) throughSorted(op *plan.Scan, want need, bounds []*plan.Bound) (e estimate) {
	rows := p.assume(op, bounds)
	r := route{}
	e.ordered = r.choose(op, rows, want)
	s := p.newScan(op)
	if len(r.order) == 0 {
		r.sample = r.sample.Unpartitioned(rows, s.places)
		r.index = r.sample.Index
	}
	e.op, e.path, s.limit = s, rangePath, want.limit
	switch filtered := want.filtered || len(p.env.Guards[op]) > 0; {
	case r.isNarrowed():
		e.rows = rowsOn(r.sample, rows)
		_, _, unique := r.sample.Shape()
		e.one = unique && e.rows == 1
	case want.limit != nil && (len(r.order) > 0 || len(want.order) == 0 && !filtered):
		e.rows = firstRows
	case r.sample.Limited():
		e.rows = partialRows
	default:
		s.whole = tooLarge(op, rows, want)
		s.whole.always = len(p.env.refuted) == 0
		s.constant = slices.DeleteFunc(slices.Clone(bounds), func(b *plan.Bound) bool {
			var e estimate
			p.evaluates(&e, b.Values...)
			_, stored := op.Place(b.Column)
			return !stored || isMatch(b) || len(b.Reads.Columns())+len(e.lazy) > 0
		})
		return estimate{op: s, scans: 1, rows: tableRows / float64(1+10*len(bounds)), cost: prefixRows, path: scanPath}
	}
	if len(r.order) == 0 && len(want.order) > 0 {
		s.limit = nil
	}
	e.cost, s.wide = e.rows, e.rows >= rangeRows || len(p.Scans) == 1 && r.sample.Keys == nil
	if r.sample.Keys != nil {
		e.path = keyPath
	} else if r.index != nil {
		e.path = indexPath
	}
	r.keep(op, rows.Index(r.index), bounds)
	for _, b := range r.bounds {
		p.evaluates(&e, b.Values...)
	}
	s.routes, s.covering = []route{r}, len(p.env.Guards[op]) == 0 && r.sample.Covers(s.places)
	return e
}

// assume returns the candidate rows for arbitrary values of some bounds.
func (p *planner) assume(op *plan.Scan, bounds []*plan.Bound) *predicate.Rows {
	rows := p.env.candidates(op)
	for _, b := range bounds {
		narrowByConstant(rows, op, b)
	}
	for _, b := range bounds {
		switch place, ok := op.ExtendedPlace(b.Column); {
		case !ok || len(b.Values) == 0:
		case b.Relation != plan.Equal:
			rows.AssumeRange(place)
		case isSingle(b):
			rows.AssumeValues(place, 1)
		default:
			rows.AssumeValues(place, 2)
		}
	}
	return rows
}

func narrowByConstant(rows *predicate.Rows, op *plan.Scan, b *plan.Bound) {
	switch place, ok := op.ExtendedPlace(b.Column); {
	case ok && b.Relation == plan.Constant:
		rows.Narrow(place, b.Limit)
	case ok && b.Relation == plan.IsNull:
		rows.NarrowToNull(place)
	}
}

func isSingle(b *plan.Bound) bool {
	return b.Relation == plan.Equal && len(b.Values) == 1 && b.Values[0].Type().Kind != datum.List
}

// choose picks the index, and returns the number of columns of want.order that it provides.
func (r *route) choose(op *plan.Scan, rows *predicate.Rows, want need) (ordered int) {
	var order []access.Order
	provided := []int{0} // by each prefix of order
	for _, o := range want.order {
		place, own := op.ExtendedPlace(o.Column)
		if c := rows.Column(place); !want.have.Has(o.Column) && (!own || c == nil || !c.Listed || len(c.Values) > 1) {
			if !own || !isOrderedByKey(rows.Field(place).Type) {
				break
			}
			order, provided = append(order, access.Order{Place: place, Desc: o.Desc, NullsFirst: o.NullsFirst}), append(provided, provided[len(order)])
		}
		provided[len(order)]++
	}
	for n := len(order); ; n-- {
		if path := access.To(rows, order[:n]); n == 0 || path.Ordered && (path.Limited() || want.limit != nil) {
			r.index, r.order, r.sample = path.Index, order[:n], path
			return provided[n]
		}
	}
}

func isOrderedByKey(t datum.Type) bool { return t.Enum == nil && !t.Kind.HasSortKey() }

// isNarrowed reports whether the route reads only a part of its key or index.
func (r *route) isNarrowed() bool {
	fixed, ranged, _ := r.sample.Shape()
	return fixed > 0 || ranged
}

// keep gives r the bounds that its index can use.
func (r *route) keep(op *plan.Scan, ix predicate.Index, bounds []*plan.Bound) {
	key := op.Table.Schema().Key
	useful := slices.Concat(ix.Places, ix.Requires, key)
	r.bounds = slices.DeleteFunc(slices.Clone(bounds), func(b *plan.Bound) bool {
		place, ok := op.ExtendedPlace(b.Column)
		return !ok || !slices.Contains(useful, place)
	})
	for _, place := range key {
		i := slices.IndexFunc(bounds, func(b *plan.Bound) bool { return b.Column == op.Columns[place] && isSingle(b) })
		if i < 0 || r.sample.Keys == nil {
			r.key = nil
			return
		}
		r.key = append(r.key, bounds[i].Values[0])
	}
}

// rowsOn estimates the rows of a limited path.
func rowsOn(path *access.Path, rows *predicate.Rows) float64 {
	fixed, ranged, unique := path.Shape()
	lookups, each, selective := 1.0, float64(rangeRows), 0.0
	for _, place := range rows.Index(path.Index).Places[:fixed] {
		c := rows.Column(place)
		if len(c.Values) > 1 {
			lookups *= listRows
		}
		if c.Type.Kind != datum.Bool && c.Type.Enum == nil && !c.IsNull() {
			selective++
			each = prefixRows / selective
		}
	}
	switch {
	case unique:
		each = 1
	case ranged && fixed > 0:
		each /= 2
	}
	return lookups * each
}

// throughEach returns a scan with one route for each operand of an OR.
func (p *planner) throughEach(op *plan.Scan, common []*plan.Bound, branches [][]*plan.Bound) (e estimate, ok bool) {
	s := p.newScan(op)
	for _, bounds := range branches {
		one := p.through(op, need{}, slices.Concat(common, bounds))
		own, _ := one.op.(*scan)
		if own.whole != nil {
			return e, false
		}
		s.routes, e.rows = append(s.routes, own.routes...), e.rows+one.rows
		e.include(&one, 1)
	}
	e.op, e.cost = s, e.cost*listRows // a list of the same values is cheaper
	return e, true
}

// tooLarge returns the fallback for a table that must be read whole.
func tooLarge(op *plan.Scan, rows *predicate.Rows, want need) *Fallback {
	var order []int
	if want.limit != nil && len(want.order) > 0 {
		if place, ok := op.Place(want.order[0].Column); ok && isOrderedByKey(rows.Field(place).Type) {
			order = []int{place}
		}
	}
	return &Fallback{Reason: "no key or index limits the scan of " + op.Table.QualifiedName(), Index: IndexFor(rows, order...), lasting: true}
}

// IndexFor returns the definition of an index that serves a condition, or "" if none would. order has
// the places of the columns by which the first rows are wanted.
func IndexFor(where *predicate.Rows, order ...int) string {
	var fixed, ranged []int
	for _, c := range where.Columns() {
		if c.Place >= len(where.Table.Schema().Columns) {
			continue
		}
		if c.Listed && len(c.Values) <= predicate.MaxLookups {
			fixed = append(fixed, c.Place)
		} else if c.Ranged {
			ranged = append(ranged, c.Place)
		}
	}
	next := slices.DeleteFunc(append(ranged, order...), func(place int) bool { return slices.Contains(fixed, place) })
	t := where.Table
	var names []string
	for _, place := range slices.Concat(fixed, next[:min(len(next), 1)]) {
		names = append(names, sqlquote.Ident(t.Schema().Columns[place].Name))
	}
	if len(names) == 0 || t.ID < catalog.FirstUserTable {
		return ""
	}
	return "CREATE INDEX ON " + parse.QuotedName(t.Namespace, t.Name) + " (" + strings.Join(names, ", ") + ")"
}
