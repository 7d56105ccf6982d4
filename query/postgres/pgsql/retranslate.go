package pgsql

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"
	"google.golang.org/protobuf/proto"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
)

// analyzeDefinition runs f, and returns the error with which it fails.
func analyzeDefinition(text string, o Options, f func(*definer)) (err error) {
	defer func() {
		if value := recover(); value != nil {
			failed, _ := value.(failure)
			err = cmp.Or(failed.err, fmt.Errorf("translate a definition: %v", value))
		}
	}()
	d := &definer{analyzer: newAnalyzer(text, o), expressions: map[string]string{}}
	d.defines = true
	f(d)
	return nil
}

// RetranslateCheck translates the source of a constraint for the columns of a row type.
func RetranslateCheck(source *expr.Source, row pgvalue.Type, o Options) (sql string, _ error) {
	err := analyzeDefinition("SELECT "+source.SQL, o, func(d *definer) {
		sql = d.condition(d.recorded(source), scopeOfRow(row), "CHECK").String()
	})
	return sql, err
}

func scopeOfRow(row pgvalue.Type) *scope {
	columns := each(row.Fields, func(f pgvalue.Column) *column { return &column{Column: f} })
	return &scope{from: requalified(from{columns: columns}, "", nil)}
}

// recovered returns an expression on t whose translation is sql. It panics unless it can omit the casts
// that may have been added for the old scale of a plain numeric.
func recovered(kind pgcatalog.DefinitionKind, t *catalog.Table, sql string, o Options) *pg.Node {
	r := &restater{Options: o, Definition: pgcatalog.Definition{
		Kind: kind, SQL: sql, Namespace: t.Namespace, Name: t.Name, Columns: []pgvalue.Column{{Type: pgvalue.Builtin(pgvalue.Text)}},
	}}
	n, s := r.tableScope(r.expression())
	want, least := r.a.expr(n, s).Node, int32(pgvalue.Builtin(pgvalue.Numeric).Held.Scale)
	visit(n, func(t *pg.TypeName) {
		if len(t.Typmods) == 2 && t.Typmods[1].GetAConst().GetIval().GetIval() >= least {
			t.Typmods = nil
		}
	})
	n, s = r.tableScope(parenthesized(n))
	require(r.a.expr(n, s).Node.Equal(want) && len(r.a.staging.inlined) == 0)
	return n
}

// RetranslateGeneration translates a generated column of t for the columns of another row type. Unlike
// shown, exact does not round a value that a plain numeric must refuse.
func RetranslateGeneration(t *catalog.Table, c row.Column, next pgvalue.Type, o Options) (shown, exact string, _ error) {
	err := analyzeDefinition("", o, func(d *definer) {
		var n *pg.Node
		var functions []string
		if source := c.Generated.Inlined; source != nil {
			n, functions = d.recorded(source), source.Functions
		} else {
			n = recovered(pgcatalog.Expression, t, expr.SQL(t.PartNode(catalog.KeyPart{Expr: c.Generated.Source})), o)
		}
		s := scopeOfRow(next)
		to := pgvalue.Column{Name: c.Name, Type: d.pick(s.columns, c.Name, -1).Type}
		to.Type.Domain = nil // the table has its constraints
		require(slices.Equal(functions, caller{d.analyzer}.functionsIn(func() {
			shown, exact = d.must(-1)(d.env.Assign(d.expr(n, s), to)).Node.String(), d.assigned(n, to, s).String()
		})))
	})
	return shown, exact, err
}

// RetranslatePolicy adapts a condition of a policy on t to another catalog. It fails unless it finds a
// source that has the stored translation in the old one.
func RetranslatePolicy(t *catalog.Table, stored string, before, after Options) (sql string, _ error) {
	var n *pg.Node
	before, after = before.forDefinition(stored), after.forDefinition(stored)
	translate := func(d *definer) {
		d.scope = &scope{from: d.table(&pg.RangeVar{Schemaname: t.Namespace, Relname: t.Name})}
		sql = d.policyCondition(proto.CloneOf(n)).String()
	}
	err := analyzeDefinition(stored, before, func(d *definer) {
		if source, _ := InlinedSource(stored); source == "" {
			n = recovered(pgcatalog.Policy, t, stored, before)
		} else {
			n = firstItem(queryTree("SELECT " + source))
		}
		translate(d)
		require(slices.Equal(bareTokens(sql), bareTokens(stored)))
	})
	if err == nil {
		err = analyzeDefinition(stored, after, translate)
	}
	return sql, err
}

// RetranslateView adapts the stored query of a view to another catalog, if it is a translation. It fails
// unless the recorded source has the stored translation in the old one.
func RetranslateView(stored string, materialized bool, before, after Options) (sql string, _ error) {
	old, quoted := cutSource(stored)
	if quoted == "" {
		return stored, nil
	}
	source, _ := strconv.Unquote(quoted) // an empty text fails below
	translate := func(d *definer) {
		d.materializes = materialized
		_, sql = ddlTranslator{d.analyzer}.viewBody(queryTree(source), nil)
		pieces, err := parse.Split(sql)
		require(err == nil)
		sql = pieces[0].Text()
	}
	verify := func(d *definer) {
		translate(d)
		require(strings.TrimSpace(withoutSource(sql)) == strings.TrimSpace(old))
	}
	var err error
	for _, o := range storedForms(stored, before.forDefinition(stored)) {
		if err = analyzeDefinition(source, o, verify); err == nil {
			after = after.in(o.Zone)
			after.narrowColumns = o.narrowColumns || o.release04 // its readers depend on its types
			break
		}
	}
	err = cmp.Or(err, analyzeDefinition(source, after, translate))
	return sql, err
}
