package pgsql

import (
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/internal/sql/pgeval"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/routine/callback"
	"kalamlog.dev/kalam/query/routine/routinedef"
)

// A definition with inlined functions records their identities beside its source, so that a change of
// one of them finds it. In a view or a policy, they are a comment on the last line of the source.
const functionsComment = "\n-- "

// functionsIn calls translate, and returns the functions that it has inlined.
func (a caller) functionsIn(translate func()) []string {
	before := len(a.staging.inlined)
	translate()
	all := each(a.staging.inlined[before:], func(r *routinedef.Routine) string { return callback.RoutineOf(r.Object).String() })
	slices.Sort(all)
	return slices.Compact(all)
}

// usesIn is like functionsIn, but adds parse.WholeRow if translate refers to one.
func (a caller) usesIn(translate func()) []string {
	before := a.staging.wholeRows
	all := a.functionsIn(translate)
	return append(all, when(a.staging.wholeRows > before, []string{parse.WholeRow})...)
}

// isIndexed reports whether an index has inlined a function.
func isIndexed(c *catalog.Catalog, r *routinedef.Routine) bool {
	id := callback.RoutineOf(r.Object).String()
	calls := func(k *catalog.Key) bool {
		return k != nil && slices.ContainsFunc(k.Sources, func(s *expr.Source) bool { return slices.Contains(s.Functions, id) })
	}
	return slices.ContainsFunc(c.Tables(), func(t *catalog.Table) bool {
		return slices.ContainsFunc(t.Keys, calls) || slices.ContainsFunc(t.Indexes, func(ix *catalog.Index) bool { return calls(ix.Declared) })
	})
}

// sourceComment returns the comment that records a source, which may be empty, and its time zone.
func (a *analyzer) sourceComment(source string, functions []string) string {
	source += a.zoneRecord() + when(len(functions) > 0, functionsComment+strings.Join(functions, " "))
	return sourceBegin + quoteSource(source) + sourceEnd
}

// InlinedSource returns the source of a stored view or policy, and a text that contains the identities of
// the functions that it has inlined. Both are empty unless there are such functions, or a policy has
// parse.WholeRow.
func InlinedSource(stored string) (source, functions string) {
	source = commentedSource(stored)
	at := strings.LastIndex(source, functionsComment+"{")
	if at < 0 || !strings.HasSuffix(source, "}") {
		return "", ""
	}
	if line := strings.LastIndexByte(source[:at], '\n'); line >= 0 && strings.HasPrefix(source[line:], zoneComment) {
		at = line
	}
	return source[:at], source[at:]
}

// commentedSource returns the text in the sourceComment of a stored view or policy, or "".
func commentedSource(stored string) string {
	_, rest, _ := strings.Cut(stored, sourceBegin)
	quoted, _, _ := strings.Cut(rest, sourceEnd)
	source, _ := strconv.Unquote(quoted) // empty after an error
	return source
}

// SourceText returns a source with the names of its columns. It is empty unless that is one expression.
func SourceText(s *expr.Source) (sql string) {
	succeeds(func() {
		sql = parenthesized(firstItem(queryTree("SELECT " + replaceTokens(s.SQL, func(t parse.Token) string {
			if number, err := strconv.Atoi(t.Text[1:]); err == nil && t.Text[0] == '$' {
				return "(" + quote(s.Columns[number-1]) + ")" // a field may follow
			}
			return t.Text
		}))))
	})
	return sql
}

// policyCondition translates an optional condition of a policy.
func (d *definer) policyCondition(n *pg.Node) (condition *sqltree.Node) {
	functions := caller{d.analyzer}.usesIn(func() {
		d.withOffsets(!d.env.IsUTC(), func() { condition = d.condition(n, d.scope, "POLICY") })
	})
	condition = numerics{d.analyzer}.unrounded(condition)
	var source string
	switch {
	case len(functions) > 0:
		d.qualifyNames(n)
		source = parenthesized(n)
	case condition == nil || d.env.IsUTC() || commentedSource(condition.String()) != "": // kalam_sql may quote a record
		return condition
	}
	return sqltree.Group.Of(sqltree.Joined.Of(sqltree.Opaque.With(d.sourceComment(source, functions)), condition))
}

