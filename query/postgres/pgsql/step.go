package pgsql

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"
	"google.golang.org/protobuf/reflect/protoreflect"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/digits"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
	"kalamlog.dev/kalam/query/postgres/pgsql/evalorder"
	"kalamlog.dev/kalam/query/routine/callback"
	"kalamlog.dev/kalam/query/routine/routinedef"
)

// Step is a part of a statement that runs by itself, at most once unless it is a callback.Query or
// callback.Rows. Its rows are a relation that the other parts read through callbacks.
type Step struct {
	Name         string
	Query, Write *sqltree.Node // one is nil
	View         *ViewWrite    // set if Query stands for a write to a view
	When         Timing
	Params       int // how many parameters precede the arguments of callback.Rows

	inputs []*sqltree.Node // the placeholders of these arguments
	asText bool            // its plain numerics are read as text, so they can be long numbers
}

// Timing tells when a Step runs.
type Timing int

// The timings.
const (
	OnDemand Timing = iota // when its rows are needed
	Before                 // before the main statement, because it may wait for locks
	After                  // after it, unless its rows were needed
)

// Relation is a set of rows that a statement can name like a table.
type Relation struct {
	Name    string
	Columns []pgvalue.Column
}

// staging is what an analyzer and its nested ones record about calls and steps.
type staging struct {
	allowed   bool           // the statement can have steps
	top       *pg.WithClause // the only clause that can have writes
	ctes      []*cte         // of all levels
	steps     []*Step
	enclosing *scope     // of the write in WITH that is being translated
	returned  *returned  // of the last write
	view      *ViewWrite // likewise

	calls, effects, transacts bool
	stable, volatile          bool // volatile is about built-in functions
	builtins                  []string
	ordersCalls               bool // the translation would differ with Options.ordered
	skipsSequence             bool // a sequence function is in a branch

	guard   digits.Guard
	exact   digits.Exact
	padding digits.Padding

	definesExactly bool // exact applies to the query of a definition, because that query is not stored
	readsExactView bool // see numerics.readExactly

	embedded  bool // the statement belongs to a routine
	readsLong bool // it names a relation with long values
	readsView bool // it names a plain view
	wholeRows int  // the references to whole rows so far
	perUser   int  // counts the relations with the rows of users that it reads

	onlyIndexed  bool // no other functions are inlined
	prefersCalls bool // a function that cannot be inlined exactly is called instead
	inlinings    int
	inlined      []*routinedef.Routine // where that was required
	homes        map[string]string     // the schemas of the called functions, by name; "" for several

	relations []catalog.ViewUse // that a live query reads
}

// begin prepares for the statement n.
func (g *staging) begin(n *pg.Node, o Options) {
	g.embedded = o.Embedding != nil
	if t := n.GetCreateTableAsStmt(); t.GetObjtype() == pg.ObjectType_OBJECT_TABLE && !t.Into.SkipData {
		n = t.Query
	}
	n.ProtoReflect().Range(func(_ protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		if st, ok := v.Message().Interface().(interface{ GetWithClause() *pg.WithClause }); ok && !o.Standing {
			g.allowed, g.top = true, st.GetWithClause()
		}
		return false
	})
}

func (g *staging) noteHome(f *pg.FuncCall, r *pgfunc.RoutineCall) {
	if g.homes == nil {
		g.homes = map[string]string{}
	}
	name, home := lastWord(f.Funcname), ""
	if earlier, known := g.homes[name]; r != nil && (!known || earlier == r.Namespace) {
		home = r.Namespace
	}
	g.homes[name] = home
}

// needsOrder reports whether a statement must be translated again with Options.ordered.
func (g *staging) needsOrder(st *Statement) bool {
	return g.allowed && g.ordersCalls && (g.effects || len(g.steps) > 0 || st.View != nil || g.skipsSequence || !hasPlainSequences(st))
}

// finish completes the translated statement.
func (g *staging) finish(st *Statement) {
	for _, s := range slices.Backward(g.steps) { // a step precedes its reader
		tree := &s.Query
		if s.Query == nil {
			tree = &s.Write
		}
		if s.asText {
			g.exact.Returns = digits.AllColumns
		}
		*tree = g.final(*tree)
	}
	st.Calls = g.calls && (g.allowed || strings.HasPrefix(st.SQL, "EXPLAIN ANALYZE"))
	st.Steps, st.Builtins, st.Stable = g.steps, g.builtins, g.stable
	st.relations = g.relations
	st.Inlined = each(g.inlined, func(r *routinedef.Routine) *catalog.Object { return r.Object })
	st.Transacts = g.transacts || st.Query == nil || slices.ContainsFunc(g.steps, func(s *Step) bool { return s.Write != nil || locks(s.Query) })
}

// final applies the rules that need a whole query or write, which may be nil.
func (g *staging) final(tree *sqltree.Node) *sqltree.Node {
	tree = g.guard.Apply(tree)
	queries := evalorder.Steps{}
	for _, s := range g.steps {
		if s.Query != nil && s.View == nil {
			queries[s.Name] = &s.Query
		}
	}
	return g.padding.Apply(g.exact.Apply(evalorder.Apply(tree, queries)))
}

