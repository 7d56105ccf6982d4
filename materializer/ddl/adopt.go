package ddl

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/validate"
)

// Adoption rebuilds table definitions from their copies, for a catalog that can never catch up.
type Adoption struct {
	Mutations []mutation.Mutation
	Changes   []string // for the operator

	edit *Editor
	now  int64
}

// Adopt plans the Adoption of copies, which are ordered by ID. now is in microseconds.
func Adopt(c *catalog.Catalog, copies []catalog.NewerCopy, now int64) (*Adoption, error) {
	a := &Adoption{edit: Edit(c), now: now}
	gone := func(n catalog.NewerCopy) bool {
		return n.Table == nil || n.Table.FilledBy != 0 || n.Table.Dropped != nil
	}
	for _, n := range copies { // first, because other tables may have taken their names
		if old := a.edit.Catalog.TableByID(n.ID); old != nil && gone(n) {
			a.report("%s is removed, because its Raft group has dropped it; a copy of its rows in a lagging group is lost too", old.QualifiedName())
			if err := a.edit.DropTable(old, true).Apply(); err != nil {
				return nil, fmt.Errorf("drop %s: %w", old.QualifiedName(), err)
			}
		}
	}
	for _, n := range copies {
		var err error
		switch old := a.edit.Catalog.TableByID(n.ID); {
		case old != nil && validate.Derived(a.edit.Catalog, n.Table) != nil:
			err = a.edit.DropTable(old, true).Apply()
		case old != nil:
			err = a.alter(old, *n.Table)
		case c.DroppedTable(n.ID) != nil && gone(n):
			err = a.edit.removeDropped(n.ID).Apply()
		case c.DroppedTable(n.ID) != nil:
			err = a.create(*n.Table)
		case c.WasAssigned(n.ID): // dropped above
		case gone(n):
			err = a.reserve(n.ID)
		case validate.Derived(a.edit.Catalog, n.Table) != nil:
			a.reportRemovedDerived(n.Table)
			err = a.reserve(n.ID)
		default:
			err = a.create(*n.Table)
		}
		if err != nil {
			return nil, fmt.Errorf("rebuild the definition of table %d: %w", n.ID, err)
		}
	}
	if err := a.removeOutdatedPolicies(c, copies); err != nil {
		return nil, fmt.Errorf("remove outdated policies: %w", err)
	}
	for _, v := range c.StoredViews() {
		if a.edit.Catalog.StoredView(v.Namespace, v.Name) == nil {
			a.reportRemoved(v)
		}
	}
	for _, t := range c.DerivedTables() {
		if a.edit.Catalog.TableByID(t.ID) == nil {
			a.reportRemovedDerived(t)
		}
	}
	a.Mutations = a.edit.mutations
	return a, nil
}

func (a *Adoption) reportRemovedDerived(t *catalog.Table) {
	a.report("the %s %s is removed with its rows and grants; its query was %s", t.Noun(), t.QualifiedName(), t.Derived.Generations()[0].Query)
}

func (a *Adoption) report(format string, args ...any) {
	a.Changes = append(a.Changes, fmt.Sprintf(format, args...))
}

// reportRemoved describes a view so that the operator can create it again.
func (a *Adoption) reportRemoved(v *catalog.StoredView) {
	a.report("the view %s is removed with its grants, because a table that it reads has changed: owner %q, columns %q, default schema %q, AS %s",
		v.QualifiedName(), v.Owner, v.ColumnNames(), v.Home, v.Query)
	for _, u := range v.Uses {
		a.report("%s used only the columns %q of %s; expand * and qualify names so that a new view uses no others", v.QualifiedName(), u.Columns, u)
	}
}

// reserve keeps the ID of a dropped table from being assigned again.
func (a *Adoption) reserve(id log.TableID) error {
	return a.edit.putVersion(id, &row.Schema{Version: 1}, a.now).Apply()
}

func (a *Adoption) create(t catalog.Table) error {
	if !a.edit.Catalog.HasNamespace(t.Namespace) {
		a.edit.CreateNamespace(t.Namespace, a.now)
	}
	a.resolveNames(&t)
	a.report("%s is recovered without its owner, grants and policies", t.QualifiedName())
	if a.edit.Catalog.DroppedTable(t.ID) != nil {
		_, err := a.edit.RestoreTable(&t, a.now)
		return err
	}
	return a.edit.putTable(mutation.Insert, &t, t.Versions, a.now).Apply()
}

func (a *Adoption) alter(old *catalog.Table, t catalog.Table) error {
	a.resolveNames(&t)
	a.report("%s is recovered with its latest definition, but with older grants", t.QualifiedName())
	for _, column := range old.Schema().Columns {
		if i := t.Schema().ColumnByID(column.ID); i < 0 {
			a.report("the former column %q of %s was dropped", column.Name, old.QualifiedName())
		} else if name := t.Schema().Columns[i].Name; name != column.Name {
			a.report("the former column %q of %s is now called %q", column.Name, old.QualifiedName(), name)
		}
	}
	if t.Name != old.Name {
		a.report("the former table %s is now called %s", old.QualifiedName(), t.Name)
		if err := a.edit.dropDependents(old.QualifiedName(), true).Apply(); err != nil {
			return err
		}
		if err := a.edit.RenameTable(old, t.Name, a.now).Apply(); err != nil {
			return err
		}
	}
	if err := Edit(a.edit.Catalog).ReplaceTable(&t, a.now).Err(); problem.Is(err, problem.DependentObjects) {
		if err := a.edit.dropDependents(t.QualifiedName(), true).Apply(); err != nil {
			return err
		}
	}
	return a.edit.ReplaceTable(&t, a.now).Apply()
}

