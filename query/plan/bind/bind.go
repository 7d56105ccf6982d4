// Package bind resolves the names and types of a parsed query, and returns its plan.
//
// It accepts a query only if it is certain of the meaning that DuckDB gives to it. It reports
// the errors of invalid queries only if they are standing, and does not check privileges.
package bind

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call/hosted"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan"
)

// Options is the context of a query.
type Options struct {
	Catalog   *catalog.Catalog
	Namespace string
	// Within is the stored query that is bound again, or nil.
	Within *catalog.StoredView
	// View parses the query of a view that is read under an alias. If it is nil, views are not supported.
	View func(v *catalog.StoredView, alias string) (*parse.Relational, error)
	// Hosted returns a relation of PostgreSQL's catalog, or nil. If it is nil, they are not supported.
	Hosted func(name string) *hosted.Relation
	// Params are the values of the parameters. The plan is also valid for others with the same
	// Signature, apart from plan.Query.Inlined.
	Params []datum.Value
	// Literals is the number of parameters at the end that stand for literals of the text.
	Literals int
	// Translated tells that PostgreSQL's dialect has given each parameter its type.
	Translated bool
	// Standing is set for a query whose result Kalam maintains itself. DuckDB never runs it, so the
	// binder also decides the cases that it otherwise leaves to DuckDB.
	Standing bool
	// Streams allows a query that is not standing to read streams.
	Streams bool
	// Stored restricts a standing query to the functions of apply, and to the types of columns.
	Stored bool
	// Live is set for a standing query that has subscribers.
	Live *Live
	// Policy is set for a standing query that is the condition of a row policy.
	Policy *Policy
}

// Result is a bound query.
type Result struct {
	*plan.Query
	// Plain is set for a query of at most one table whose parameters do not determine its types.
	Plain bool
	// Unnamed is set if a * includes an expression without a name.
	Unnamed bool
	// Misread is the first error of expr.Program.Misread.
	Misread error
	// Sources and Names are set for a policy. The first source is its own table.
	Sources []*Source
	Names   []Name
}

// Unsupported is the reason why a query has no plan. It is a clause such as "it reads a stream".
type Unsupported string

func (u Unsupported) Error() string { return string(u) }

// Limits of the size of a plan.
const (
	maxColumns = 4096
	maxScans   = 64
	maxNodes   = 100_000
)

// binder holds the state that all parts of a query share. Its methods panic with Unsupported
// or a *problem.Error.
type binder struct {
	Options
	Result
	budget  *meter.Budget
	nodes   int
	effects int // the callbacks with effects so far
	root    *parse.Relational

	inputs    plan.Set
	known     map[string]plan.Column        // inputs and catalog calls by their encoded expressions
	derived   *parse.Relational             // the subquery in FROM whose binding is about to begin
	records   map[plan.Column][]plan.Column // see recordColumn
	inlineAll bool
	searches  bool // it has a text search, for which even slow functions are faster than DuckDB
	ordered   bool // the reader of the current query depends on the order of its rows
}

// Query binds a query. The error is Unsupported; the result then has only Inlined. For an invalid
// standing query, it is a *problem.Error.
func Query(q *parse.Relational, o Options) (Result, error) {
	r, err := attempt(q, o, o.Standing)
	if err != nil && !o.Standing && len(o.Params) > 0 { // some functions need constants, and GROUP BY needs equal expressions
		return attempt(q, o, true)
	}
	return r, err
}

func attempt(q *parse.Relational, o Options, inlineAll bool) (failed Result, err error) {
	b := &binder{Options: o, root: q, budget: meter.DefaultBudget(), known: map[string]plan.Column{}, inlineAll: inlineAll}
	defer func() {
		switch cause := recover().(type) {
		case nil:
		case Unsupported:
			failed.Query, err = &plan.Query{Inlined: b.Inlined}, cause
		case *problem.Error:
			failed.Query, err = &plan.Query{Inlined: b.Inlined}, cause
			if !o.Standing {
				err = Unsupported(cause.Message)
			}
		default:
			panic(cause)
		}
	}()
	b.Query, b.Plain = &plan.Query{Lazy: map[plan.Column]*plan.Lazy{}}, true
	r := b.query(q, &scope{namespace: o.Namespace, view: o.Within})
	if b.Live != nil {
		check(b.Live.checkGrouping(r.Free.Columns()))
	} else if !r.Free.Within(nil) || len(r.columns) == 0 {
		refuse("it reads a column that is not available in that clause")
	}
	b.Root = r.Node
	for _, c := range r.columns {
		b.Outputs = append(b.Outputs, plan.Output{Name: c.name, Column: c.id})
	}
	b.FindUsed()
	return b.Result, nil
}

