package policy

import (
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/plan/predicate"
	"kalamlog.dev/kalam/query/read/access"
)

const (
	// maxListed is the number of values up to which a result becomes a list of constants.
	maxListed = 10_000
	// maxQueries is how many subqueries the policies of a table may have, with the nested ones.
	maxQueries = 1000
)

var errTooManyQueries = problem.New(problem.Unsupported,
	"the policies of the table and of the tables that they read have more than %d subqueries", maxQueries)

// member replaces a subquery by an expression over the row of t alone.
func (b *binding) member(t *catalog.Table, m membership, values []expr.Node, strict bool) (expr.Node, error) {
	of, err := tableOf(b.catalog, b.policy.Schema, m.Table)
	if err != nil {
		return nil, err
	}
	if b.queries++; b.queries > maxQueries {
		return nil, errTooManyQueries
	}
	b.depth++
	defer func() { b.depth-- }()
	voided := b.voided
	visible, err := b.visibleIn(of, m.definer)
	if err != nil {
		return nil, err
	}
	if strict && b.voided > voided {
		return nil, errVoid
	}
	where, err := b.condition(of, m.Where, strict)
	if err != nil {
		return nil, err
	}
	q := &subquery{
		of: of, where: visible, strict: strict,
		exists: m.Exists, scalar: m.Scalar, first: m.first, columns: b.fixTimes(of, m.Columns), values: b.fixTimes(t, values),
	}
	if err := q.restrict(b.fixTime(of, where)); err != nil {
		return nil, err
	}
	if err := q.compile(t); err != nil {
		return nil, err
	}
	if n := len(b.sets); n < len(b.known) {
		q.found, q.lookup = b.known[n].read.found, b.known[n].read.lookup
		b.sets = append(b.sets, b.known[n])
	} else if err := b.collect(t, q); err != nil {
		return nil, err
	}
	b.values += min(q.found.size, maxBoundValues/4) // one result must not displace all others
	switch {
	case q.lookup != nil:
		return expr.Probe{Set: q.lookup, Args: q.values}, nil
	case q.probes && (q.found.size > maxListed || b.live && q.found.size > maxEager):
		return q.probe(), nil
	case q.first != nil:
		return q.firstValue()
	case q.scalar:
		return q.value()
	}
	tuples, err := q.found.sorted()
	return q.condition(t, tuples), err
}

// subquery looks for the values of columns in the rows of a table.
type subquery struct {
	of      *catalog.Table
	where   expr.Node
	exists  bool
	scalar  bool        // it gives the value of its first column; there are no values
	first   *firstRow   // not nil if it is scalar and has LIMIT 1
	columns []expr.Node // over of
	values  []expr.Node // over the row of the policy: what the columns are compared with

	// A strict subquery, such as that of NOT EXISTS, could show rows by missing one. Its where also
	// holds for the rows for which a condition fails, and these are an error.
	strict  bool
	certain []expr.Filter // hold for the rows for which no condition fails

	programs []*expr.Program     // of columns
	alike    []bool              // whether the value has the type of the column
	filter   expr.Filter         // where, compiled
	path     *access.Path        // to the rows
	partial  predicate.Extension // the partial indexes that have all the rows
	probes   bool                // there are values, and canProbe holds for each and its column
	keyed    bool                // a lookup is possible

	found  found
	looked int           // rows on the path
	lookup *lookup       // replaces found, if it is not nil
	shared *sharedResult // from which found derives, or nil
}

// restrict adds a condition to that of the subquery.
func (q *subquery) restrict(n expr.Node) error {
	holds := safe(q.of, n)
	if !q.strict || !mayFail(q.of, n) && !converts(q.of, n, truth(true)) && !alwaysFails(q.of, n) {
		q.where = all([]expr.Node{q.where, holds})
		return nil
	}
	if alwaysFails(q.of, n) {
		return q.failure()
	}
	certain, err := expr.CompileWhere(holds, q.of.Fields())
	q.where, q.certain = all([]expr.Node{q.where, assumed(q.of, n, true)}), append(q.certain, certain)
	return err
}

// failure is the error of a strict subquery. It omits the cause, which would quote a row that the
// caller may not read.
func (q *subquery) failure() error {
	return problem.New(problem.InvalidValue, "its subquery cannot be evaluated for %s", q.of.QualifiedName()).
		WithHint("correct the row or claim for which it fails, or use TRY_CAST in the policy")
}

// matches reports whether a row fulfils the condition.
func (q *subquery) matches(row datum.Row) (bool, error) {
	if ok, err := q.filter.Match(row); err != nil || !ok {
		return false, err
	}
	for _, f := range q.certain {
		if ok, err := f.Match(row); err != nil {
			return false, err
		} else if !ok {
			return false, q.failure()
		}
	}
	return true, nil
}

