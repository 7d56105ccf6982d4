package pgsql

import (
	"cmp"
	"errors"
	"maps"
	"regexp"
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"
	"google.golang.org/protobuf/proto"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
	"kalamlog.dev/kalam/query/routine/routinedef"
)

// The limits of inlining, which recursive functions exceed.
const (
	maxInlineDepth = 8
	maxInlinings   = 2000 // in one statement
	maxInlineSize  = 64 << 10
)

// errNotInlinable is the cause of the error for a function that had to be inlined.
var errNotInlinable = errors.New("pgsql: the function cannot be inlined")

// nested returns the analyzer of a text that becomes a part of the statement.
func (a caller) nested(text string, v *pgcatalog.View) *analyzer {
	if a.staging.inlinings++; a.depth == maxInlineDepth || a.staging.inlinings > maxInlinings && a.depth > 0 {
		a.invalid(-1, "54001", "function calls are nested too deeply")
	}
	inner := newAnalyzer(text, Options{
		Catalog: v, Zone: a.env.Zone, Notation: a.env.Notation, Functions: a.Functions, Effects: a.Effects, Standing: a.Standing, ordered: a.ordered,
		BeforeConversions: a.BeforeConversions, Extents: a.Extents, ViewDigits: a.ViewDigits, widens: a.widens,
	})
	inner.names, inner.staging, inner.depth, inner.definer = a.names, a.staging, a.depth+1, a.definer
	inner.defines, inner.stores, inner.materializes = a.defines, a.stores, a.materializes
	return inner
}

// inlined returns the body of a function in place of its call, if that is required, or faster and has
// the same meaning. A plain view keeps the call, so that it follows the changes of the function.
func (a caller) inlined(r *pgfunc.RoutineCall, at int32) (x typed, ok bool) {
	if a.mustInline() {
		a.inline(r, at, func(in inliner) { x = in.value() })
		return x, true
	}
	ok = a.tryInline(r, func(in inliner) {
		require(in.tree == nil || in.isExpression() && !hasSubquery(in.tree))
		x = in.value()
		require(!x.Node.Contains(isComplex) && !pgfunc.IsVolatile(x))
	})
	return x, ok
}

// asSubquery returns the body of a function in FROM, so that the conditions of its caller reach its tables.
// It returns nil if that could change the meaning or the order of the rows.
func (a caller) asSubquery(r *pgfunc.RoutineCall, columns []pgvalue.Column) (q *query) {
	steps, perUser := len(a.staging.steps), a.staging.perUser
	ok := r.Set && r.Volatility != routinedef.Volatile && a.tryInline(r, func(in inliner) {
		visit(in.tree, func(st *pg.SelectStmt) {
			require(len(st.SortClause)+len(st.LockingClause) == 0 && st.WithClause == nil)
		})
		q = in.rows(columns)
		require(!a.staging.embedded || a.staging.perUser == perUser) // naming _user applies to one statement
		body := typed{Node: q.nested()}
		require(len(a.staging.steps) == steps && !body.Node.HasEffects() && !pgfunc.IsVolatile(body))
	})
	return when(ok, q)
}

func isComplex(n *sqltree.Node) bool { return isQueryOrAggregate(n) || n.Target() != "" }

func hasNumericArray(t pgvalue.Type) bool {
	found := t.IsArray() && t.Held.Base().Kind == datum.Decimal
	for _, f := range t.Fields {
		found = found || hasNumericArray(f.Type)
	}
	return found
}

// tryInline calls translate if a function need not keep its call, and reports whether that has succeeded.
func (a caller) tryInline(r *pgfunc.RoutineCall, translate func(inliner)) bool {
	if a.stores || sqltree.List.Of(pgfunc.Nodes(r.Args)...).Contains(isComplex) {
		return false
	}
	mayRound := hasNumericArray(r.Result) // only a call checks the digits
	isPlain := r.Language == "sql" && !mayRound && !r.Definer && len(r.Settings) == 0 && !a.staging.onlyIndexed
	if !isPlain && (r.Set || !isIndexed(a.Catalog.Catalog, r.Routine)) { // only the body can match an index
		return false
	}
	before := *a.staging
	if succeeds(func() { translate(a.newInliner(r)) }) {
		return true
	}
	before.inlinings = a.staging.inlinings
	*a.staging = before
	return false
}

// inlinedRows returns the query of a function that must be inlined.
func (a caller) inlinedRows(r *pgfunc.RoutineCall, columns []pgvalue.Column, at int32) (q *query) {
	a.inline(r, at, func(in inliner) {
		if r.Set {
			q = in.rows(columns)
			return
		}
		in.need(len(columns) == 1, "it returns a row")
		q = &query{targets: []target{{typed: in.value(), name: columns[0].Name}}}
	})
	return q
}

