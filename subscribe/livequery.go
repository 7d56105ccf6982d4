package subscribe

import (
	"sync"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/sql/operand"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/access"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan"
	"kalamlog.dev/kalam/subscribe/filterindex"
	"kalamlog.dev/kalam/subscribe/result"
)

// liveQuery is a query compiled for one schema version of its table. It is immutable and safe for
// concurrent use. Subscribers with the same query get the same *liveQuery, which tells the registry
// that they can share events.
type liveQuery struct {
	sql        string
	table      *catalog.Table
	bound      boundQuery       // the same query, not tied to a schema version
	conditions []*expr.Program  // a row must match all of them; evaluated in this order
	cost       *queryCost       // of all its expressions
	hiding     int              // number of leading conditions that never return an error
	limits     []*operand.Limit // of the simple conditions, for the filter index
	outputs    []output         // the selected columns
	plan       *result.Plan     // nil: the matching rows are sent directly
	order      []access.Order   // of plan, followed by the key; nil if it sorts groups
	extremes   []access.Order   // for each aggregate if all are a min or max over all rows
	sorted     sortValues       // of order and extremes
	coalesce   bool             // events carry the data needed to merge them
	versions   *versions        // shared by all versions of the query
	key        queryKey         // of the first version in the query cache
	statement  *parsedText      // keeps the parsed text in the query cache

	fingerprint fingerprint // equal for all versions; zero for a watch query
	tag         log.Tag     // of the positions that it sends
}

// output is one selected column.
type output struct {
	name    string
	typ     datum.Type
	member  []byte        // `"name":`, as it appears in a payload
	column  int           // index of the table's column, if program is nil
	program *expr.Program // computes the value
}

// newLiveQuery compiles s, whose parameters are bound, for callers with visibility v. Its errors
// are of type *problem.Error.
func newLiveQuery(sql string, s *parse.Relational, t *catalog.Table, v visibility) (*liveQuery, error) {
	sh := boundQuery{Relational: new(*s), visibility: v}
	var err error
	if sh.Items, err = expandItems(s.Items, t.Schema()); err != nil {
		return nil, err
	}
	q, err := sh.compile(sql, t)
	return q, explain(sql, sql, err)
}

// boundQuery is the part of a query that stays the same when the table's schema changes. Its star
// is expanded and its parameters are bound, but column names are not resolved.
type boundQuery struct {
	*parse.Relational // each item has an alias
	visibility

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
		if stars++; stars > 2 { // two are enough for the error below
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
			return nil, problem.New(problem.Unsupported, "column %d of the live query has no name", i+1).
				WithHint("name it: expression AS name")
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
func (sh boundQuery) compile(sql string, t *catalog.Table) (*liveQuery, error) {
	q := &liveQuery{sql: sql, table: t, bound: sh, versions: new(versions)}
	if !sh.watches {
		q.fingerprint = sh.fingerprint(t, t.Schema())
	}
	if hasResult(sh.Relational) {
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
func (q *liveQuery) addConditions(where []*plan.Condition, fields []datum.Field, budget *meter.Budget) error {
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
			q.conditions, q.limits = append(q.conditions, p), append(q.limits, l)
		} else if others = append(others, p); i < len(visible) {
			hiding++
		}
	}
	q.hiding = len(q.conditions) + hiding
	q.conditions = append(q.conditions, others...)
	return nil
}

// match reports whether row matches all conditions.
func (q *liveQuery) match(row datum.Row) (bool, error) {
	for i, p := range q.conditions {
		if i == q.hiding { // policies have the same budget as in a SELECT
			row = q.bounded(row)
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

// appendRow appends the selected columns of row as a JSON object.
func (q *liveQuery) appendRow(dst []byte, row datum.Row) ([]byte, error) {
	dst, row = append(dst, '{'), q.bounded(row)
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
	all map[uint32]*liveQuery
}

// errAltered reports that a column that a query reads was dropped, renamed or converted. The rows
// that its subscribers have no longer correspond to any query on the new columns.
var errAltered = problem.New(problem.Serialization, "the table was altered").WithHint("subscribe again")

// recompile returns q compiled for the schema version of t, a newer definition of its table, or
// errAltered.
func (q *liveQuery) recompile(t *catalog.Table) (*liveQuery, error) {
	version := t.Schema().Version
	if version == q.table.Schema().Version {
		return q, nil
	}
	q.versions.mu.Lock()
	defer q.versions.mu.Unlock()
	if known := q.versions.all[version]; known != nil {
		return known, nil
	}
	next, err := q.bound.compile(q.sql, t)
	if err != nil || next.fingerprint != q.fingerprint {
		return nil, errAltered
	}
	next.statement, next.versions, next.coalesce, next.key, next.tag = q.statement, q.versions, q.coalesce, q.key, q.tag
	if q.versions.all == nil {
		q.versions.all = make(map[uint32]*liveQuery)
	}
	q.versions.all[version] = next
	return next, nil
}

// liveTable returns the named table if the caller may subscribe to it. It returns a specific error
// if the name refers to a view.
func liveTable(c *catalog.Catalog, caller identity.Caller, namespace, name string) (*catalog.Table, error) {
	t, err := authorize.For(c, caller).TableFor(identity.Subscribe, namespace, name)
	if v := c.StoredView(namespace, name); v != nil && authorize.For(c, caller).RequireOnView(identity.OnTables, v) == nil {
		return nil, problem.New(problem.Unsupported, "%s.%s is a view: a live query reads a table", namespace, name).
			WithHint("write the view's query over its table as the live query")
	}
	return t, err
}
