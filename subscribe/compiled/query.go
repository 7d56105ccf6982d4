// Package compiled parses and compiles live queries. A Query matches rows and converts changes to
// events, and reads no data itself. A Cache returns the same *Query for equal requests, so pointer
// equality determines which subscribers can share work.
package compiled

import (
	"slices"
	"strconv"
	"sync"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/sql/operand"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan"
	"kalamlog.dev/kalam/query/plan/bind"
	"kalamlog.dev/kalam/query/plan/predicate"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/read/access"
	"kalamlog.dev/kalam/query/read/exec"
	"kalamlog.dev/kalam/query/read/readset"
	"kalamlog.dev/kalam/subscribe/filterindex"
	"kalamlog.dev/kalam/subscribe/result"
)

// Query is a query compiled for one schema version of its table. It is immutable and safe for
// concurrent use.
type Query struct {
	SQL         string
	Table       *catalog.Table
	Limits      []*operand.Limit // of the simple conditions, for the filter index
	Plan        *result.Plan     // nil: the matching rows are sent directly
	Order       []access.Order   // of Plan, followed by the key; nil if it sorts groups
	Extremes    []access.Order   // for each aggregate if all are a min or max over all rows
	Fingerprint Fingerprint      // equal for all versions; zero for a watch query
	Tag         log.Tag          // of the positions that it sends
	Converted   []int            // the converted columns that the policies read

	bound      boundQuery      // the same query, not tied to a schema version
	conditions []*expr.Program // a row must match all of them; evaluated in this order
	cost       queryCost       // of all its expressions
	hiding     int             // number of leading conditions that never return an error
	outputs    []output        // the selected columns
	sorted     sortValues      // of Order and Extremes
	versions   *versions       // shared by all versions of the query
	key        queryKey        // of the first version in the cache
	statement  *parsedText     // keeps the parsed text in the cache
}

// output is one selected column.
type output struct {
	name    string
	typ     datum.Type
	member  []byte        // `"name":`, as it appears in a payload
	column  int           // index of the table's column, if program is nil
	program *expr.Program // computes the value
	long    *pgvalue.Type // converts it if it is a long number
}

// Visibility returns the rows to which q is restricted.
func (q *Query) Visibility() Visibility { return q.bound.Visibility }

// Where returns the WHERE clause with its parameters bound, or nil.
func (q *Query) Where() expr.Node { return q.bound.Where }

// CallerValues returns the encoded results of the caller functions in q, or "" if it has none.
func (q *Query) CallerValues() string { return q.key.caller }

// IsWatch reports whether q comes from Watch.
func (q *Query) IsWatch() bool { return q.bound.watches }

// Columns yields the name and type of each selected column.
func (q *Query) Columns(yield func(name, typ string) bool) {
	for _, o := range q.outputs {
		if !yield(o.name, o.typ.String()) {
			return
		}
	}
}

// Watch returns a query that emits an event whenever set changes.
func Watch(set policy.Set) (*Query, error) {
	b := boundQuery{Relational: &parse.Relational{Where: set.Where}, watches: true}
	for i, c := range set.Columns {
		b.Items = append(b.Items, parse.SelectItem{Expr: c, Alias: strconv.Itoa(i)})
	}
	return b.compile("", set.Table)
}

// newQuery compiles s, whose parameters are bound, for callers with visibility v. Its errors
// are of type *problem.Error.
func newQuery(sql string, s *parse.Relational, t *catalog.Table, v Visibility) (*Query, error) {
	b := boundQuery{Relational: new(*s), Visibility: v}
	var err error
	if b.Items, err = expandItems(s.Items, t.Schema()); err != nil {
		return nil, err
	}
	q, err := b.compile(sql, t)
	return q, explain(sql, err)
}

// boundQuery is the part of a query that stays the same when the table's schema changes. Its star
// is expanded and its parameters are bound, but column names are not resolved.
type boundQuery struct {
	*parse.Relational // each item has an alias
	Visibility

	watches bool // a watch query: it has no subscriber and only signals changes
}

