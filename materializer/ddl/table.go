package ddl

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/catalogstore"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/validate"
)

// CreateTable plans CREATE TABLE, and returns the new table with the Result. It replaces def.ID and
// def.Created, and assigns column IDs if all of them are zero. Kind defaults to Shared, and
// Partitions to DefaultPartitions. It does not modify def.
func (e *Editor) CreateTable(def *catalog.Table, now int64) (*catalog.Table, []mutation.Mutation, error) {
	t := def.Copy()
	t.ID, t.Created, t.FormerNames, t.Versions = nextID(e.Catalog, def, now), now, nil, nil
	t.Kind, t.Partitions = cmp.Or(t.Kind, catalog.Shared), cmp.Or(t.Partitions, catalog.DefaultPartitions)
	for _, s := range def.Versions {
		t.Versions = append(t.Versions, numberColumns(s))
	}
	if err := e.check(checkNewTable(e.Catalog, t)).err; err != nil {
		return nil, nil, err
	}
	t.Prepare()
	all, err := e.putTable(mutation.Insert, t, t.Versions, now).Result()
	return t, all, err
}

func checkNewTable(c *catalog.Catalog, t *catalog.Table) error {
	if err := validate.CostOfChecks(t); err != nil {
		return err
	}
	switch err := cmp.Or(validate.Table(t), c.CheckNamespace(t.Namespace), validate.NoSequence(c, t.Namespace, t.Name)); {
	case err != nil:
		return err
	case t.Namespace == catalog.SystemNamespace:
		return problem.New(problem.Forbidden, "the schema %q belongs to the server", catalog.SystemNamespace)
	case c.TableNamed(t.Namespace, t.Name) != nil:
		return problem.New(problem.DuplicateTable, "table %s already exists", t.QualifiedName())
	case c.StoredView(t.Namespace, t.Name) != nil:
		return problem.New(problem.DuplicateTable, "%s is a view", t.QualifiedName())
	}
	return nil
}

// CreateHidden is CreateTable for a table that is hidden from users. The table is called name until
// node either drops it, or has filled it and gives it the name of def with RenameTable.
func (e *Editor) CreateHidden(def *catalog.Table, node log.NodeID, name string, now int64) (*catalog.Table, []mutation.Mutation, error) {
	if _, _, err := Edit(e.Catalog).CreateTable(def, now); err != nil {
		return nil, nil, e.check(err).err
	}
	hidden := *def
	hidden.Name, hidden.FilledBy = name, node
	return e.CreateTable(&hidden, now)
}

// putTable writes t to system.tables and the versions to system.schema_history.
func (e *Editor) putTable(op mutation.Op, t *catalog.Table, versions []*row.Schema, now int64) *Editor {
	values, err := catalogstore.EncodeDefinition(t)
	if err != nil {
		return e.check(err)
	}
	e.put(op, catalog.SystemTables, values...)
	for _, s := range versions {
		e.putVersion(t.ID, s, now)
	}
	return e
}

func (e *Editor) putVersion(id log.TableID, s *row.Schema, now int64) *Editor {
	return e.put(mutation.Insert, catalog.SystemSchemaHistory,
		datum.IntOf(datum.BigInt, int64(id)), datum.IntOf(datum.Integer, int64(s.Version)), e.encode(s), datum.IntOf(datum.TimestampTZ, now))
}

// DropTable plans DROP TABLE. The rows are removed when the mutations are applied. The log removes
// the table's segments, and the flusher removes its Parquet files and their manifest. Without
// cascade, it is an error if another object depends on the table.
func (e *Editor) DropTable(t *catalog.Table, cascade bool) *Editor {
	if t.ID < catalog.FirstUserTable {
		return e.check(problem.New(problem.Forbidden, "%s belongs to the server and cannot be dropped", t.QualifiedName()))
	}
	e.dropDependents(t.QualifiedName(), cascade).sealDeadLetters(t).DropForeignKeys(e.Catalog.OtherReferrers(t.ID), cascade)
	return e.DropUsers(catalog.Use{Table: t.ID}, cascade).removeTable(t).DropSequences(e.Catalog.SequencesOf(t), cascade)
}

// DropUnusedTopic drops t unless its definition changes first.
func (e *Editor) DropUnusedTopic(t *catalog.Table) *Editor {
	all, err := Edit(e.Catalog).DropTable(t, false).Result()
	for i := range all {
		if all[i].Partition.Table == catalog.SystemTables {
			all[i].Version = int64(t.DefinedAt())
		}
	}
	return e.Add(all, err)
}

// removeTable removes t, the privileges on it, and its staging topic.
func (e *Editor) removeTable(t *catalog.Table) *Editor {
	e.removeWithoutStaging(t)
	if staging := e.Catalog.Topics().StagingOf(t); staging != nil {
		e.removeTable(staging)
	}
	return e
}

func (e *Editor) removeWithoutStaging(t *catalog.Table) *Editor {
	return e.removeObjects(e.Catalog.Objects().On(t.ID)...).removeRightsOn(t.Object()).removeTableRow(t)
}

func (e *Editor) removeTableRow(t *catalog.Table) *Editor {
	e.remove(catalog.SystemTables, datum.TextOf(t.Namespace), datum.TextOf(t.Name))
	e.last().Where = columnEquals("id", datum.IntOf(datum.BigInt, int64(t.ID)))
	return e
}