// inline calls translate, and attributes its errors to the call.
func (a caller) inline(r *pgfunc.RoutineCall, at int32, translate func(inliner)) {
	err := attempt(func() { translate(a.newInliner(r)) })
	if p := problem.As(err); p != nil && !errors.Is(err, errNotInlinable) {
		err = problem.New(problem.Unsupported, "function %s cannot be used in a definition or a live query: %s", r.Name, p.Message).
			WithHint("such a function must consist of one query, or of assignments, IF, CASE, RAISE and RETURN, and have no effects").Because(errNotInlinable)
	}
	a.check(cmp.Or(when(a.depth > 0, int32(-1)), at), err)
	a.staging.inlined = append(a.staging.inlined, r.Routine)
}

// attemptInlining is attempt for an expression that can also be computed with calls.
func (d *definer) attemptInlining(f func()) error {
	d.staging.prefersCalls = true
	defer func() { d.staging.prefersCalls = false }()
	return attempt(f)
}

// attempt returns the error with which a part of the analysis fails.
func attempt(f func()) (err error) {
	defer func() {
		if value := recover(); value != nil {
			cause, _ := value.(failure)
			if err = cause.err; err == nil {
				panic(value)
			}
		}
	}()
	f()
	return nil
}

// inliner translates the body of one call.
type inliner struct {
	*analyzer
	called *pgfunc.RoutineCall
	tree   *pg.Node // nil if a reducer must translate the body
	outer  *scope   // has the parameters
}

var onlyReturn = regexp.MustCompile(`(?is)^(?:\s|--[^\n]*\n)*begin(?:\s|--[^\n]*\n)+return\b(\s+query\b)?(.*;)(?:\s|--[^\n]*\n)*end[\s;]*$`)

func (a caller) newInliner(r *pgfunc.RoutineCall) inliner {
	text, view := when(r.Language == "sql", r.Body), new(*a.Catalog)
	if m := onlyReturn.FindStringSubmatch(r.Body); m != nil && text == "" {
		text = when(m[1] == "", "SELECT ") + m[2]
	}
	in := inliner{analyzer: a.nested(text, view), called: r}
	isQuery := text != "" && succeeds(func() { in.tree = queryTree(text) })
	in.need(isQuery || r.Language != "sql" && !r.Set, "its body is not one query")
	in.need(!slices.ContainsFunc(r.Args, pgfunc.IsVolatile), "an argument is volatile")
	if a.defines && len(view.Path) == 0 { // as in the output of pg_dump
		view.Path = []string{view.Schema(r.Namespace)}
	}
	for _, s := range r.Settings {
		in.need(s.Name == "search_path" || s.Name == "row_security" && r.Definer, "it sets "+s.Name)
		if s.Name == "search_path" {
			view.Path = s.Path()
		}
	}
	if r.Definer {
		in.definer.CallerRows = r.CallerRows && (in.definer.CallerRows || in.definer.Role == "")
		in.definer.Role = r.Owner
	}
	in.declareParams()
	in.checkDefiner()
	return in
}

func (in inliner) need(condition bool, otherwise string) {
	if !condition {
		in.fail(-1, problem.Unsupported, "%s", otherwise)
	}
}

// checkDefiner precedes each statement of a body. It refuses what would need the identity of the owner,
// with which only a policy can read tables.
func (in inliner) checkDefiner() {
	if in.definer.Role == "" || in.tree == nil {
		return
	}
	ofOwner := []string{"current_user", "current_role", "user"}
	if !in.definer.CallerRows {
		ofOwner = append(ofOwner, "current_user_id")
	}
	visit(in.tree, func(n *pg.Node) {
		isCall := n.GetSqlvalueFunction() != nil || n.GetFuncCall() != nil && caller{in.analyzer}.candidates(n.GetFuncCall()) == nil
		in.need(!isCall || !slices.Contains(ofOwner, ownName(n)), "it reads current_user under SECURITY DEFINER")
		in.need(n.GetRangeVar() == nil || !in.Standing && !in.stores, "it reads a table under SECURITY DEFINER")
	})
	in.named = nil
	if in.definer.CallerRows && contains[*pg.RangeVar](in.tree) && namesUserColumn(in.tree) {
		in.named = in.findNamed()
	}
}

// namesUserColumn reports whether a tree has the name _user, which may also be that of a variable.
func namesUserColumn(tree *pg.Node) (found bool) {
	visit(tree, func(s *pg.String) { found = found || s.Sval == catalog.UserColumn })
	return found
}

