package pgsql

import (
	"cmp"
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/extent"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/digits"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
)

// numerics applies package digits wherever a number leaves a query: to a column, a routine or the client.
type numerics struct{ *analyzer }

func newExact(o Options, guard *digits.Guard) digits.Exact {
	return digits.Exact{
		IsStored:   guard.IsStored,
		Writes:     !o.BeforeConversions,
		IsVolatile: func(n *sqltree.Node) bool { return pgfunc.IsVolatile(typed{Node: n}) },
		IndexForm: func(namespace, name string) digits.IndexForm {
			return indexForm(o.Catalog.Catalog.TableNamed(namespace, name))
		},
	}
}

// indexForm returns that of a table, which may be nil.
func indexForm(t *catalog.Table) (form digits.IndexForm) {
	if t == nil {
		return digits.NotIndexed
	}
	for _, k := range slices.Concat(t.Keys, each(t.Indexes, t.Declaration)) {
		form = max(form, formOf(k.Where))
		for _, p := range k.Parts {
			form = max(form, formOf(p.Expr))
		}
	}
	return form
}

// formOf returns the form of an optional stored expression.
func formOf(encoded []byte) digits.IndexForm {
	root, err := expr.Decode(encoded)
	if err != nil {
		return digits.NotIndexed
	}
	var rounded, unrounded bool
	expr.Rewrite(root, func(n expr.Node) expr.Node {
		call, _ := n.(expr.Call)
		rounded, unrounded = rounded || digits.IsInexact(call.Name), unrounded || strings.HasPrefix(call.Name, builtin.UnroundedPrefix)
		return n
	})
	readsField := expr.CallsNamed(root, "pg_row_field") // a query would take it as a long number
	return cmp.Or(when(unrounded || readsField && !rounded, digits.UnroundedIndex), when(rounded, digits.RoundedIndex))
}

// indexed returns an expression of an index on a table in the form of its other indexes, so that a condition can
// match them all.
func (a numerics) indexed(n *sqltree.Node, table catalog.ViewUse) *sqltree.Node {
	if n == nil || indexForm(a.Catalog.Catalog.TableNamed(table.Namespace, table.Name)) == digits.RoundedIndex {
		return n
	}
	return a.unrounded(n)
}

// isExact reports whether digits.Exact applies to queries. Stored queries have columns of fixed types.
func (a numerics) isExact() bool {
	return a.staging.definesExactly || !a.defines && !a.stores && (!a.Standing || !a.BeforeConversions)
}

// note is digits.Exact.Note for a value of any type.
func (a numerics) note(x typed) {
	if a.isExact() {
		a.staging.exact.Note(x.Node, x.Type)
	}
}

// widenColumns gives the columns of a table or view that have long values a scale that suits them. If none does,
// or if a view hides which one does, they become long numbers.
func (a numerics) widenColumns(src *source) {
	if a.defines && !a.widens {
		return
	}
	all := a.Catalog.Catalog
	t, v := all.TableNamed(src.relation.Namespace, src.relation.Name), all.StoredView(src.relation.Namespace, src.relation.Name)
	var extents extent.Table
	var e extent.Extent
	if t != nil {
		extents = a.Extents.Of(t)
	} else if v != nil && slices.ContainsFunc(src.columns, func(c *column) bool { return c.Type.Held.MayHaveDigits() }) {
		e = a.Extents.OfView(all, v)
	}
	for i, c := range src.columns {
		if t != nil && i < len(t.Schema().Columns) {
			e = extents[t.Schema().Columns[i].ID]
			if hasOwnScale(c.Type) && c.Type.Held.KeepsDigits() {
				a.staging.exact.NotePlain(c.node)
			}
		}
		if src.digits != nil && i < len(src.digits.Parts) && src.digits.Parts[i] > 0 {
			if e.IsLong() {
				c.Type.Held, _ = e.Holding(c.Type.Held)
			}
			a.note(c.value())
			continue
		}
		if !e.IsLong() || !c.Type.Held.MayHaveDigits() || c.Type.Held.Base().Scale == 0 {
			continue
		}
		held, exact := e.Holding(c.Type.Held)
		if a.staging.readsLong = true; (t != nil || held.KeepsDigits()) && held.Base().Scale > c.Type.Held.Base().Scale {
			if c.Type.Held = held; a.staging.padding == nil {
				a.staging.padding = digits.Padding{}
			}
			a.staging.padding[c.node] = held.Plain().String()
		}
		if (!exact || t == nil) && a.isExact() && c.Type.OID == pgvalue.Numeric {
			a.note(c.value())
			a.staging.exact.NoteLong(c.node, int(e.Places))
		}
	}
}

// widenLike applies widenColumns to the columns of a row that has the types of a table.
func (a numerics) widenLike(row, table []*column) {
	for i, c := range table {
		if t, ok := a.staging.padding[c.node]; ok {
			a.staging.padding[row[i].node] = t
		}
	}
}