// expandItems replaces * with the visible columns and checks that each column has a unique name.
func expandItems(items []parse.SelectItem, schema *row.Schema) ([]parse.SelectItem, error) {
	var all []parse.SelectItem
	stars := 0
	for _, item := range items {
		if !item.Star {
			all = append(all, item)
			continue
		}
		stars++
		if stars > 2 { // two are enough for the error below
			continue
		}
		for _, c := range schema.Columns {
			if !c.Hidden {
				all = append(all, parse.SelectItem{Expr: expr.Column{Name: c.Name}, Alias: c.Name})
			}
		}
	}
	taken := make(map[string]bool, len(all))
	for i := range all {
		switch name := all[i].Alias; {
		case name == "":
			return nil, parse.ErrNotIncremental
		case taken[name]:
			return nil, problem.New(problem.DuplicateColumn, "the live query has two columns named %q", name).
				WithHint("rename one: %s AS other", name)
		default:
			taken[name] = true
		}
	}
	return all, nil
}

// compile compiles the query for t's newest schema version.
func (b boundQuery) compile(sql string, t *catalog.Table) (*Query, error) {
	q := &Query{SQL: sql, Table: t, bound: b, versions: new(versions), Converted: t.Schema().ConvertedIn(b.Policy)}
	if !b.watches {
		q.Fingerprint = b.fingerprint(t, t.Schema())
	}
	if hasResult(b.Relational) {
		if err := q.startPlan(); err != nil {
			return nil, err
		}
	}
	return q, q.lower()
}

// addConditions compiles the conditions that a row must match. The visibility conditions precede
// the WHERE clause, so that clause is never evaluated on a hidden row. Simple conditions are the
// exception: they come first, because they cannot fail. The filter index can therefore skip a row
// that does not match a simple condition, without suppressing an error of the other conditions.
func (q *Query) addConditions(where []*plan.Condition, fields []datum.Field, budget *meter.Budget) error {
	var all, others []*expr.Program
	visible, hiding := q.bound.conditions(), 0
	for _, n := range visible {
		p, err := expr.CompileFilterWithin(budget, n, fields)
		if err == nil {
			err = p.Misread()
		}
		if err != nil {
			return err
		}
		all = append(all, p)
	}
	for _, c := range where {
		all = append(all, c.Program)
	}
	for i, p := range all {
		q.cost.add(p)
		if l := p.Limit(); l != nil && filterindex.Supports(l) {
			q.conditions, q.Limits = append(q.conditions, p), append(q.Limits, l)
			continue
		}
		others = append(others, p)
		if i < len(visible) {
			hiding++
		}
	}
	q.hiding = len(q.conditions) + hiding
	q.conditions = append(q.conditions, others...)
	return nil
}

// Match reports whether row matches all conditions.
func (q *Query) Match(row datum.Row) (bool, error) {
	if len(q.Converted) > 0 && q.lacksValues(row) {
		return false, nil
	}
	for i, p := range q.conditions {
		if i == q.hiding { // policies have the same budget as in a SELECT
			row = q.Bounded(row)
		}
		ok, err := p.Match(row)
		if err != nil && i < q.hiding && !isOverBudget(row) {
			ok, err = false, nil // a policy that fails on a row hides it
		}
		if !ok || err != nil {
			return false, err
		}
	}
	return true, nil
}

// lacksValues reports whether the policies would read a value that a conversion has left unknown.
func (q *Query) lacksValues(r datum.Row) bool {
	if b, ok := r.(*meter.Budget); ok {
		r = b.Row()
	}
	stored, ok := r.(interface{ Unknown(place int) bool }) // a row.Row or a pointer to one
	return ok && slices.ContainsFunc(q.Converted, stored.Unknown)
}