// findNamed returns Options.named for the current statement, from a translation that it discards.
func (in inliner) findNamed() map[int32]bool {
	staging, names := *in.staging, maps.Clone(in.names)
	in.userSources = nil
	succeeds(func() { in.query(proto.CloneOf(in.tree).GetSelectStmt(), &scope{parent: in.outer}) }) // the next one reports an error
	staging.inlinings = in.staging.inlinings
	*in.staging = staging
	clear(in.names)
	maps.Copy(in.names, names)
	return namedAmong(in.userSources)
}

// declareParams makes the arguments available by name and number. They keep their constants.
func (in *inliner) declareParams() {
	src, args := &source{name: in.called.Name}, in.called.Args
	for i, p := range in.called.Inputs() {
		src.columns = append(src.columns, &column{Column: pgvalue.Column{Name: p.Name, Type: args[i].Type}, node: args[i].Node})
	}
	in.outer = &scope{from: from{sources: []*source{src}, columns: src.columns}}
	in.intercept = func(n *pg.Node, s *scope) typed {
		if p := n.GetParamRef(); p != nil {
			in.need(p.Number >= 1 && int(p.Number) <= len(args), "it lacks a parameter")
			return args[p.Number-1]
		}
		names := words(n.GetColumnRef().GetFields())
		if i := slices.Index(src.columns, resolver{in.analyzer}.findColumn(n.GetColumnRef(), s)); i >= 0 {
			return args[i]
		} else if len(names) == 1 && in.called.Language != "sql" {
			in.need(in.pick(src.columns, names[0], -1) == nil, "a column has the name of a parameter")
		}
		x := exprTranslator{in.analyzer}.node(n, s)
		in.need(x.Node.Size() <= maxInlineSize, "it is too large")
		return x
	}
}

func (in inliner) isExpression() bool {
	st := in.tree.GetSelectStmt()
	return len(st.TargetList) == 1 && len(st.FromClause) == 0 && isBare(st)
}

// strictness returns the condition under which the body is evaluated, or nil.
func (in inliner) strictness() *sqltree.Node {
	return sqltree.Chain("AND", each(in.called.Args, func(x typed) *sqltree.Node {
		return when(in.called.Strict && x.Constant == nil, sqltree.Fill("$1 IS NOT NULL", x.Node))
	})...)
}

// value returns the result of a function that returns one value.
func (in inliner) value() (x typed) {
	r := in.called
	in.need(!r.Set && r.Result.Fields == nil && r.Result.OID != pgvalue.Record && r.Routine.Result.Builtin != "void", "it does not return one plain value")
	if in.tree == nil {
		x = reduce(in)
	} else if in.isExpression() {
		in.outer.clause = "an inlined function"
		x = in.coerce(in.expr(firstItem(in.tree), in.outer), in.declared(r.Result), pgfunc.Assignment, -1)
	} else {
		x = in.firstValue(in.rows([]pgvalue.Column{{Name: r.Name, Type: r.Result}}))
	}
	if strict := in.strictness(); strict != nil {
		return typed{Node: onlyIf(strict, x.Node), Type: x.Type}
	}
	return typed{Node: x.Node, Type: x.Type, Constant: x.Constant, Null: x.Null}
}

// firstValue returns the first value of q, the translation of in.tree.
func (in inliner) firstValue(q *query) typed {
	limited := in.tree.GetSelectStmt().LimitCount != nil
	in.need(len(q.targets) == 1, "its query has several columns")
	in.need(!limited || q.tail.limit.Equal(sqltree.Int(1)), "it has another limit than 1")
	// Without an explicit LIMIT, a policy fails instead of choosing one of several rows.
	q.tail.limit = when(!q.oneRow && (limited || in.Standing || in.stores || len(q.order) > 0), sqltree.Int(1))
	return typed{Node: q.nested(), Type: q.targets[0].Type}
}

// declared returns the type to which a result is converted. A number keeps its digits.
func (inliner) declared(t pgvalue.Type) pgvalue.Type {
	if t.Held.Base().Kind == datum.Decimal && t.Domain == nil && t.Modifier() < 0 {
		return pgvalue.Builtin(t.OID)
	}
	return t
}

// rows returns the body as a query with the given columns.
func (in inliner) rows(columns []pgvalue.Column) *query {
	q := in.query(in.tree.GetSelectStmt(), &scope{parent: in.outer})
	in.need(len(q.targets) == len(columns), "its query has other columns than its result")
	q = in.convert(q, func(i int, x typed) typed { return in.coerce(x, in.declared(columns[i].Type), pgfunc.Assignment, -1) }, false)
	strict := when(in.called.Set, in.strictness())
	if q.set != nil || q.oneRow && strict != nil {
		q = in.wrap(q)
	}
	for i, c := range columns {
		q.targets[i].name, q.targets[i].column = c.Name, nil
	}
	if strict != nil {
		return in.restricted(q, strict)
	}
	return q
}
