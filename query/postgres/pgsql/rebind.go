package pgsql

import (
	"cmp"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"
	"google.golang.org/protobuf/proto"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/digits"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
)

// Rebinding translates stored definitions again. It finds their sources in the catalog of Before, and
// binds them to that of After.
type Rebinding struct {
	Before, After Options
	// Edit, if not nil, changes the source of a view or policy before it is bound.
	Edit func(source string) (string, error)
	// Label, if not nil, replaces Edit.
	Label *RenamedLabel
	// Labels, if not nil, changes the source of an Expression.
	Labels *Relabeling
}

var errNoSource = problem.New(problem.Unsupported, "its text in PostgreSQL's dialect is unknown")

// Purpose tells where an Expression stands.
type Purpose int

// The purposes of expressions.
const (
	ForCondition Purpose = iota // of a check or a partial index
	ForIndex
	ForDefault
	ForGeneration
)

// Expression is a stored expression of a table.
type Expression struct {
	Purpose Purpose
	Column  string // whose default or generation it is
	Node    expr.Node
	Source  *expr.Source // nil if none was recorded
}

// Expression returns e, which belongs to old, for the types that the columns have in next. An expression
// in Kalam's dialect that has no equivalent in PostgreSQL's is returned as it is.
func (r Rebinding) Expression(old, next *catalog.Table, e Expression) (Expression, error) {
	text := r.sourceOf(old, next, e)
	switch {
	case text == "" && e.Source == nil:
		return e, nil
	case text == "":
		return e, errNoSource
	}
	var sql string
	r.After.roundsQuotients = roundsQuotients(expr.SQL(e.Node))
	err := analyzeDefinition("SELECT "+text, r.After, func(d *definer) {
		d.enter(old, e)
		d.retypeColumns(next)
		sql = d.expressions[lastWord(d.forPurpose(firstItem(queryTree(d.text)), e).GetColumnRef().GetFields())]
	})
	if err != nil {
		return e, err
	}
	bound := Expression{Purpose: e.Purpose, Column: e.Column}
	bound.Node, err = parse.Expr(sql)
	if call, ok := bound.Node.(expr.Call); ok && call.Name == parse.SourceFunction {
		encoded, _ := call.Args[1].(expr.Literal) // see sourced
		bound.Node, err = call.Args[0], json.Unmarshal([]byte(encoded.Value.Str()), &bound.Source)
	}
	if err == nil && e.Source == nil && expr.SQL(bound.Node) == expr.SQL(e.Node) { // it keeps its dialect
		return e, nil
	}
	return bound, err
}

// enter gives d the columns of t and the settings with which e was written.
func (d *definer) enter(t *catalog.Table, e Expression) {
	d.env.LiteralStyle = nil // the literals are not those of the running statement
	d.useColumnsOf(&pg.RangeVar{Schemaname: t.Namespace, Relname: t.Name, Location: -1})
	if e.Source != nil {
		d.useSettings(e.Source)
	}
}

// retypeColumns gives the columns of d the types that they have in next.
func (d *definer) retypeColumns(next *catalog.Table) {
	for _, f := range pgcatalog.RowType(next).Fields {
		if c := d.pick(d.scope.columns, f.Name, -1); c != nil {
			c.Type = f.Type
		}
	}
}

// forPurpose translates n in the place of e, and returns its placeholder.
func (d *definer) forPurpose(n *pg.Node, e Expression) *pg.Node {
	switch e.Purpose {
	case ForCondition:
		return d.withSource(numerics{d.analyzer}.unrounded(d.condition(n, d.scope, "CHECK")), n)
	case ForDefault:
		return d.columnDefault(n, e.Column)
	case ForGeneration:
		return d.generation(n, e.Column)
	case ForIndex:
	}
	return d.withSource(numerics{d.analyzer}.unrounded(d.expr(n, d.scope).Node), n)
}

