package catalog

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/materializer/row"
)

// The following methods of Catalog return the mutations that change the catalog. The mutations from
// one call must be proposed as one Batch. If a conflicting change is applied first, the batch is
// rejected with VersionConflict, and the statement is planned again with the newer catalog.

// CreateNamespace returns the mutations of CREATE SCHEMA. now is in microseconds, as in all of
// these methods.
func (c *Catalog) CreateNamespace(name string, now int64) ([]mutation.Mutation, error) {
	if err := checkName("schema", name); err != nil {
		return nil, err
	}
	if c.HasNamespace(name) {
		return nil, problem.New(problem.DuplicateNamespace, "schema %q already exists", name)
	}
	m, err := c.TableByID(SystemNamespaces).RowMutation(mutation.Insert, []expr.Value{expr.TextOf(name), expr.IntOf(expr.TimestampTZ, now)})
	if err != nil {
		return nil, err
	}
	return []mutation.Mutation{m}, nil
}

// DropNamespace returns the mutations of DROP SCHEMA. With cascade, they also drop the contents of
// the namespace and any views in other namespaces that depend on them.
func (c *Catalog) DropNamespace(name string, cascade bool) ([]mutation.Mutation, error) {
	if name == SystemNamespace || name == DefaultNamespace {
		return nil, problem.New(problem.Forbidden, "schema %q cannot be dropped", name)
	}
	if err := c.CheckNamespace(name); err != nil {
		return nil, err
	}
	all, err := c.dropContents(name, cascade)
	if err == nil && cascade {
		all, err = c.DropSequences(all, c.SequencesIn(name), true)
	}
	if err != nil {
		return nil, err
	}
	keys, err := c.DropForeignKeys(c.referrersOutside(name), cascade)
	if err != nil {
		return nil, err
	}
	d := removals{catalog: c, all: append(keys, all...)}
	if cascade {
		for _, e := range c.EnumsIn(name) {
			d.remove(SystemTypes, expr.TextOf(name), expr.TextOf(e.Name))
		}
	}
	d.rightsOn(rights.Object{Schema: name})
	d.remove(SystemNamespaces, expr.TextOf(name))
	return d.all, d.err
}

// dropContents returns the mutations that drop the contents of a namespace. Views are dropped
// before their dependencies.
func (c *Catalog) dropContents(namespace string, cascade bool) ([]mutation.Mutation, error) {
	var views []*StoredView
	for _, v := range c.dependents() {
		if v.Namespace != namespace {
			continue
		}
		if !cascade {
			return nil, problem.New(problem.DependentObjects, "schema %q still holds %s %q", namespace, v.noun(), v.Name).WithHint("drop its views first, or use CASCADE")
		}
		if views = c.dependentViews(v.QualifiedName(), views); !slices.Contains(views, v) {
			views = append(views, v)
		}
	}
	var tables []mutation.Mutation
	for t := range c.tables.in(namespace) {
		if t.Derived != nil {
			continue // it is among the views
		}
		if !cascade && t.FilledBy == 0 {
			return nil, problem.New(problem.DependentObjects, "schema %q still holds table %q", namespace, t.Name).WithHint("drop its tables first, or use CASCADE")
		}
		views = c.dependentViews(t.QualifiedName(), views)
		ms, err := c.dropTableRows(t)
		if err != nil {
			return nil, err
		}
		tables = append(tables, ms...)
		if namespace != TopicNamespace { // otherwise the topic is dropped too
			if ms, err = c.sealDeadLetters(t); err != nil {
				return nil, err
			}
			tables = append(tables, ms...)
		}
	}
	all, err := c.dropViews(views)
	return append(all, tables...), err
}