// resolveNames renames t and its indexes if their names still belong to other objects. It also
// removes the defaults whose sequences the catalog lacks.
func (a *Adoption) resolveNames(t *catalog.Table) {
	c := a.edit.Catalog
	if other := c.TableNamed(t.Namespace, t.Name); c.HasName(t.Namespace, t.Name) && (other == nil || other.ID != t.ID) {
		name := fmt.Sprintf("recovered_%d", t.ID)
		a.report("the latest %s is renamed to %s, because an older object has its name", t.QualifiedName(), name)
		t.Name = name
	}
	t.Keys = slices.Clone(t.Keys)
	for i, k := range t.Keys {
		if other, _ := c.Index(t.Namespace, k.Name); k.IsUnique() && other != nil && other.ID != t.ID {
			t.Keys[i] = new(*k)
			t.Keys[i].Name = fmt.Sprintf("recovered_%d_%d", t.ID, k.ID)
		}
	}
	next := t.Schema().Next()
	if lost := dropDefaults(next, func(id string) bool { return c.SequenceByID(id) == nil }); lost != nil {
		a.report("the columns %q of %s have lost their sequences and have no default", lost, t.QualifiedName())
		t.Versions = append(slices.Clip(t.Versions), next)
	}
	t.Indexes = slices.Clone(t.Indexes)
	for i, ix := range t.Indexes {
		if other, _ := c.Index(t.Namespace, ix.Name); other != nil && other.ID != t.ID {
			renamed := *ix
			renamed.Name = fmt.Sprintf("recovered_%d_%d", t.ID, ix.ID)
			t.Indexes[i] = &renamed
		}
	}
}

// removeOutdatedPolicies closes the tables whose policies were written for a former definition.
// Policies refer to tables and columns by name, so they could admit other rows now.
func (a *Adoption) removeOutdatedPolicies(before *catalog.Catalog, copies []catalog.NewerCopy) error {
	var changed []*catalog.Table
	for _, n := range copies {
		if t := before.TableByID(n.ID); t != nil && !samePolicyInputs(t, a.edit.Catalog.TableByID(n.ID)) {
			changed = append(changed, t)
		}
	}
	for i := 0; i < len(changed); i++ { // closing a table changes the subqueries that read it
		name := strings.ToLower(sqlquote.Escape(changed[i].Name))
		word := regexp.MustCompile(`(?s)\bfrom\b(.*\W)?` + regexp.QuoteMeta(name) + `(\W|$)`)
		mayRead := func(p *rights.Policy) bool { return word.MatchString(strings.ToLower(p.Using + " " + p.Check)) }
		for _, t := range before.AllTables() {
			if slices.ContainsFunc(before.Rights().Policies(t.ID), mayRead) && !slices.Contains(changed, t) {
				changed = append(changed, t)
			}
		}
	}
	for _, old := range changed {
		if t := a.edit.Catalog.TableByID(old.ID); t != nil {
			if err := a.removePolicies(*t, before.HasRowSecurity(old) || a.edit.Catalog.HasRowSecurity(t)); err != nil {
				return err
			}
		}
	}
	return nil
}

// samePolicyInputs reports whether policies mean the same for old and for t, which may be nil.
func samePolicyInputs(old, t *catalog.Table) bool {
	return t != nil && t.Name == old.Name && len(t.Versions) == len(old.Versions) && t.RowSecurity == old.RowSecurity
}

// removePolicies removes the policies of t. If they were in effect, it closes the table.
func (a *Adoption) removePolicies(t catalog.Table, inEffect bool) error {
	for _, p := range a.edit.Catalog.Rights().Policies(t.ID) {
		a.report("the policy %q of %s may be outdated and is removed: %s", p.Name, t.QualifiedName(), PolicyClauses(p))
	}
	if err := a.edit.RemovePolicies(t.ID).Apply(); err != nil || !inEffect {
		return err
	}
	a.report("%s shows no rows to restricted users until you create its policies again", t.QualifiedName())
	// A view that excludes the rows of t, as with NOT IN, would show more now.
	if err := a.edit.dropDependents(t.QualifiedName(), true).Apply(); err != nil {
		return err
	}
	t.RowSecurity = catalog.RowSecurityEnabled
	return a.edit.ReplaceTable(&t, a.now).Apply()
}

// PolicyClauses returns the part of CREATE POLICY that follows the name of the table.
func PolicyClauses(p *rights.Policy) string {
	kind, command := "PERMISSIVE", strings.ToUpper(p.For.String())
	if p.Restrictive {
		kind = "RESTRICTIVE"
	}
	if p.For&(p.For-1) != 0 {
		command = "ALL"
	}
	text := "AS " + kind + " FOR " + command + " TO " + cmp.Or(sqlquote.Idents(p.To), "public")
	if p.Using != "" {
		text += " USING (" + p.Using + ")"
	}
	if p.Check != "" {
		text += " WITH CHECK (" + p.Check + ")"
	}
	return text
}