// sourceOf returns the text of e in PostgreSQL's dialect, or "".
func (r Rebinding) sourceOf(old, next *catalog.Table, e Expression) (text string) {
	_ = analyzeDefinition("", r.Before, func(d *definer) { // text remains empty
		d.enter(old, e)
		var tree *pg.Node
		switch constant, isConstant := e.Node.(expr.Literal); {
		case e.Source != nil && e.Source.SQL != "":
			tree = sourceTree(e.Source, old.Name)
		case isConstant && e.Purpose == ForDefault:
			tree = d.typedConstant(constant.Value, d.pick(d.scope.columns, e.Column, -1).Type)
		default:
			tree = firstItem(queryTree("SELECT " + guessExpression(pgcatalog.Expression, old, expr.SQL(e.Node), r.Before)))
		}
		d.dropIdleCasts(tree, d.scope)
		if r.Labels != nil {
			r.Labels.apply(d, tree, next)
		} else if pinned := proto.CloneOf(tree); e.Purpose != ForGeneration && succeeds(func() { d.pinCasts(pinned, d.scope, d.recast(next)) }) {
			tree = pinned
		}
		text = parenthesized(tree)
	})
	return text
}

func (d *definer) typedConstant(v datum.Value, t pgvalue.Type) *pg.Node {
	if v.IsNull() {
		return firstItem(queryTree("SELECT NULL"))
	}
	return d.castTo(pg.MakeAConstStrNode(string(pgvalue.AppendText(nil, v, &t, d.Zone)), -1), t)
}

// recast returns the columns on which PostgreSQL's implicit casts have another effect in next.
func (d *definer) recast(next *catalog.Table) (names []string) {
	for _, to := range pgcatalog.RowType(next).Fields {
		from := d.pick(d.scope.columns, to.Name, -1)
		if from != nil && from.Type.OID != to.Type.OID && (!from.Type.Held.Kind.IsInteger() || !to.Type.Held.Kind.IsInteger()) {
			names = append(names, to.Name)
		}
	}
	return names
}

// guessExpression returns an expression on t whose translation is sql. It panics if it finds none. The
// constants of a policy get no types, so that they can follow a column that becomes an enum.
func guessExpression(kind pgcatalog.DefinitionKind, t *catalog.Table, sql string, o Options) string {
	r := &restater{Options: o, typesLiterals: kind == pgcatalog.Policy, Definition: pgcatalog.Definition{
		Kind: kind, SQL: digits.Rounded(sql), Namespace: t.Namespace, Name: t.Name, Columns: []pgvalue.Column{{Type: pgvalue.Builtin(pgvalue.Text)}},
	}}
	return r.expression()
}

// Policy returns a translated condition of a policy on t for After, in its own time zone. Its tables must be
// qualified.
func (r Rebinding) Policy(t *catalog.Table, stored string) (string, error) {
	source, before, ok := policySource(t, stored, r.Before)
	if !ok {
		return "", errNoSource
	}
	source, err := r.edited(source, before, func(source string, o Options) error {
		_, err := translatePolicy(t, source, o)
		return err
	})
	if err != nil {
		return "", err
	}
	r.After.roundsQuotients = before.roundsQuotients
	return translatePolicy(t, source, r.After.in(before.Zone))
}

// policySource returns the source of a stored condition, and o in the time zone in which it was translated.
func policySource(t *catalog.Table, stored string, o Options) (source string, _ Options, ok bool) {
	o = o.forDefinition(stored)
	o.roundsQuotients = roundsQuotients(stored)
	source, _ = InlinedSource(stored)
	for _, zone := range zonesOf(stored, o.Zone) {
		if source == "" {
			if succeeds(func() { source = guessExpression(pgcatalog.Policy, t, stored, o.in(zone)) }) {
				return source, o.in(zone), true
			}
		} else if sql, err := translatePolicy(t, source, o.in(zone)); err == nil && slices.Equal(bareTokens(sql), bareTokens(stored)) {
			return source, o.in(zone), true
		}
	}
	return source, o, source != "" // one of its functions may have been replaced
}

func translatePolicy(t *catalog.Table, source string, o Options) (sql string, _ error) {
	err := analyzeDefinition("SELECT "+source, o, func(d *definer) {
		d.scope = &scope{from: d.table(&pg.RangeVar{Schemaname: t.Namespace, Relname: t.Name, Location: -1})}
		sql = d.policyCondition(firstItem(queryTree(d.text))).String()
	})
	return sql, err
}