// CreateTable returns the new table and the mutations of CREATE TABLE. It replaces def.ID and
// def.Created, and assigns column IDs if all of them are zero. Kind defaults to Shared, and
// Partitions to DefaultPartitions. It does not modify def.
func (c *Catalog) CreateTable(def *Table, now int64) (*Table, []mutation.Mutation, error) {
	t := *def
	t.ID, t.Created, t.FormerNames, t.prepared = c.nextID(def, now), now, nil, nil
	if t.Kind == "" {
		t.Kind = Shared
	}
	if t.Partitions == 0 {
		t.Partitions = DefaultPartitions
	}
	t.Versions = nil
	for _, s := range def.Versions {
		t.Versions = append(t.Versions, numberColumns(s))
	}
	if err := t.checkCostOfChecks(); err != nil {
		return nil, nil, err
	}
	if err := t.Validate(); err != nil {
		return nil, nil, err
	}
	if t.Namespace == SystemNamespace {
		return nil, nil, problem.New(problem.Forbidden, "the schema %q belongs to the server", SystemNamespace)
	}
	if err := cmp.Or(c.CheckNamespace(t.Namespace), c.checkNoSequence(t.Namespace, t.Name)); err != nil {
		return nil, nil, err
	}
	if c.tables.named(t.Namespace, t.Name) != nil {
		return nil, nil, problem.New(problem.DuplicateTable, "table %s already exists", t.QualifiedName())
	}
	if c.StoredView(t.Namespace, t.Name) != nil {
		return nil, nil, problem.New(problem.DuplicateTable, "%s is a view", t.QualifiedName())
	}
	t.Prepare()
	all, err := c.tableRows(&t, mutation.Insert, t.Versions, now)
	if err != nil {
		return nil, nil, err
	}
	return &t, all, nil
}

// CreateHidden returns a table like def that is hidden from users, and the mutations that create
// it. The table is called name until node either drops it, or has filled it and gives it the name
// of def with RenameTable.
func (c *Catalog) CreateHidden(def *Table, node log.NodeID, name string, now int64) (*Table, []mutation.Mutation, error) {
	if _, _, err := c.CreateTable(def, now); err != nil {
		return nil, nil, err
	}
	unseen := *def
	unseen.Name, unseen.FilledBy = name, node
	return c.CreateTable(&unseen, now)
}

// numberColumns returns a copy of s whose columns have IDs.
func numberColumns(s *row.Schema) *row.Schema {
	n := &row.Schema{Version: s.Version, Columns: slices.Clone(s.Columns), Key: slices.Clone(s.Key)}
	if slices.ContainsFunc(n.Columns, func(c row.Column) bool { return c.ID != 0 }) {
		return n
	}
	for i := range n.Columns {
		n.Columns[i].ID = uint32(i + 1)
	}
	return n
}

// tableRows returns the mutations that write t to system.tables and the versions to
// system.schema_history.
func (c *Catalog) tableRows(t *Table, op mutation.Op, versions []*row.Schema, now int64) ([]mutation.Mutation, error) {
	row, err := EncodeDefinition(t)
	if err != nil {
		return nil, err
	}
	m, err := c.TableByID(SystemTables).RowMutation(op, row)
	if err != nil {
		return nil, err
	}
	all := []mutation.Mutation{m}
	for _, s := range versions {
		row, err := schemaHistoryRow(t.ID, s, now)
		if err != nil {
			return nil, err
		}
		m, err := c.TableByID(SystemSchemaHistory).RowMutation(mutation.Insert, row)
		if err != nil {
			return nil, err
		}
		all = append(all, m)
	}
	return all, nil
}

// DropTable returns the mutations of DROP TABLE. The rows are removed when the mutations are
// applied. The log removes the table's segments, and the flusher removes its Parquet files and
// their manifest. It is an error if a view depends on the table.
func (c *Catalog) DropTable(t *Table) ([]mutation.Mutation, error) { return c.dropTable(t, false) }

// DropTableCascade returns the mutations of DROP TABLE ... CASCADE, which also drop the views that
// use t.
func (c *Catalog) DropTableCascade(t *Table) ([]mutation.Mutation, error) {
	return c.dropTable(t, true)
}

func (c *Catalog) dropTable(t *Table, cascade bool) ([]mutation.Mutation, error) {
	if t.ID < FirstUserTable {
		return nil, problem.New(problem.Forbidden, "%s belongs to the server and cannot be dropped", t.QualifiedName())
	}
	all, err := c.dropDependents(t.QualifiedName(), cascade)
	if err != nil {
		return nil, err
	}
	seal, err := c.sealDeadLetters(t)
	if err != nil {
		return nil, err
	}
	keys, err := c.DropForeignKeys(c.OtherReferrers(t.ID), cascade)
	if err != nil {
		return nil, err
	}
	ms, err := c.dropTableRows(t)
	if err != nil {
		return nil, err
	}
	return c.DropSequences(slices.Concat(all, seal, keys, ms), c.SequencesOf(t), cascade)
}