func refuse(format string, args ...any) { panic(Unsupported(fmt.Sprintf(format, args...))) }

// refuseCall refuses a function, whose name is the argument of format and the subject of the error.
func refuseCall(format, name string) {
	panic(problem.New(problem.Unsupported, format, name).About(name))
}

func check(err error) {
	if p := problem.As(err); p != nil {
		panic(p)
	} else if err != nil {
		refuse("%v", err)
	}
}

// grow bounds the work for aliases and WITH queries, each use of which is a copy.
func (b *binder) grow() {
	if b.Policy != nil { // it has neither
		return
	}
	b.nodes++
	if b.nodes > maxNodes && b.Live == nil || len(b.Fields) > maxColumns && !b.Standing || len(b.Scans) > maxScans {
		refuse("it is too large")
	}
}

func (b *binder) newColumn(t datum.Type) plan.Column {
	b.grow()
	b.Fields = append(b.Fields, datum.Field{Name: strconv.Itoa(len(b.Fields)), Type: t.Plain()})
	return plan.Column(len(b.Fields) - 1)
}

var bigint = datum.Type{Kind: datum.BigInt}

func (b *binder) program(n expr.Node, filter bool) (*expr.Program, error) {
	switch {
	case b.Live != nil:
		return b.liveProgram(n, filter)
	case b.Stored:
		return expr.CompileInView(n, b.Fields, filter)
	}
	p, err := expr.CompileInQuery(b.budget, n, b.Fields, filter)
	switch _, lacks := errors.AsType[*funckind.SelectOnly](err); {
	case lacks && b.searches:
		return expr.CompileInView(n, b.Fields, filter)
	case lacks && b.Translated && !b.Streams && expr.ExtendsExactly(n):
		return expr.CompileInQuery(b.budget, expr.Extend(n), b.Fields, filter)
	}
	return p, err
}

// compile compiles a bound expression, or with filter a condition.
func (b *binder) compile(n expr.Node, filter bool) (*plan.Scalar, error) {
	if b.Policy != nil {
		return b.uncompiled(n)
	}
	p, err := b.program(n, filter)
	if err != nil {
		return nil, err
	}
	s := &plan.Scalar{Program: p, Node: n}
	for _, i := range p.Columns() {
		b.addRead(s, plan.Column(i))
	}
	if b.Misread == nil {
		b.Misread = p.Misread()
	}
	return s, nil
}

func (b *binder) addRead(s *plan.Scalar, c plan.Column) {
	if b.Lazy[c] != nil {
		s.Reads = s.Reads.Union(b.Lazy[c].Reads)
	} else if !b.inputs.Has(c) {
		s.Reads = s.Reads.With(c)
	}
}

func (b *binder) scalar(n expr.Node) *plan.Scalar {
	s, err := b.compile(n, false)
	check(err)
	return s
}

func (b *binder) scalars(list []expr.Node) []*plan.Scalar {
	all := make([]*plan.Scalar, len(list))
	for i, n := range list {
		all[i] = b.scalar(n)
	}
	return all
}

func (b *binder) predicate(n expr.Node) *plan.Scalar {
	s, err := b.compile(n, true)
	check(err)
	return s
}

// relation is a plan with the names of its columns.
type relation struct {
	*plan.Node
	columns []column
}

func (r *relation) add(op plan.Operator) { r.Node = plan.New(op, r.Node) }

func (r *relation) ids() []plan.Column {
	ids := make([]plan.Column, len(r.columns))
	for i, c := range r.columns {
		ids[i] = c.id
	}
	return ids
}

// project returns a column of r that has the value of a bound expression. It adds one if necessary.
func (b *binder) project(r *relation, n expr.Node) plan.Column {
	if c, ok := plan.ColumnOf(n); ok && r.Produces.Has(c) {
		return c
	}
	value := b.scalar(n)
	p := &plan.Project{Column: b.newColumn(value.Type()), Value: value, Indexed: b.indexedAs(value)}
	r.add(p)
	return p.Column
}

// typed rejects the columns that DuckDB gives a type of its own choice in a subquery.
func (b *binder) typed(r relation) relation {
	b.Plain = false
	if !b.Standing && slices.ContainsFunc(r.columns, func(c column) bool { return IsUntyped(b.Fields[c.id].Type) }) {
		refuse("a subquery returns a NULL without a type")
	}
	return r
}

// IsUntyped reports whether t is the type of NULL, or of a list of NULLs.
func IsUntyped(t datum.Type) bool { return t.Kind == datum.Null || t.Elem != nil && IsUntyped(*t.Elem) }