// columnDefault returns the placeholder of a default.
func (d *definer) columnDefault(n *pg.Node, column string) *pg.Node {
	if node, source := d.translatedDefault(n, column); node != nil {
		return d.withSource(node, source)
	}
	s, _ := d.calledDefault(n, column)
	return d.sourced(sqltree.Call.With(pgeval.CalledDefault), s)
}

// translatedDefault is value for a default, or returns nil. One that reads the catalog or the session is not
// translated. Neither is one that calls users' functions, unless they can be inlined and every interface can
// compute the result.
func (d *definer) translatedDefault(n *pg.Node, column string) (node *sqltree.Node, source *pg.Node) {
	var inlined []string
	var err error
	readsSession := d.aside(func() {
		err = d.attemptInlining(func() { inlined = caller{d.analyzer}.functionsIn(func() { node, source = d.value(n, column) }) })
	})
	if readsSession || node.Calls(duck.HostFunction) || errors.Is(err, errNotInlinable) || len(inlined) > 0 && (source == nil || !isPortable(node)) {
		return nil, nil
	}
	d.check(-1, err)
	return numerics{d.analyzer}.unrounded(node), source
}

// aside is Options.Aside, which may be nil.
func (d *definer) aside(translate func()) (readsSession bool) {
	if d.Aside == nil {
		translate()
		return false
	}
	return d.Aside(translate)
}

// calledDefault returns the source of a default that each write evaluates as a query, and the functions that it calls.
func (d *definer) calledDefault(n *pg.Node, column string) (s expr.Source, calls []callback.Routine) {
	if hasSubquery(n) {
		d.fail(location(n), problem.Unsupported, "cannot use subquery in DEFAULT expression")
	}
	d.stores = true // as in a view, all calls stay
	defer func() { d.stores = false }()
	c := d.pick(d.scope.columns, column, -1).Column
	s = expr.Source{Called: true, Zone: d.env.Zone.String()}
	var value *sqltree.Node
	d.aside(func() { value = d.assigned(n, c, &scope{clause: "DEFAULT expressions"}) })
	value.Contains(func(n *sqltree.Node) bool {
		var r callback.Routine
		if _, subject := callback.Split(n.Target()); json.Unmarshal([]byte(subject), &r) == nil {
			s.Functions = append(s.Functions, callback.Routine{Namespace: r.Namespace, Name: r.Name, Detail: r.Detail}.String())
			calls = append(calls, r)
		}
		return false
	})
	d.qualifyNames(n)
	s.SQL = parenthesized(n)
	return s, calls
}

// isPortable reports whether every interface can compute a default.
func isPortable(n *sqltree.Node) bool {
	tree, err := parse.Expr(n.String())
	if err == nil {
		_, err = expr.Compile(expr.Rewrite(tree, func(n expr.Node) expr.Node {
			if f, ok := n.(expr.Call); ok && slices.Contains([]funckind.FunctionKind{funckind.Clock, funckind.Caller, funckind.Random}, builtin.FunctionKindOf(f.Name)) {
				return expr.Literal{}
			}
			return n
		}), nil)
	}
	return err == nil
}

// isExtended reports whether a translation needs expr.Extend. The catalog cannot guess its source.
func isExtended(n *sqltree.Node) bool {
	return n.Contains(func(n *sqltree.Node) bool {
		return n.Is(sqltree.Lambda) || n.IsCall(parse.RecordFunction) || n.Is(sqltree.Call) && builtin.IsExtended(n.Text)
	})
}

// generation returns the placeholder of the expression of a generated column.
func (d *definer) generation(n *pg.Node, column string) *pg.Node {
	var node *sqltree.Node
	functions := caller{d.analyzer}.functionsIn(func() { node, _ = d.value(n, column) })
	t := d.pick(d.scope.columns, column, -1).Type
	exact := d.staging.guard.Apply(numerics{d.analyzer}.stored(typed{Node: node, Type: t}, t, nil).Node)
	exact = numerics{d.analyzer}.unrounded(exact)
	if len(functions) == 0 && exact == node && !isExtended(node) {
		return d.placeholder(node)
	}
	return d.withSource(exact, n)
}