func locks(query *sqltree.Node) bool {
	return query.Contains(func(n *sqltree.Node) bool { return n.Is(sqltree.Locking) })
}

// hasPlainSequences reports whether the engine can evaluate the sequence functions of st without callbacks.
func hasPlainSequences(st *Statement) bool {
	var fails func(*sqltree.Node) bool
	failsAs := func(prefix string, n *sqltree.Node) bool {
		_, err := parse.SequenceUses(prefix + n.String())
		return err != nil || locks(n)
	}
	fails = func(n *sqltree.Node) bool {
		switch {
		case !n.Contains(isSequence):
			return false
		case n.Calls(callback.Function): // the evaluator of sequences has no handler
			return true
		case n.Is(sqltree.Query):
			return failsAs("", n) || st.Write.Arg(0).Is(sqltree.With)
		case n.Is(sqltree.Values):
			return slices.ContainsFunc(n.Args, func(row *sqltree.Node) bool {
				return slices.ContainsFunc(row.Args, func(v *sqltree.Node) bool { return v.Contains(isSequence) && v.Contains(isQueryOrAggregate) })
			})
		case n.Is(sqltree.Assignments):
			return slices.ContainsFunc(n.Args, func(set *sqltree.Node) bool { return failsAs("SELECT ", set.Args[1]) })
		}
		return true
	}
	if mixesSequences(cmp.Or(st.Write, st.Query)) {
		return false
	}
	if st.Write == nil {
		return !fails(st.Query)
	}
	return !slices.ContainsFunc(st.Write.Args, fails)
}

func isSequence(n *sqltree.Node) bool { return n.Is(sqltree.Call) && parse.IsSequenceFunction(n.Text) }

// mixesSequences reports whether an expression of a tree has both a sequence function and a function that
// only a query can compute, such as one with a time zone.
func mixesSequences(n *sqltree.Node) bool {
	switch {
	case n == nil, isSequence(n):
		return false
	case slices.ContainsFunc([]sqltree.Kind{sqltree.Call, sqltree.Cast, sqltree.Case, sqltree.Infix}, n.Is):
		return n.Contains(isSequence) && (isExtended(n) || needsQuery(n))
	}
	return slices.ContainsFunc(n.Args, mixesSequences)
}

// stager splits a statement into steps.
type stager struct{ *analyzer }

func (a stager) newStep() *Step {
	s := &Step{Name: "#" + strconv.Itoa(len(a.staging.steps)+1)}
	a.staging.steps, a.staging.calls = append(a.staging.steps, s), true
	return s
}

// field returns a value of a relation. place counts from 0.
func (a stager) field(relation string, row *sqltree.Node, place int, t pgvalue.Type) typed {
	target, args := callback.Field.Of(relation), []*sqltree.Node{row, sqltree.Int(place + 1)}
	switch {
	case !t.Held.KeepsDigits() || !t.Held.MayHaveDigits() || relation == callback.Returned || !numerics(a).isExact():
	case t.IsArray():
		args = append(args, sqltree.Int(int(t.Held.Base().Scale)))
	default: // the step may be the first to store a long value
		x := pgfunc.Unrounded(caller(a).callback(target, pgvalue.Builtin(pgvalue.Text), append(args, sqltree.Int(callback.AsText))...).Node, t)
		numerics(a).note(x)
		return x
	}
	return caller(a).callback(target, t, args...)
}

// numbered returns a query without columns for a list of row numbers, and the current number.
func (a stager) numbered(numbers *sqltree.Node) (*query, *sqltree.Node) {
	q := a.wrap(&query{targets: []target{{typed: of(pgvalue.Int8, sqltree.Call.With("unnest", numbers)), name: "row"}}})
	return &query{from: q.from}, q.targets[0].Node
}

// all returns the list of the row numbers of a relation.
func (a stager) all(relation string) *sqltree.Node {
	return sqltree.Fill("generate_series(1, $1)", caller(a).callback(callback.Count.Of(relation), pgvalue.Builtin(pgvalue.Int8)).Node)
}

// rows returns a query for some rows of a relation.
func (a stager) rows(relation string, numbers *sqltree.Node, columns []pgvalue.Column) *query {
	q, row := a.numbered(numbers)
	for i, c := range columns {
		q.targets = append(q.targets, target{typed: a.field(relation, row, i, c.Type), name: c.Name})
	}
	return q
}

// given reads one of Options.Relations. ok is false if r names none.
func (a stager) given(r *pg.RangeVar) (_ from, ok bool) {
	i := slices.IndexFunc(a.Relations, func(rel Relation) bool { return rel.Name == r.Relname && r.Schemaname == "" })
	if i < 0 || a.defines && !a.staging.allowed {
		return from{}, false
	}
	q := a.rows(r.Relname, a.all(r.Relname), a.Relations[i].Columns)
	f := a.derived(q.nested(), r.Relname, q, r.Alias)
	for _, c := range f.columns {
		c.hidden = c.Name == catalog.UserColumn
	}
	return f, true
}