// bareTokens returns the tokens of a text without its parentheses.
func bareTokens(sql string) (all []string) {
	for t := range parse.Tokens(sql) {
		if !t.IsSymbol("(") && !t.IsSymbol(")") {
			all = append(all, t.Text)
		}
	}
	return all
}

// edited applies Edit or Label to a source that translate accepts with the options o.
func (r Rebinding) edited(source string, o Options, translate func(string, Options) error) (string, error) {
	switch {
	case r.Label != nil:
		o.Catalog = new(*o.Catalog)
		return r.Label.Apply(source, func(variant string, c *catalog.Catalog) bool {
			o.Catalog.Catalog = c
			return translate(variant, o) == nil
		}), nil
	case r.Edit != nil:
		return r.Edit(source)
	}
	return source, nil
}

// IsTranslatedView reports whether the stored query of a view has a source in PostgreSQL's dialect.
func IsTranslatedView(query string) bool {
	_, source := cutSource(query)
	return source != ""
}

// View returns the query of a translated view for After, and the statement that describes its columns. If
// the recorded source is outdated, it guesses one from the result of standalone, which has the stored query
// with qualified names.
func (r Rebinding) View(v *catalog.StoredView, standalone func() (string, error)) (query string, st *Statement, err error) {
	r.Before = r.Before.forDefinition(v.Query)
	source, form, ok := recordedSource(v, r.Before)
	if !ok {
		guesser := &restater{Options: r.Before, materialized: v.Table != nil}
		guesser.Kind = pgcatalog.Query
		if guesser.SQL, err = standalone(); err != nil {
			return "", nil, err
		}
		if !succeeds(func() { source = guesser.query() }) {
			return "", nil, errNoSource
		}
	}
	source, err = r.edited(source, form, func(source string, o Options) error {
		_, _, err := translateView(v, source, o)
		return err
	})
	if err != nil {
		return "", nil, err
	}
	r.After = r.After.in(form.Zone)
	r.After.narrowColumns = form.narrowColumns || form.release04 // its readers depend on its types
	r.After.roundsQuotients, r.After.roundsViews = form.roundsQuotients, form.roundsViews
	return translateView(v, source, r.After)
}

// recordedSource returns the source of a view if its translation, with the options form, is the stored query.
// Earlier releases did not adapt sources to renames.
func recordedSource(v *catalog.StoredView, o Options) (source string, form Options, ok bool) {
	stored, quoted := cutSource(v.Query)
	source, err := strconv.Unquote(quoted)
	if err != nil {
		return "", o, false
	}
	o.roundsViews = !strings.HasPrefix(source, parse.UnroundedViews)
	forms := storedForms(stored, o)
	i := slices.IndexFunc(forms, func(form Options) bool {
		query, _, err := translateView(v, source, form)
		return err == nil && strings.TrimSpace(withoutSource(query)) == strings.TrimSpace(stored)
	})
	return source, forms[max(i, 0)], i >= 0
}

// translateView returns the query that v would store if it were created from source.
func translateView(v *catalog.StoredView, source string, o Options) (query string, _ *Statement, _ error) {
	schema := cmp.Or(when(v.Namespace == o.Catalog.Temporary, "pg_temp"), quote(o.Catalog.Schema(v.Namespace)))
	o.Clock = nil // in a view of release 0.4, 'now' is computed by each execution
	st, err := Translate("CREATE "+when(v.Table != nil, "MATERIALIZED ")+"VIEW "+schema+"."+quote(v.Name)+" AS "+source, o)
	if err != nil {
		return "", nil, err
	}
	batch, err := parse.Batch(st.SQL)
	if err != nil {
		return "", nil, err
	}
	switch created := batch[0].Statement.(type) {
	case parse.CreateView:
		query = created.Query.Text
	case parse.CreateDerived:
		query = created.Query.Of(batch[0].Text)
	}
	return query, st, nil
}
