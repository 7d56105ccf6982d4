package validate

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
)

// View verifies that v may be added to the catalog, or may replace the view of the same name.
func View(c *catalog.Catalog, v *catalog.StoredView) error {
	name := v.QualifiedName()
	if err := c.CheckNamespace(v.Namespace); err != nil {
		return err
	}
	if v.Namespace == catalog.SystemNamespace {
		return problem.New(problem.Forbidden, "the schema %q belongs to the server", catalog.SystemNamespace)
	}
	if err := cmp.Or(Name("view", v.Name), NoSequence(c, v.Namespace, v.Name)); err != nil {
		return err
	}
	if t := c.TableNamed(v.Namespace, v.Name); t != nil {
		return problem.New(problem.DuplicateTable, "%s is a %s", name, t.Noun())
	}
	for _, u := range v.Uses {
		if err := checkUse(c, v, u); err != nil {
			return err
		}
	}
	return ViewColumns(c, name, v.ColumnNames())
}

// checkUse verifies that a dependency of v exists and does not itself depend on v.
func checkUse(c *catalog.Catalog, v *catalog.StoredView, u catalog.ViewUse) error {
	below := c.StoredView(u.Namespace, u.Name)
	isUsed := func(o *catalog.StoredView) bool { return o.QualifiedName() == u.String() }
	if isUsed(v) || slices.ContainsFunc(c.DependentViews(v.QualifiedName(), nil), isUsed) {
		return problem.New(problem.InvalidDefinition, "view %s would read from itself through %s", v.QualifiedName(), u)
	}
	var has []string
	switch t := c.TableNamed(u.Namespace, u.Name); {
	case below != nil:
		has = below.ColumnNames()
	case t != nil:
		has = t.Schema().ColumnNames()
	default:
		return ConcurrentChange("%s, which view %s uses, was dropped at the same time", u, v.QualifiedName())
	}
	for _, need := range u.Columns {
		if !slices.Contains(has, need) {
			return ConcurrentChange("column %q of %s, which view %s uses, was dropped at the same time", need, u, v.QualifiedName())
		}
	}
	return nil
}

// Unused returns an error if a view depends on the named table or view, which is about to be
// dropped.
func Unused(c *catalog.Catalog, name string) error {
	for _, v := range c.Dependents() {
		if _, uses := v.UseOf(name); uses {
			return v.Prevents("uses %s", name).WithHint("drop the %s first, or use CASCADE", v.Noun())
		}
	}
	return nil
}

// ViewColumns returns an error if a view uses a column of the named table or view that is not
// in columns.
func ViewColumns(c *catalog.Catalog, name string, columns []string) error {
	for _, v := range c.Dependents() {
		use, _ := v.UseOf(name)
		for _, need := range use.Columns {
			if !slices.Contains(columns, need) {
				return v.Prevents("uses column %q of %s", need, name).
					WithHint("drop the %s first", v.Noun())
			}
		}
	}
	return nil
}

// maxReaders limits the incremental views and queues on one table, and so the work for one write.
const maxReaders = 64

// Derived verifies that everything that t reads exists and does not depend on t.
func Derived(c *catalog.Catalog, t *catalog.Table) error {
	v := t.AsView()
	if v == nil {
		return nil
	}
	for _, u := range v.Uses {
		if err := checkUse(c, v, u); err != nil {
			return err
		}
	}
	for _, s := range t.Sources() {
		source := c.TableByID(s.Table)
		if source == nil || slices.ContainsFunc(s.Columns, func(id int64) bool { return id >= 0 && source.Schema().ColumnByID(uint32(id)) < 0 }) {
			return ConcurrentChange("a source of %s was changed at the same time", t.QualifiedName())
		}
		if others := slices.DeleteFunc(c.Readers(s.Table), func(o *catalog.Table) bool { return o.ID == t.ID }); len(others) >= maxReaders {
			return invalid("%s already has %d materialized views and queues", source.QualifiedName(), maxReaders)
		}
	}
	return nil
}

// SourceTypes rejects the replacement of old by t if a derived table reads a column that changes
// its type. Its own columns keep their types, and a deleted row must retract what it once contributed.
// It allows the growth of a plain NUMERIC, with which release 0.4 has adapted the readers.
func SourceTypes(c *catalog.Catalog, old, t *catalog.Table) error {
	for _, column := range old.Schema().Columns {
		if i := t.Schema().ColumnByID(column.ID); i >= 0 {
			if next := t.Schema().Columns[i].Type; next.Plain().Equal(column.Type.Plain()) || old.HasGrownTo(column.Type, next) {
				continue
			}
		}
		reads := func(s catalog.Source) bool { return s.Table == old.ID && slices.Contains(s.Columns, int64(column.ID)) }
		names := func(u catalog.ViewUse) bool {
			return u.Namespace == old.Namespace && u.Name == old.Name && slices.Contains(u.Columns, column.Name)
		}
		uses := func(g *catalog.Generation) bool {
			return slices.ContainsFunc(g.Sources, reads) || g.Refresh > 0 && slices.ContainsFunc(g.Uses, names)
		}
		for _, reader := range c.DerivedTables() {
			if slices.ContainsFunc(reader.Derived.Generations(), uses) {
				return reader.AsView().Prevents("uses column %q of %s", column.Name, old.QualifiedName()).
					WithHint("drop the %s first", reader.Noun())
			}
		}
	}
	return nil
}

// NoSequence rejects the name of a table or view if a sequence has it.
func NoSequence(c *catalog.Catalog, namespace, name string) error {
	if c.Sequence(namespace, name) != nil {
		return problem.New(problem.DuplicateTable, "%s.%s is a sequence", namespace, name)
	}
	return nil
}

// Membership verifies that member may become a member of role.
func Membership(c *catalog.Catalog, role, member string) error {
	if err := cmp.Or(c.CheckRole(role), c.CheckRole(member)); err != nil {
		return err
	}
	switch {
	case role == rights.Root || role == rights.Everybody || role == rights.Authenticated:
		return problem.New(problem.Forbidden, "role %q has no members that are granted", role).WithHint("ALTER ROLE ... SUPERUSER makes an administrator")
	case c.Rights().IsWithin(role, member):
		return problem.New(problem.InvalidDefinition, "role %q is a member of role %q", role, member).WithHint("roles cannot be members of each other")
	}
	return nil
}
