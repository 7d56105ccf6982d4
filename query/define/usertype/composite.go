package usertype

import (
	"cmp"
	"context"
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgeval"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
)

func relationNames(r *pg.RangeVar) []*pg.Node {
	return []*pg.Node{pg.MakeStrNode(r.Schemaname), pg.MakeStrNode(r.Relname)}
}

func (s definer) createComposite(ctx context.Context, st *pg.CompositeTypeStmt) error {
	return s.create(ctx, catalog.CompositeObject, relationNames(st.Typevar), func(u *catalog.UserType) (err error) {
		for _, n := range st.Coldeflist {
			err = cmp.Or(err, s.addField(u.Type.Alias, n.GetColumnDef()))
		}
		return cmp.Or(err, checkFields(u.Type))
	})
}

func (s definer) addField(a *datum.Alias, def *pg.ColumnDef) error {
	t, err := s.storedType(def.TypeName, def.CollClause)
	a.Fields = append(a.Fields, datum.AliasField{Name: def.Colname, Type: t})
	return err
}

// maxParts bounds the types within a composite type, which has copies of them all.
const maxParts = 1600

func checkFields(t datum.Type) error {
	a, parts := t.Alias, 0
	if len(a.Fields) == 0 || t.Contains(func(datum.Type) bool { parts++; return parts > maxParts }) {
		return problem.New(problem.Unsupported, "a composite type needs 1 to %d fields, including nested ones", maxParts)
	}
	for i, f := range a.Fields {
		switch first, _ := fieldNamed(a, f.Name); {
		case first != i:
			return problem.New(problem.DuplicateColumn, "column %q specified more than once", f.Name)
		case f.Type.Mentions(a.Namespace, a.Name):
			return problem.New(problem.InvalidDefinition, "composite type %s cannot be made a member of itself", a.Name)
		case f.Type.Domains() != nil:
			return problem.New(problem.Unsupported, "field %q cannot have a domain", f.Name).WithHint("use its base type")
		}
	}
	return pgeval.CheckComposite(pgvalue.Of(t))
}

func fieldNamed(a *datum.Alias, name string) (int, error) {
	i := slices.IndexFunc(a.Fields, func(f datum.AliasField) bool { return f.Name == name })
	if i < 0 {
		return i, problem.New(problem.UnknownColumn, "column %q of relation %q does not exist", name, a.Name)
	}
	return i, nil
}

// alterFields changes a composite type of which no column or other type has a copy.
func (s definer) alterFields(ctx context.Context, name *pg.RangeVar, change func(*datum.Alias) error) error {
	return s.alter(ctx, catalog.CompositeObject, relationNames(name), func(o *catalog.Object, u *catalog.UserType) error {
		c := s.View().Catalog
		contains := func(other *catalog.Object) bool { return slices.Contains(other.Uses, catalog.Use{Object: o.ID}) }
		if c.Types().RelationsOfType(o.Namespace, o.Name) != nil || slices.ContainsFunc(c.Types().UserTypes(), contains) {
			return problem.New(problem.Unsupported, "cannot alter type %q because a column or another type uses it", o.Name)
		}
		if err := change(u.Type.Alias); err != nil {
			return err
		}
		return checkFields(u.Type)
	})
}

func (s definer) alterAttributes(ctx context.Context, st *pg.AlterTableStmt) error {
	return s.alterFields(ctx, st.Relation, func(a *datum.Alias) (err error) {
		for _, n := range st.Cmds {
			err = cmp.Or(err, s.alterAttribute(a, n.GetAlterTableCmd()))
		}
		return err
	})
}

func (s definer) alterAttribute(a *datum.Alias, c *pg.AlterTableCmd) error {
	i, err := fieldNamed(a, c.Name)
	switch def := c.Def.GetColumnDef(); {
	case c.Subtype == pg.AlterTableType_AT_AddColumn:
		return s.addField(a, def)
	case i < 0 && c.MissingOk:
		return nil
	case i < 0:
	case c.Subtype == pg.AlterTableType_AT_DropColumn:
		a.Fields = slices.Delete(a.Fields, i, i+1)
	default:
		a.Fields[i].Type, err = s.storedType(def.TypeName, def.CollClause)
	}
	return err
}

func (s definer) renameAttribute(ctx context.Context, st *pg.RenameStmt) error {
	return s.alterFields(ctx, st.Relation, func(a *datum.Alias) error {
		i, err := fieldNamed(a, st.Subname)
		if err == nil {
			a.Fields[i].Name = st.Newname
		}
		return err
	})
}