// dropTableRows returns the mutations that drop t and the privileges on it.
func (c *Catalog) dropTableRows(t *Table) ([]mutation.Mutation, error) {
	d := removals{catalog: c}
	if d.rightsOn(t.Object()); d.err != nil {
		return nil, d.err
	}
	m, err := c.dropTableRow(t)
	if err != nil {
		return nil, err
	}
	all := append(d.all, m)
	if staging := c.StagingOf(t); staging != nil {
		more, err := c.dropTableRows(staging)
		return append(all, more...), err
	}
	return all, nil
}

func (c *Catalog) dropTableRow(t *Table) (mutation.Mutation, error) {
	m, err := c.TableByID(SystemTables).KeyMutation(mutation.Remove, []expr.Value{expr.TextOf(t.Namespace), expr.TextOf(t.Name)})
	if err != nil {
		return m, err
	}
	m.Where = expr.Binary{Op: "=", L: expr.Column{Name: "id"}, R: expr.Literal{Value: expr.IntOf(expr.BigInt, int64(t.ID))}}
	return m, nil
}

// ReplaceTable returns the mutations of ALTER TABLE. t replaces the table of the same name, and may
// have different options or constraints, or additional schema versions. Its Revision is ignored.
func (c *Catalog) ReplaceTable(t *Table, now int64) ([]mutation.Mutation, error) {
	old, err := c.Table(t.Namespace, t.Name)
	if err != nil {
		return nil, err
	}
	next := *t
	next.Revision, next.prepared = old.Revision+1, nil
	t = &next
	if old.ID < FirstUserTable {
		return nil, problem.New(problem.Forbidden, "%s belongs to the server and cannot be altered", old.QualifiedName())
	}
	if err := t.Validate(); err != nil {
		return nil, err
	}
	if err := checkReplacement(old, t); err != nil {
		return nil, err
	}
	// A column that is dropped and added again is a different column.
	var kept []string
	for _, column := range t.Schema().Columns {
		if i := old.Schema().ColumnByID(column.ID); i >= 0 && old.Schema().Columns[i].Name == column.Name {
			kept = append(kept, column.Name)
		}
	}
	if err := c.checkViewColumns(t.QualifiedName(), kept); err != nil {
		return nil, err
	}
	if err := c.checkSourceTypes(old, t); err != nil {
		return nil, err
	}
	revoked, err := c.revokeDroppedColumns(t)
	if err != nil {
		return nil, err
	}
	all, err := c.tableRows(t, mutation.Upsert, t.Versions[len(old.Versions):], now)
	return append(all, revoked...), err
}

// RenameTable returns the mutations that rename t within its namespace. Renaming a hidden table
// makes it visible.
func (c *Catalog) RenameTable(t *Table, name string, now int64) ([]mutation.Mutation, error) {
	if t.ID < FirstUserTable {
		return nil, problem.New(problem.Forbidden, "%s belongs to the server and cannot be altered", t.QualifiedName())
	}
	next := t.Alter().Table()
	next.Name, next.Revision, next.FilledBy = name, t.Revision+1, 0
	next.FormerNames = t.namesUntil(now)
	if err := next.Validate(); err != nil {
		return nil, err
	}
	if c.HasName(next.Namespace, next.Name) {
		return nil, problem.New(problem.DuplicateTable, "table %s already exists", next.QualifiedName())
	}
	all, err := c.tableRows(next, mutation.Insert, nil, now)
	if err != nil {
		return nil, err
	}
	if err := c.checkUnused(t.QualifiedName()); err != nil {
		return nil, problem.As(err).WithHint("drop the view first, and create it again with the new name")
	}
	seal, err := c.sealDeadLetters(t)
	if err != nil {
		return nil, err
	}
	drop, err := c.dropTableRow(t) // its privileges are kept
	return slices.Concat(all, []mutation.Mutation{drop}, seal), err
}