// shown returns the result columns of q. One that is a plain numeric column of a table is shown with the scales
// that its values were written with. DuckDB loses these in other places.
func (a numerics) shown(q *query) []pgvalue.Column {
	columns := q.columns()
	for i, t := range q.targets {
		if c := t.column; c != nil && c.of != nil && t.Type.Held.KeepsDigits() && t.Node.Equal(c.node) && !q.distinct && q.set == nil && !a.Standing &&
			a.Catalog.Catalog.TableNamed(c.of.relation.Namespace, c.of.relation.Name) != nil {
			columns[i].Type = columns[i].Type.WithStoredScale()
		}
	}
	return columns
}

// withZeros gives the items of a client's query the trailing zeros of the columns that they read. DuckDB computes
// the items before it sorts, so it would be slower for all the rows that a limit discards. A text is slow anyway.
func (a numerics) withZeros(q *query) *query {
	if a.Embedding != nil || a.BeforeConversions || q.set != nil || q.distinct || len(q.group) > 0 {
		return q
	}
	return a.convert(q, func(_ int, x typed) typed {
		if !hasOwnScale(x.Type) {
			x.Node = a.staging.exact.PrintedWithZeros(x.Node)
		} else if len(q.order) == 0 || q.tail.limit == nil {
			x.Node, x.Type = a.staging.exact.WithZeros(x.Node, x.Type)
		}
		return x
	}, true)
}

// link is digits.Guard.Link for a value of any type.
func (a numerics) link(reference typed, sources ...*sqltree.Node) {
	a.note(reference)
	if reference.Type.Held.Base().Kind == datum.Decimal {
		a.staging.guard.Link(reference.Node, sources...)
	}
}

// stored returns x, which has been converted for a column, in a form that the translation does not round.
// q is the query that has x in its select list, or nil.
func (a numerics) stored(x typed, column pgvalue.Type, q *query) typed {
	refusesDigits := func(t datum.Type) bool { return t.Kind == datum.Decimal && t.Width != 0 }
	if c := x.Constant; c != nil && x.Type.OID == pgvalue.Numeric && x.Type.Held.Scale >= column.Held.AsColumn().Scale && column.Held.KeepsDigits() &&
		strings.HasSuffix(*c, "0") && strings.Contains(*c, ".") && a.isExact() { // the zeros of such a DECIMAL count as padding
		return of(pgvalue.Text, sqltree.String.With(*c))
	}
	if a.ExactNumbers && column.Held.Contains(refusesDigits) {
		if text := spelled(x, q, digits.Stored); text != nil {
			x = of(pgvalue.Text, text)
		}
		scale := cmp.Or(int(column.Held.Base().Scale), datum.FineScale)
		if column.Held.KeepsDigits() && !a.BeforeConversions && !a.release04 { // with feature.Conversions, it refuses no digits
			scale = datum.FineScale
			if a.isExact() {
				scale = datum.MaxPlaces
			}
		}
		a.staging.guard.Store(x.Node, scale)
	}
	if a.isExact() && x.Type.OID == pgvalue.Numeric && column.OID == pgvalue.Numeric && !isFixed(x) {
		n := a.staging.exact.Store(x.Node, column, q == nil && column.Held.KeepsDigits())
		held, plain := x.Type.Held, column.Held.AsColumn()
		if n == x.Node && column.Held.KeepsDigits() && held.Width != 0 && held.Scale > 0 && held.Scale < plain.Scale {
			n = sqltree.ImpliedCast(plain.Plain().String(), n) // the column would keep its padding
		}
		x.Node = n
	}
	return x
}

// protect adds x to the guard of the statement if it has numbers without a declared scale.
func (a numerics) protect(x typed) {
	if t := x.Type.Held.Base(); t.Kind == datum.Decimal && t.Width != 0 {
		a.staging.guard.Store(x.Node, datum.FineScale)
	}
}

// spelled returns the result of spell if x is a number, and if q can have that in its place.
func spelled(x typed, q *query, spell func(*sqltree.Node) *sqltree.Node) *sqltree.Node {
	if x.Type.OID != pgvalue.Numeric {
		return nil
	}
	text := spell(x.Node)
	if text == nil || q == nil {
		return text
	}
	isLost := func(key typed) bool { return x.Node.Contains(key.Node.Equal) && !text.Contains(key.Node.Equal) }
	isGroup := func(key typed) bool {
		return key.Node.Contains(func(n *sqltree.Node) bool { return n.Implied && isLost(typed{Node: n}) })
	}
	isRepeated := func(s pgfunc.Sort) bool { return (s.Node.HasEffects() || pgfunc.IsVolatile(s.Expr)) && isLost(s.Expr) }
	return when(!q.distinct && !slices.ContainsFunc(slices.Concat(q.group, q.distinctOn), isGroup) && !slices.ContainsFunc(q.order, isRepeated), text)
}