// compile checks the expressions, and moves values that are the same for all rows into the
// condition of the subquery: these are better looked for than read.
func (q *subquery) compile(t *catalog.Table) error {
	probes := true
	for i := 0; i < len(q.columns); i++ {
		p, err := expr.Compile(q.columns[i], q.of.Fields())
		if err != nil {
			return err
		}
		if q.scalar {
			q.programs, q.alike = append(q.programs, p), append(q.alike, false)
			continue
		}
		x, err := expr.Compile(q.values[i], t.Fields())
		if err != nil {
			return err
		}
		equal := expr.Binary{Op: "=", L: q.columns[i], R: q.values[i]}
		if len(x.Columns()) == 0 && (q.exists || q.neverNull(p)) {
			v, err := expr.Constant(q.values[i])
			if err != nil {
				return err
			}
			if q.exists || !v.IsNull() {
				if err := q.restrict(equal); err != nil {
					return err
				}
				q.exists = true
				q.columns, q.values = slices.Delete(slices.Clone(q.columns), i, i+1), slices.Delete(slices.Clone(q.values), i, i+1)
				i--
				continue
			}
		}
		q.programs, q.alike = append(q.programs, p), append(q.alike, p.Type().Equal(x.Type()))
		probes = probes && canProbe(p.Type(), x.Type())
	}
	q.probes = probes && len(q.values) > 0
	return nil
}

// neverNull reports whether an expression over of is a column that is never NULL.
func (q *subquery) neverNull(p *expr.Program) bool {
	columns := p.Columns()
	if len(columns) != 1 || !q.of.Schema().Columns[columns[0]].NotNull {
		return false
	}
	_, plain := q.columns[0].(expr.Column)
	return plain
}

// valuesOf returns the values of the columns in a row. ok is false if one is NULL, except with LIMIT 1,
// or fails: an error would tell what is in the row. An exceeded budget is an error, and so is any failure
// in a strict subquery.
func (q *subquery) valuesOf(row datum.Row) (values []datum.Value, ok bool, err error) {
	values = make([]datum.Value, len(q.programs))
	for i, p := range q.programs {
		v, err := p.Eval(row)
		if problem.Is(err, problem.TooExpensive) {
			return nil, false, err
		}
		if err != nil && q.strict {
			return nil, false, q.failure()
		}
		if err != nil || v.IsNull() && q.first == nil {
			return nil, false, nil //nolint:nilerr // see above
		}
		values[i] = v
	}
	return values, true, nil
}

// value returns the result of a scalar subquery, which is NULL if it has found no row.
func (q *subquery) value() (expr.Node, error) {
	if q.found.rows > 1 {
		return nil, problem.New(problem.Cardinality, "more than one row of %s returned by a subquery used as an expression", q.of.QualifiedName()).
			WithHint("compare with IN (SELECT ...) if there may be several")
	}
	tuples, err := q.found.sorted()
	if len(tuples) == 0 {
		return q.literal(0, datum.Value{}), err
	}
	return q.literal(0, tuples[0][0]), nil
}

// condition says that the values of a row of t were found.
func (q *subquery) condition(t *catalog.Table, tuples [][]datum.Value) expr.Node {
	switch {
	case len(q.values) == 0:
		return truth(len(tuples) > 0)
	case !q.exists && len(tuples) == 0 && q.found.nulls == 0:
		return truth(false) // even of NULL
	case !q.exists:
		list := q.list(0, tuples)
		if q.found.nulls > 0 {
			list = append(list, expr.Literal{})
		}
		return expr.In{X: q.values[0], List: list}
	case len(tuples) == 0:
		return truth(false)
	}
	// EXISTS is never NULL
	parts := []expr.Node{q.among(0, tuples)}
	for _, x := range q.values {
		if c, ok := x.(expr.Column); ok {
			if place, known := t.Schema().Column(c.Name); known && t.Schema().Columns[place].NotNull {
				continue
			}
		}
		parts = append(parts, expr.Unary{Op: "IS NOT NULL", X: x})
	}
	return all(parts)
}

// among says that the values from number i on are those of one of the rows, which are sorted: a = 1 AND b IN (2, 3)
// OR a = 2 AND b IN (2).
func (q *subquery) among(i int, rows [][]datum.Value) expr.Node {
	if i == len(q.values)-1 {
		return expr.In{X: q.values[i], List: q.list(i, rows)}
	}
	var groups []expr.Node
	for len(rows) > 0 {
		n := slices.IndexFunc(rows, func(r []datum.Value) bool { return datum.Compare(r[i], rows[0][i]) != 0 })
		if n < 0 {
			n = len(rows)
		}
		first := expr.Binary{Op: "=", L: q.values[i], R: q.literal(i, rows[0][i])}
		groups, rows = append(groups, all([]expr.Node{first, q.among(i+1, rows[:n])})), rows[n:]
	}
	return some(groups)
}

func (q *subquery) list(i int, rows [][]datum.Value) []expr.Node {
	list := make([]expr.Node, len(rows))
	for n, row := range rows {
		list[n] = q.literal(i, row[i])
	}
	return list
}

// literal returns a value of column i as a constant. It gets the type of the column if the value
// that it is compared with has another: constants without one adapt to that.
func (q *subquery) literal(i int, v datum.Value) expr.Node {
	if q.alike[i] {
		return expr.Literal{Value: v}
	}
	return expr.Cast{X: expr.Literal{Value: v}, Type: q.programs[i].Type()}
}