// appendRow appends the selected columns of row as a JSON object.
func (q *Query) appendRow(dst []byte, row datum.Row) ([]byte, error) {
	dst, row = append(dst, '{'), q.Bounded(row)
	start, paid := len(dst), len(dst)
	for i := range q.outputs {
		o := &q.outputs[i]
		if len(dst)-start > result.MaxRowBytes {
			return dst, result.ErrLargeRow
		}
		if q.cost.costly {
			if err := charge(row, len(dst)-paid); err != nil {
				return dst, err
			}
			paid = len(dst)
		}
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(dst, o.member...)
		if o.program == nil {
			dst = datum.AppendJSON(dst, row.Column(o.column))
			continue
		}
		v, err := o.program.Eval(row)
		if err == nil && o.long != nil && !v.IsNull() {
			v, err = o.long.Hold(v)
		}
		if err != nil {
			return dst, err
		}
		dst = datum.AppendJSON(dst, v)
	}
	return append(dst, '}'), nil
}

// versions caches a query's compilations for later schema versions of its table, so each version is
// compiled once for all subscribers.
type versions struct {
	mu  sync.Mutex
	all map[uint32]*Query
}

// ErrAltered reports that a column that a query reads was dropped, renamed or converted, or that a repair
// has given up rows. No changes lead from the rows that its subscribers have to the current ones.
var ErrAltered = problem.New(problem.Serialization, "the table was altered").WithHint("subscribe again")

// Recompile returns q compiled for the schema version of t, a newer definition of its table, or
// ErrAltered.
func (q *Query) Recompile(t *catalog.Table) (*Query, error) {
	if t.Losses > q.Table.Losses {
		return nil, ErrAltered
	}
	version := t.Schema().Version
	if version == q.Table.Schema().Version {
		return q, nil
	}
	q.versions.mu.Lock()
	defer q.versions.mu.Unlock()
	if known := q.versions.all[version]; known != nil {
		return known, nil
	}
	next, err := q.bound.compile(q.SQL, t)
	if err != nil || next.Fingerprint != q.Fingerprint {
		return nil, ErrAltered
	}
	next.statement, next.versions, next.key, next.Tag = q.statement, q.versions, q.key, q.Tag
	if q.versions.all == nil {
		q.versions.all = make(map[uint32]*Query)
	}
	q.versions.all[version] = next
	return next, nil
}

// Search returns the search for the rows at v that q could match. q must have the schema version of
// v. Its own definition of the table may have other indexes.
func (q *Query) Search(v *materializer.View) *exec.Search {
	s := &exec.Search{Table: v.Catalog().TableByID(q.Table.ID), Filter: q.conditions, User: q.bound.Owner}
	if s.Table == nil {
		s.Table = q.Table
	} else if s.NeedsPlan() {
		s.Plan = bind.Search(v.Catalog(), s.Table, q.bound.Where, q.sorted.nodes)
	}
	return s
}

// Candidates returns the rows that satisfy the simple conditions of q.
func (q *Query) Candidates() *readset.Read {
	r := &readset.Read{Table: q.Table, Filter: q.conditions[:len(q.Limits)]}
	r.AddCandidates(predicate.Filtered(q.Table, r.Filter, ""))
	return r
}

// sortValues are the computed values by which a result sorts the rows of its table. In an access.Order,
// they have the places after those of the schema.
type sortValues struct {
	nodes    []expr.Node
	programs []*expr.Program
}

// SortValue returns the value of r that o sorts by.
func (q *Query) SortValue(r row.Row, o access.Order) (datum.Value, error) {
	if i := o.Place - len(q.Table.Schema().Columns); i >= 0 {
		return q.sorted.programs[i].Eval(q.Bounded(r))
	}
	return r.Column(o.Place), nil
}

// KeyOrder returns the order of the primary key of t.
func KeyOrder(t *catalog.Table) (order []access.Order) {
	for _, place := range t.Schema().Key {
		order = append(order, access.Order{Place: place})
	}
	return order
}
