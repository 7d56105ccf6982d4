package pgsql

import (
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"
	"google.golang.org/protobuf/proto"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/pgeval"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/digits"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/routine/routinedef"
)

// valueScope has the only name that a constraint of a domain can use.
func valueScope(x typed) *scope {
	value := &column{Column: pgvalue.Column{Name: catalog.DomainValue, Type: x.Type}, node: x.Node}
	return &scope{from: from{columns: []*column{value}, sources: []*source{{}}}, clause: "a definition"}
}

// constrain makes x fail unless it satisfies the constraints of a domain.
func (a *analyzer) constrain(x typed, name pgvalue.TypeName) typed {
	var tests []*sqltree.Node
	add := func(test *sqltree.Node, constraint string) {
		tests = append(tests, sqltree.Call.With("pg_domain_check", test, sqltree.String.With(name.Name), sqltree.String.With(constraint)))
	}
	_, own := a.Catalog.Catalog.Types().UserType(name.Namespace, name.Name)
	if own == nil {
		a.fail(-1, problem.UnknownType, "type %q does not exist", name.Name)
	}
	for _, domain := range slices.Backward(own.Type.Domains()) {
		_, u := a.Catalog.Catalog.Types().UserType(domain.Namespace, domain.Name)
		if u.NotNull {
			add(sqltree.Fill("$1 IS NOT NULL", x.Node), "")
		}
		for _, k := range u.Checks {
			add(a.domainCondition(k, x), k.Name)
		}
	}
	if tests == nil {
		return x
	}
	return a.env.Once(typed{Node: onlyIf(sqltree.Chain("AND", tests...), x.Node), Type: x.Type})
}

func (a *analyzer) domainCondition(k catalog.DomainExpression, x typed) *sqltree.Node {
	inner := newAnalyzer("SELECT "+k.SQL, a.Options)
	if formOf(k.Expr) == digits.UnroundedIndex && (numerics{a}).isExact() { // it has the digits of a column's check
		inner.staging.exact, inner.staging.definesExactly = a.staging.exact, true
		defer func() { a.staging.exact = inner.staging.exact }()
	}
	inner.defines, inner.env.Constrain, inner.Embedding = true, nil, nil
	return inner.boolean(firstItem(queryTree(inner.text)), valueScope(x), "CHECK")
}

// TypeDefinition analyzes the parts of a statement that defines a domain or composite type.
type TypeDefinition struct {
	Text string
	Options
}

// Type resolves the type of a field or the base type of a domain. collation may be nil.
func (t TypeDefinition) Type(n *pg.TypeName, collation *pg.CollateClause) (resolved pgvalue.Type, _ error) {
	err := analyzeDefinition(t.Text, t.Options, func(d *definer) {
		d.checkCollation(collation.GetCollname(), collation.GetLocation())
		resolved = d.typeName(n).WithDimensions(len(n.ArrayBounds))
	})
	return resolved, err
}

// Expression translates the default or a constraint of a domain. It sets all but Expr in the first
// result, and returns the translation in Kalam's dialect.
func (t TypeDefinition) Expression(n *pg.Node, base datum.Type, isCheck bool) (x catalog.DomainExpression, sql string, _ error) {
	err := analyzeDefinition(t.Text, t.Options, func(d *definer) {
		d.env.Constrain = nil // constraints could refer to each other
		if hasSubquery(n) {
			d.unsupported(location(n), "a subquery in a domain")
		}
		d.scope = valueScope(typed{Node: sqltree.Name.With(catalog.DomainValue), Type: pgvalue.Of(base.WithoutDomain())})
		var node *sqltree.Node
		if isCheck {
			n = d.inOwnZone(n, func(n *pg.Node) *pg.Node {
				d.withOffsets(!d.env.IsUTC(), func() { node = numerics{d.analyzer}.unrounded(d.condition(n, d.scope, "CHECK")) })
				return n
			})
		} else {
			node, _ = d.translatedDefault(n, catalog.DomainValue)
		}
		if node == nil {
			x, sql = d.calledDomainDefault(n), sqltree.Call.With(pgeval.CalledDefault).String()
			return
		}
		x.Functions = each(d.staging.inlined, func(r *routinedef.Routine) uint32 { return r.ID })
		n = proto.CloneOf(n)
		d.qualifyNames(n)
		sql, x.SQL = node.String(), d.withPublicSchema(parenthesized(n))
		x.Source = when(!isCheck, &expr.Source{SQL: x.SQL, Zone: d.Zone.String(), DateStyle: d.Notation.DateStyle(), IntervalStyle: d.Notation.IntervalStyle()})
	})
	return x, sql, err
}

// calledDomainDefault is calledDefault for a domain.
func (d *definer) calledDomainDefault(n *pg.Node) catalog.DomainExpression {
	source, calls := d.calledDefault(proto.CloneOf(n), catalog.DomainValue)
	x := catalog.DomainExpression{SQL: d.withPublicSchema(source.SQL), Source: &source}
	for _, r := range calls {
		for _, o := range d.Catalog.Catalog.Objects().Named(catalog.RoutineObject, r.Namespace, r.Name) {
			x.Functions = append(x.Functions, when(r.Names(o), []uint32{o.ID})...)
		}
	}
	return x
}

// withPublicSchema spells an expression of a domain as PostgreSQL shows it.
func (d *definer) withPublicSchema(sql string) string {
	return replaceTokens(sql, func(t parse.Token) string {
		switch {
		case t.Is(catalog.DomainValue):
			return "VALUE"
		case t.Name() == catalog.DefaultNamespace && parse.TokenAt(sql, t.End).IsSymbol("."):
			return pgcatalog.Identifier(d.Catalog.Schema(t.Name()))
		}
		return t.Text
	})
}