// result makes q return the numbers that have their own scales as text, which the driver parses.
func (a numerics) result(q *query) *query {
	spell, isInner := digits.Returned, a.Embedding != nil || a.out.Procedure != nil
	if isInner {
		spell = digits.Passed
	}
	a.out.ForRoutine = isInner
	q = a.convert(q, func(_ int, x typed) typed {
		if text := spelled(x, q, spell); text != nil && !a.stores {
			return typed{Node: text, Type: x.Type.WithOwnScale()}
		}
		if a.Embedding != nil && x.Type.IsArray() {
			a.protect(x)
		}
		return x
	}, true)
	a.widen(q.operation, 0)
	if !isInner || !a.BeforeConversions || q.set != nil { // the common type of a set operation may not hold its columns
		a.staging.exact.Returns = digits.AllColumns
	}
	a.staging.exact.ReturnsArrays = !isInner && q.set == nil && !q.distinct
	return q
}

// live is staging.final for the query of a subscription. Its conditions keep their order, because it has no
// callbacks, and they select the changes that it is sent.
func (a numerics) live(q *query) string {
	g := a.staging
	tree, long := g.exact.Live(g.guard.Apply(q.node()), q.columns())
	a.out.Query = g.padding.Apply(tree)
	return a.out.Query.String() + long.Comment()
}

// longVariable translates a variable of type t whose number is passed as text.
func (a numerics) longVariable(name *sqltree.Node, t pgvalue.Type) typed {
	text := sqltree.Cast.With("TEXT", name)
	if a.BeforeConversions { // a write cannot have long numbers
		t.Held.Width = 1
		return typed{Node: sqltree.Cast.With(t.Held.Plain().String(), text), Type: t}
	}
	return pgfunc.LongVariable(text)
}

// argument returns the value that a callback passes to a routine. A number has the scale with which it
// would be shown.
func (a numerics) argument(x typed) *sqltree.Node {
	if x.Type.OID != pgvalue.Numeric || x.Type.Held.Width == 0 || x.Null {
		return x.Node
	}
	return cmp.Or(when(!a.env.Grouped, digits.Passed(x.Node)), a.coerce(x, pgvalue.Builtin(pgvalue.Text), pgfunc.Explicit, -1).Node)
}

// derived is analyzer.derived for the rows of a function. The subquery returns its numbers as text, and
// each reference converts them, so that the conversion can be bypassed.
func (a numerics) derived(name string, q *query, alias *pg.Alias) from {
	if a.defines || a.stores || a.Standing {
		return a.analyzer.derived(q.nested(), name, q, alias)
	}
	casts := make([]*sqltree.Node, len(q.targets))
	texts := a.convert(q, func(i int, x typed) typed {
		if text := spelled(x, q, digits.Passed); text != nil && x.Node.Implied && x.Node.Arg(0).Is(sqltree.Call) {
			casts[i], x.Node = x.Node, text
		}
		return x
	}, true)
	f := a.analyzer.derived(texts.nested(), name, texts, alias)
	for i, c := range f.sources[0].columns {
		if casts[i] != nil {
			c.node = digits.Held(c.node, casts[i])
		}
	}
	return f
}

// unnested returns the values of a set-returning function in a select list. Those of a user's function pass as
// texts if they have their own scales.
func (a numerics) unnested(c pgfunc.SetColumn) typed {
	call := c.List.Arg(0)
	if !c.List.Is(sqltree.Cast) || call.Target() == "" || !hasOwnScale(c.Type) || !a.isExact() {
		return typed{Node: sqltree.Call.With("unnest", c.List), Type: c.Type}
	}
	text := sqltree.Call.With("unnest", sqltree.Cast.With("TEXT[]", call))
	return typed{Node: digits.Held(text, sqltree.ImpliedCast(c.Type.Held.Plain().String(), call)), Type: c.Type}
}

// heldTexts returns the texts that the columns of numerics.derived convert.
func heldTexts(columns []typed) (texts []typed) {
	for _, x := range columns {
		if text := x.Node.Arg(0).Arg(0); text.Is(sqltree.Path) && x.Node.Implied {
			texts = append(texts, of(pgvalue.Text, text))
		}
	}
	return texts
}

// unrounded applies digits.Unrounded to a definition, unless it must keep an earlier form.
func (a numerics) unrounded(n *sqltree.Node) *sqltree.Node {
	if a.BeforeConversions || a.roundsQuotients {
		return n
	}
	return digits.Unrounded(n)
}

// roundsQuotients reports whether a stored text has a call that digits.Unrounded would replace, and no other.
func roundsQuotients(stored string) (found bool) {
	for t := range parse.Tokens(stored) {
		found = found || t.Kind == parse.TokenWord && digits.IsInexact(t.Text)
	}
	return found && digits.Rounded(stored) == stored
}