// ExpectUnchanged makes the batch fail if the definition of t has been replaced.
func (e *Editor) ExpectUnchanged(t *catalog.Table) *Editor {
	m := e.removeTableRow(t).last()
	m.Op, m.Version = mutation.Check, int64(t.DefinedAt())
	return e
}

// ReplaceTable plans ALTER TABLE. t replaces the table of the same name, and may have different
// options or constraints, or additional schema versions. Its Revision is ignored.
func (e *Editor) ReplaceTable(t *catalog.Table, now int64) *Editor {
	c := e.Catalog
	old, err := c.Table(t.Namespace, t.Name)
	if hidden := c.TableByID(t.ID); t.FilledBy != 0 && hidden != nil {
		old = hidden
	} else if err != nil {
		return e.check(err)
	}
	t = t.Copy()
	t.Revision = old.Revision + 1
	if err := checkAlterable(old, t); err != nil {
		return e.check(err)
	}
	if err := validate.Replacement(old, t); err != nil {
		return e.check(err)
	}
	// A column that is dropped and added again is a different column.
	var kept []string
	for _, column := range t.Schema().Columns {
		if i := old.Schema().ColumnByID(column.ID); i >= 0 && old.Schema().Columns[i].Name == column.Name {
			kept = append(kept, column.Name)
		}
	}
	e.check(validate.ViewColumns(c, t.QualifiedName(), kept), validate.SourceTypes(c, old, t), checkColumnUsers(c, old, t))
	e.putTable(mutation.Upsert, t, t.Versions[len(old.Versions):], now)
	for _, g := range c.Rights().GrantsOn(t.Object()) {
		if g.Column != 0 && g.Column != rights.ColumnMarker && t.Schema().ColumnByID(g.Column) < 0 {
			e.removeGrants(g)
		}
	}
	return e
}

// SetAbandoned sets or clears catalog.Table.Abandoned, unless the table already has that value. It calls
// Apply before and after the change, so t may be an earlier definition. Setting the mark requires
// feature.Conversions.
func (e *Editor) SetAbandoned(t *catalog.Table, abandoned bool) *Editor {
	if e.Apply() != nil {
		return e
	}
	current := e.Catalog.TableByID(t.ID)
	switch {
	case current == nil:
		return e.check(validate.ConcurrentChange("%s was dropped at the same time", t.QualifiedName()))
	case current.Abandoned == abandoned:
		return e
	}
	next := current.Copy()
	next.Abandoned = abandoned
	return e.check(e.ReplaceTable(next, 0).Apply()) // only schema versions have a time
}

func checkAlterable(old, next *catalog.Table) error {
	if old.ID < catalog.FirstUserTable {
		return problem.New(problem.Forbidden, "%s belongs to the server and cannot be altered", old.QualifiedName())
	}
	return validate.Table(next)
}

// RenameTable renames t within its namespace, and keeps the privileges on it. Renaming a hidden table
// makes it visible.
func (e *Editor) RenameTable(t *catalog.Table, name string, now int64) *Editor {
	return e.rename(t, renamed(t, name, now), now)
}

func renamed(t *catalog.Table, name string, now int64) *catalog.Table {
	next := t.Copy()
	next.Name, next.Revision, next.FilledBy, next.FormerNames = name, t.Revision+1, 0, namesUntil(t, now)
	return next
}

// rename replaces t with a definition that has another qualified name.
func (e *Editor) rename(t, next *catalog.Table, now int64) *Editor {
	e.check(checkAlterable(t, next))
	if e.Catalog.HasName(next.Namespace, next.Name) {
		return e.check(problem.New(problem.DuplicateTable, "table %s already exists", next.QualifiedName()))
	}
	if err := validate.Unused(e.Catalog, t.QualifiedName()); err != nil {
		return e.check(problem.As(err).WithHint("drop the view first, and create it again with the new name"))
	}
	return e.putTable(mutation.Insert, next, nil, now).removeTableRow(t).sealDeadLetters(t)
}

// sealDeadLetters keeps the dead letters of t protected when t is renamed or dropped. If t hides them
// from any role, their topic gets row security without a policy.
func (e *Editor) sealDeadLetters(t *catalog.Table) *Editor {
	for _, topic := range e.Catalog.Topics().DeadLetterTopicsOf(t) {
		if authorize.HidesDeadLetters(e.Catalog, t, topic) {
			sealed := *topic
			sealed.RowSecurity = catalog.RowSecurityEnabled
			e.ReplaceTable(&sealed, 0) // only schema versions have a time
		}
	}
	return e
}

// numberColumns returns a copy of s whose columns have IDs.
func numberColumns(s *row.Schema) *row.Schema {
	n := &row.Schema{Version: s.Version, Columns: slices.Clone(s.Columns), Key: slices.Clone(s.Key), Conversion: s.Conversion}
	if slices.ContainsFunc(n.Columns, func(c row.Column) bool { return c.ID != 0 }) {
		return n
	}
	for i := range n.Columns {
		n.Columns[i].ID = uint32(i + 1)
	}
	return n
}

// maxFormerNames bounds Table.FormerNames, which keeps the first name and the latest ones.
const maxFormerNames = 16

// namesUntil returns the former names of t after a rename at the time now.
func namesUntil(t *catalog.Table, now int64) []catalog.FormerName {
	from := t.NamedAt()
	all := append(slices.Clone(t.FormerNames), catalog.FormerName{Name: t.Name, From: from, Until: max(now, from+1)})
	if len(all) > maxFormerNames {
		all = slices.Delete(all, 1, 2)
	}
	return all
}
