package define

import (
	"cmp"
	"context"
	"reflect"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/parse"
)

// columnType resolves the name of a column's type. Unlike that of a cast, it may need a datum.Alias.
func (s *statement) columnType(t datum.Type) (datum.Type, error) {
	resolved, err := s.ResolveType(t)
	if err == nil {
		return resolved, nil
	}
	c, name := s.Catalog(s.Materializer), t.BaseEnum()
	namespace := cmp.Or(name.Namespace, s.Namespace)
	o, defined := c.Types().UserType(namespace, name.Name)
	switch builtin := pgvalue.Named(name.Name); {
	case o != nil && authorize.For(c, s.Caller).SeesObject(o):
		resolved = defined.Type
	case (builtin.IsAliased() || builtin.IsIdentifier()) && (name.Namespace == "" || name.Namespace == "pg_catalog"):
		resolved = builtin.Stored()
	case c.HasName(namespace, name.Name) && authorize.For(c, s.Caller).SeesName(namespace, name.Name):
		return t, problem.New(problem.Unsupported, "a column cannot have the row type of a relation").At(name.Position).WithHint("use CREATE TYPE ... AS")
	default:
		return t, err
	}
	if t.Elem != nil && resolved.Domains() != nil {
		return t, problem.New(problem.Unsupported, "an array of a domain is not supported").At(name.Position)
	}
	for ; t.Elem != nil; t = *t.Elem {
		resolved = datum.ListType(resolved)
	}
	return resolved, nil
}

// reformats reports whether a type change needs other canonical texts.
func reformats(from, to datum.Type) bool { return to.Format() != nil && !to.Format().Is(from.Format()) }

// columnDefault returns the default of a column, or else that of its domain.
func (s *statement) columnDefault(c parse.ColumnDef) (d *row.Default, err error) {
	if c.Type.Domains() == nil || isGenerated(c) {
		return s.ownDefault(c)
	}
	if c.Default != nil { // even NULL overrides the domain
		d, err = s.ownDefault(c)
		return cmp.Or(d, &row.Default{Literal: datum.AppendValue(nil, datum.Value{})}), err
	}
	c, inherited := s.withDomainDefault(c)
	if d, err = s.ownDefault(c); d != nil {
		d.OfDomain, d.Source = true, inherited
	}
	return d, err
}

// withDomainDefault gives a column that has no default that of its domain, whose source it also returns.
func (s *statement) withDomainDefault(c parse.ColumnDef) (parse.ColumnDef, *expr.Source) {
	t, _ := s.columnType(c.Type) // its user reports an unknown type
	domains := t.Domains()
	if domains == nil || c.Default != nil {
		return c, nil
	}
	_, u := s.Catalog(s.Materializer).Types().UserType(domains[0].Namespace, domains[0].Name)
	if u == nil || u.Default == nil {
		return c, nil
	}
	c.Default, _ = expr.Decode(u.Default.Expr) // the server has encoded it
	if source := u.Default.Source; source != nil && source.Called {
		c.Source = source
	}
	return c, u.Default.Source
}

// inheritChecks is ddl.Alteration.InheritChecks, if the table may have the types of its columns.
func (s *statement) inheritChecks(ctx context.Context, c *catalog.Catalog, a *ddl.Alteration) (unproven []string, _ error) {
	t := a.Table()
	if t.Derived != nil {
		return nil, nil
	}
	temporary := func(part datum.Type) bool {
		return part.Alias != nil && identity.IsTemporary(part.Alias.Namespace) && part.Alias.Namespace != t.Namespace
	}
	for _, column := range t.Schema().Columns {
		if !column.Type.HasAlias() && !parse.IsGrownNumeric(column.Type) {
			continue
		}
		if column.Type.Contains(temporary) {
			return nil, problem.New(problem.Unsupported, "a permanent table cannot use a temporary type")
		}
		version := feature.Routines
		if column.Type.Contains(isNewAlias) {
			version = feature.Conversions
		}
		if err := s.Writer.Require(ctx, version, "a column of type "+column.Type.Declared()); err != nil {
			return nil, err
		}
	}
	if err := checkFoldedKeys(t); err != nil {
		return nil, err
	}
	return a.InheritChecks(c)
}

// isNewAlias reports whether t is one of the built-in types that came with feature.Conversions.
func isNewAlias(t datum.Type) bool {
	return t.Alias != nil && t.Alias.Namespace == "" && slices.Contains([]string{"interval", "jsonpath", "citext"}, t.Alias.Name)
}

// followDomains gives the columns the current constraints and defaults of their domains.
func (a *alteration) followDomains(ctx context.Context, c *catalog.Catalog) error {
	for _, column := range a.Schema().Columns {
		if column.Type.Domains() == nil || column.Generated != nil || column.Default != nil && !column.Default.OfDomain {
			continue
		}
		d, err := a.columnDefault(parse.ColumnDef{Name: column.Name, Type: column.Type})
		if err == nil && !reflect.DeepEqual(d, column.Default) {
			err = a.SetDefault(column.Name, d)
		}
		if err != nil {
			return err
		}
	}
	unproven, err := a.inheritChecks(ctx, c, a.Alteration)
	a.unproven = append(a.unproven, unproven...)
	return err
}

// keepingScales lets a plain NUMERIC column that has grown in release 0.4 keep its decimal places if it is
// given that type again.
func keepingScales(t *catalog.Table, actions []parse.Alteration) []parse.Alteration {
	actions = slices.Clone(actions)
	for i, a := range actions {
		if t == nil || a.Kind != parse.SetType {
			continue
		}
		if place, ok := t.Schema().Column(a.Name); ok && t.Schema().Columns[place].Type.GrownFrom(actions[i].Column.Type) {
			actions[i].Column.Type = t.Schema().Columns[place].Type
		}
	}
	return actions
}

// hasLongValues reports whether a column has values with more decimal places than its type. A cast on reading
// would not give them the same value in every index and file.
func (s *statement) hasLongValues(t *catalog.Table, name string) bool {
	column, _, missing := visibleColumn(t.Schema(), name)
	return missing == nil && s.Extents(s.Materializer).Of(t)[column.ID].IsLong()
}
