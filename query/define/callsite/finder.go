package callsite

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/postgres/pgsql"
)

// finder lists the sites of one function.
type finder struct {
	catalog  *catalog.Catalog
	rights   *authorize.Checker
	function string // its identity

	table *catalog.Table // that is being searched
	sites []site
}

func qualified(namespace, name string) string {
	return sqlquote.Ident(namespace) + "." + sqlquote.Ident(name)
}

func (f *finder) find() []site {
	for _, f.table = range f.catalog.Tables() {
		f.policies()
		f.checks()
		f.indexes()
		f.columns()
	}
	for _, f.table = range f.catalog.Tables() { // dropping them earlier would remove their policies and indexes
		f.derived()
	}
	call := strings.ReplaceAll(strings.TrimSuffix(f.function, "}"), "'", "''")
	for _, v := range f.catalog.StoredViews() {
		if strings.Contains(v.Query, call) {
			f.sites = append(f.sites, site{
				name: "view " + v.Name, owned: f.rights.RequireOwner(v.Object()) == nil, drop: "DROP VIEW IF EXISTS " + qualified(v.Namespace, v.Name) + " CASCADE",
			})
		}
	}
	return f.sites
}

// add adds a site in the current table.
func (f *finder) add(s site) {
	s.owner, s.owned = f.catalog.OwnerOf(f.table.Object()), f.rights.RequireOwner(f.table.Object()) == nil
	f.sites = append(f.sites, s)
}

func (f *finder) tableName() string { return qualified(f.table.Namespace, f.table.Name) }

func (f *finder) isIn(s *expr.Source) bool {
	return s != nil && slices.Contains(s.Functions, f.function)
}

func (f *finder) policies() {
	for _, p := range f.catalog.Rights().Policies(f.table.ID) {
		clauses := f.clause(" USING", p.Using) + f.clause(" WITH CHECK", p.Check)
		if name := "POLICY " + sqlquote.Ident(p.Name) + " ON " + f.tableName(); clauses != "" {
			f.add(site{name: "policy " + p.Name + " on table " + f.table.Name, drop: "DROP " + name, renew: "ALTER " + name + clauses})
		}
	}
}

func (f *finder) clause(keyword, stored string) string {
	source, functions := pgsql.InlinedSource(stored)
	if !strings.Contains(functions, f.function) {
		return ""
	}
	return keyword + " (" + pgsql.SourceText(&expr.Source{SQL: source}) + ")"
}

func (f *finder) checks() {
	for _, k := range f.table.Checks {
		if !f.isIn(k.Source) {
			continue
		}
		name := " CONSTRAINT " + sqlquote.Ident(k.Name)
		s := site{name: "constraint " + k.Name + " on table " + f.table.Name, drop: "ALTER TABLE " + f.tableName() + " DROP" + name}
		s.renew, s.stores = s.drop+", ADD"+name+" CHECK ("+pgsql.SourceText(k.Source)+")", k.Source.SQL == "" || k.Comment != ""
		if k.Unproven {
			s.renew += " NOT VALID"
		}
		f.add(s)
	}
}

func (f *finder) indexes() {
	check := func(name string, k *catalog.Key) {
		if k != nil && slices.ContainsFunc(k.Sources, f.isIn) {
			f.add(site{name: "index " + name, drop: "DROP INDEX IF EXISTS " + qualified(f.table.Namespace, name), stores: true})
		}
	}
	for _, k := range f.table.DeclaredKeys() {
		check(k.Name, k)
	}
	for _, ix := range f.table.Indexes {
		check(ix.Name, ix.Declared)
	}
}

func (f *finder) columns() {
	for _, c := range f.table.Schema().Columns {
		name, table, column := "column "+c.Name+" of table "+f.table.Name, "ALTER TABLE "+f.tableName(), " COLUMN "+sqlquote.Ident(c.Name)
		switch {
		case c.Generated != nil && f.isIn(c.Generated.Inlined):
			f.add(site{name: name, drop: table + " DROP" + column + " CASCADE", stores: true})
		case c.Default != nil && f.isIn(c.Default.Source):
			s := site{name: "default value for " + name, drop: table + " ALTER" + column + " DROP DEFAULT"}
			if !c.Default.Source.Called {
				s.renew = table + " ALTER" + column + " SET DEFAULT " + pgsql.SourceText(c.Default.Source)
			}
			f.add(s)
		}
	}
}

func (f *finder) derived() {
	if f.table.Derived == nil {
		return
	}
	for _, g := range []*catalog.Generation{f.table.Derived.Active, f.table.Derived.Next} {
		if g != nil && f.clause("", g.Query) != "" {
			f.add(site{name: "materialized view " + f.table.Name, drop: "DROP MATERIALIZED VIEW IF EXISTS " + f.tableName() + " CASCADE", stores: true})
		}
	}
}