// complete adds the outer WITH queries that a query or a write reads. It returns nil if one of them is
// still being translated.
func (a stager) complete(tree *sqltree.Node) *sqltree.Node {
	kind, clauses := sqltree.With, tree.Args
	var definitions []*sqltree.Node
	if own := tree.Arg(0); own.Is(sqltree.With) || own.Is(sqltree.WithRecursive) {
		kind, definitions, clauses = own.Kind, own.Args, clauses[1:]
	}
	for _, c := range slices.Backward(a.staging.ctes) {
		isDefinition := func(n *sqltree.Node) bool {
			return n.Is(sqltree.As) && n.Args[0] == c.alias && n.Args[1].Is(sqltree.Group)
		}
		if !tree.Contains(func(n *sqltree.Node) bool { return n == c.alias }) || tree.Contains(isDefinition) {
			continue
		}
		if c.definition == nil {
			return nil
		}
		kind, definitions = max(kind, c.kind), slices.Concat([]*sqltree.Node{c.definition}, definitions)
		tree = sqltree.Query.Of(append([]*sqltree.Node{kind.Of(definitions...)}, clauses...)...)
	}
	return tree
}

// lift makes q a step, and returns the query for its rows. It returns q and nil if q cannot run by itself,
// as when it reads columns of outer.
func (a stager) lift(q *query, outer *scope) (*query, *Step) {
	if !a.staging.allowed {
		return q, nil
	}
	held := a.packed(q)
	tree := a.complete(held.node())
	for ; outer != nil; outer = outer.parent {
		if slices.ContainsFunc(outer.values(), func(x typed) bool { return tree.Contains(x.Node.Equal) }) {
			return q, nil
		}
	}
	if tree == nil {
		return q, nil
	}
	s := a.newStep()
	s.Query, s.asText = tree, numerics(a).isExact()
	rows := a.rows(s.Name, a.all(s.Name), held.columns())
	for i, t := range rows.targets {
		numerics(a).link(t.typed, held.targets[i].Node)
	}
	return rows, s
}

// packed converts the records of q to a form that a step can return.
func (a stager) packed(q *query) *query {
	return a.convert(q, func(_ int, x typed) typed {
		if x.Type.Fields == nil || x.Type.Name != nil {
			return x
		}
		return a.coerce(x, x.Type.Packed(), pgfunc.Explicit, -1)
	}, true)
}

// values returns all columns that an expression can read from f.
func (f from) values() []typed {
	all := each(f.columns, (*column).value)
	for _, src := range f.sources {
		all = append(all, each(src.columns, (*column).value)...)
		if src.present != nil {
			all = append(all, of(pgvalue.Bool, src.present))
		}
	}
	return append(all, heldTexts(all)...)
}

// shared makes a subquery in FROM or WITH a step if it must run exactly once. reader is the query that
// has it, or nil.
func (a stager) shared(q *query, outer *scope, reader *pg.SelectStmt) *query {
	if !a.staging.effects && a.staging.top == nil {
		return q
	}
	tree := q.node()
	random := pgfunc.IsVolatile(typed{Node: tree})
	a.staging.ordersCalls = a.staging.ordersCalls || random
	stopsEarly := reader.GetLimitCount() != nil && len(reader.SortClause) == 0 && len(reader.FromClause) == 1 && reader.FromClause[0].GetJoinExpr() == nil
	if tree.HasEffects() && !stopsEarly || random && a.ordered {
		q, _ = a.lift(q, outer)
	}
	return q
}

// locked makes a locking subquery a step, so that the plan of its reader does not depend on its rows.
func (a stager) locked(q *query, outer *scope) *query {
	q = a.perOuterRow(q, outer)
	if q.tail.locking != nil {
		var step *Step
		if q, step = a.lift(q, outer); step != nil {
			step.When, q.step = Before, step
		}
	}
	return q
}

// lockedSource is locked for the query of an INSERT. Its constants and parameters stay outside the step,
// because only their columns give them a type.
func (a stager) lockedSource(q *query, outer *scope) *query {
	if q.tail.locking == nil {
		return q
	}
	isGiven := func(x typed) bool { return x.Param != nil || x.Constant != nil || x.Null }
	rows := a.locked(a.convert(q, func(_ int, x typed) typed {
		if isGiven(x) {
			return of(pgvalue.Bool, sqltree.True)
		}
		return x
	}, true), outer)
	if rows.step == nil {
		return q
	}
	for i, t := range q.targets {
		if isGiven(t.typed) {
			rows.targets[i] = t
		}
	}
	return rows
}

// modifying translates a write in WITH.
func (a stager) modifying(c *cte, d *pg.CommonTableExpr, s *scope) {
	a.staging.enclosing = s
	c.step, c.query = a.returningStep(dmlTranslator(a).write(d.Ctequery))
	a.staging.enclosing, a.out.Modifies = nil, true
	if c.query != nil && (c.query.node().HasEffects() || pgfunc.IsVolatile(typed{Node: c.query.node()})) {
		var projection *Step
		c.query, projection = a.lift(c.query, nil)
		projection.When = After
	}
}
