package rebind

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/pgsql"
	"kalamlog.dev/kalam/query/read"
)

// EnumLabel returns the renaming of a label in all uses of an enum of c. replace must put another enum with the
// same name in its place, and convert its columns. No view or policy uses the enum meanwhile.
func EnumLabel(c *catalog.Catalog, e *datum.Enum, from, to string, replace func() error) *Label {
	l := &Label{Names: map[string]string{from: to}, Convert: replace, whole: e, tables: c.Types().TablesWith(e)}
	l.constants = &pgsql.RenamedLabel{Constant: l.renamed, Before: c, Both: sync.OnceValue(func() *catalog.Catalog {
		both, err := e.WithLabel(to, len(e.Labels))
		d := ddl.Edit(c)
		if err != nil || d.PutEnum(both, 0).Apply() != nil {
			return c // the enum is full; a definition that keeps the old label refuses the change
		}
		return d.Catalog
	})}
	return l
}

// replacesEnum reports whether the change is an EnumLabel.
func (change Change) replacesEnum() bool { return change.Label != nil && change.Label.whole != nil }

func (l *Label) enumColumns() (all []read.TypeChange) {
	for _, t := range l.tables {
		for _, c := range t.Schema().Columns {
			if l.whole.Is(c.Type.BaseEnum()) {
				all = append(all, read.TypeChange{Namespace: t.Namespace, Name: t.Name, Column: c.Name})
			}
		}
	}
	return all
}

// namesEnum reports whether SQL in Kalam's dialect has a cast to an enum. home is the schema of unqualified names.
func namesEnum(sql, home string, e *datum.Enum) bool { return len(castsTo(sql, home, e)) > 0 }

func castsTo(sql, home string, e *datum.Enum) []parse.TypeUse {
	return slices.DeleteFunc(parse.TypeUses(sql), func(use parse.TypeUse) bool {
		return use.Name.Name != e.Name || cmp.Or(use.Name.Namespace, home) != e.Namespace
	})
}

// isNamedBy reports whether a view names the enum that the change replaces.
func (change Change) isNamedBy(v *catalog.StoredView) bool {
	if !change.replacesEnum() {
		return false
	}
	e := change.Label.whole
	return namesEnum(v.Query, v.Home, e) || v.Table != nil && slices.ContainsFunc(v.Table.EnumCopies(), e.Is) ||
		slices.ContainsFunc(v.Columns, func(c catalog.ViewColumn) bool { return c.Enum == e.String() })
}

// castingPolicies returns the policies that name the enum that the change replaces.
func (change Change) castingPolicies(c *catalog.Catalog) []Dependent {
	if !change.replacesEnum() {
		return nil
	}
	return slices.DeleteFunc(All(c), func(d Dependent) bool {
		e, p := change.Label.whole, d.Policy
		return p == nil || !namesEnum(p.Using, p.Schema, e) && !namesEnum(p.Check, p.Schema, e)
	})
}

// emptyViews replaces plain views with ones that read nothing, and keep only the names of their columns.
func emptyViews(d *ddl.Editor, views []*catalog.StoredView) {
	for _, v := range views {
		if v.Table != nil {
			continue
		}
		empty := *v
		empty.Query, empty.Uses, empty.Columns = "SELECT NULL", nil, nil
		for _, c := range v.Columns {
			empty.Columns = append(empty.Columns, catalog.ViewColumn{Name: c.Name, Source: c.Source, Type: "TEXT"})
		}
		d.CreateView(&empty, true, v.Created)
	}
}

// relabeledView returns the query of a view in Kalam's dialect for an EnumLabel. Binding does not check its labels.
// A constant therefore needs a cast to the enum, or a comparison with a name whose columns agree in being of it.
func (r *rebinder) relabeledView(v *catalog.StoredView) (string, error) {
	l := r.change.Label
	casts := castsTo(v.Query, v.Home, l.whole)
	return l.apply(v.Query, func(constant parse.Token, column string) (isLabel, known bool) {
		if slices.ContainsFunc(casts, func(use parse.TypeUse) bool {
			return use.Start >= constant.End && slices.Contains([]string{"::", "as"}, strings.ToLower(strings.TrimSpace(v.Query[constant.End:use.Start])))
		}) {
			return true, true
		}
		var isOther bool
		for _, u := range v.Uses {
			for _, name := range u.Columns {
				if strings.EqualFold(name, column) {
					has := slices.Contains(r.columns, read.TypeChange{Namespace: u.Namespace, Name: u.Name, Column: name})
					isLabel, isOther = isLabel || has, isOther || !has
				}
			}
		}
		return isLabel, isLabel != isOther
	})
}
