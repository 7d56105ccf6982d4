package catalog

import (
	"slices"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/materializer/row"
)

// The methods of Catalog below return the mutations that change the catalog. The mutations of one
// call are proposed as one Batch. If the catalog has changed meanwhile in a way that matters, apply
// refuses the batch with VersionConflict: the statement is then planned again with the newer
// catalog.

// CreateNamespace returns the mutations of CREATE SCHEMA. now is in microseconds, as in all of
// these methods.
func (c *Catalog) CreateNamespace(name string, now int64) ([]Mutation, error) {
	if err := checkName("schema", name); err != nil {
		return nil, err
	}
	if c.HasNamespace(name) {
		return nil, problem.New(problem.DuplicateNamespace, "schema %q already exists", name)
	}
	m, err := c.TableByID(SystemNamespaces).RowMutation(Insert, []expr.Value{expr.TextOf(name), expr.IntOf(expr.TimestampTZ, now)})
	if err != nil {
		return nil, err
	}
	return []Mutation{m}, nil
}

// DropNamespace returns the mutations of DROP SCHEMA. With cascade they also drop what is in the
// namespace, and the views elsewhere that use it.
func (c *Catalog) DropNamespace(name string, cascade bool) ([]Mutation, error) {
	if name == SystemNamespace || name == DefaultNamespace {
		return nil, problem.New(problem.Forbidden, "schema %q cannot be dropped", name)
	}
	if err := c.CheckNamespace(name); err != nil {
		return nil, err
	}
	all, err := c.dropContents(name, cascade)
	if err != nil {
		return nil, err
	}
	d := removals{catalog: c, all: all}
	d.rightsOn(rights.Object{Schema: name})
	d.remove(SystemNamespaces, expr.TextOf(name))
	return d.all, d.err
}

// dropContents gives the mutations that drop what is in a namespace: views before what they use.
func (c *Catalog) dropContents(namespace string, cascade bool) ([]Mutation, error) {
	var views []*StoredView
	for _, v := range c.StoredViews() {
		if v.Namespace != namespace {
			continue
		}
		if !cascade {
			return nil, problem.New(problem.DependentObjects, "schema %q still holds view %q", namespace, v.Name).WithHint("drop its views first, or use CASCADE")
		}
		if views = c.dependentViews(v.QualifiedName(), views); !slices.Contains(views, v) {
			views = append(views, v)
		}
	}
	var tables []Mutation
	for t := range c.tables.in(namespace) {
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

// CreateTable returns the table as it will be and the mutations of CREATE TABLE. It ignores ID and
// Created of def, numbers the columns if all their IDs are zero, and takes Shared and
// DefaultPartitions where def has no Kind or Partitions. It does not change def.
func (c *Catalog) CreateTable(def *Table, now int64) (*Table, []Mutation, error) {
	t := *def
	t.ID, t.Created, t.FormerNames, t.prepared = c.lastID+1, now, nil, nil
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
	if err := c.CheckNamespace(t.Namespace); err != nil {
		return nil, nil, err
	}
	if c.tables.named(t.Namespace, t.Name) != nil {
		return nil, nil, problem.New(problem.DuplicateTable, "table %s already exists", t.QualifiedName())
	}
	if c.StoredView(t.Namespace, t.Name) != nil {
		return nil, nil, problem.New(problem.DuplicateTable, "%s is a view", t.QualifiedName())
	}
	t.Prepare()
	all, err := c.tableRows(&t, Insert, t.Versions, now)
	if err != nil {
		return nil, nil, err
	}
	return &t, all, nil
}

// CreateHidden returns a table like def that users do not see, and the mutations that create it.
// The table is called name until node has filled it and gives it the name of def with RenameTable,
// or drops it.
func (c *Catalog) CreateHidden(def *Table, node log.NodeID, name string, now int64) (*Table, []Mutation, error) {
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

// tableRows gives the mutations of t's row in system.tables and of the versions' rows in
// system.schema_history.
func (c *Catalog) tableRows(t *Table, op MutationOp, versions []*row.Schema, now int64) ([]Mutation, error) {
	row, err := EncodeDefinition(t)
	if err != nil {
		return nil, err
	}
	m, err := c.TableByID(SystemTables).RowMutation(op, row)
	if err != nil {
		return nil, err
	}
	all := []Mutation{m}
	for _, s := range versions {
		row, err := schemaHistoryRow(t.ID, s, now)
		if err != nil {
			return nil, err
		}
		m, err := c.TableByID(SystemSchemaHistory).RowMutation(Insert, row)
		if err != nil {
			return nil, err
		}
		all = append(all, m)
	}
	return all, nil
}

// DropTable returns the mutations of DROP TABLE. The rows are removed when the mutations are
// applied. The log removes the table's segments, and the flusher its Parquet files and their
// manifest. A table that views use is refused.
func (c *Catalog) DropTable(t *Table) ([]Mutation, error) { return c.dropTable(t, false) }

// DropTableCascade returns the mutations of DROP TABLE ... CASCADE, which also drop the views that
// use t.
func (c *Catalog) DropTableCascade(t *Table) ([]Mutation, error) { return c.dropTable(t, true) }

func (c *Catalog) dropTable(t *Table, cascade bool) ([]Mutation, error) {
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
	ms, err := c.dropTableRows(t)
	return slices.Concat(all, seal, ms), err
}

// dropTableRows gives the mutations that drop t and the rights on it.
func (c *Catalog) dropTableRows(t *Table) ([]Mutation, error) {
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

func (c *Catalog) dropTableRow(t *Table) (Mutation, error) {
	m, err := c.TableByID(SystemTables).KeyMutation(Remove, []expr.Value{expr.TextOf(t.Namespace), expr.TextOf(t.Name)})
	if err != nil {
		return m, err
	}
	m.Where = expr.Binary{Op: "=", L: expr.Column{Name: "id"}, R: expr.Literal{Value: expr.IntOf(expr.BigInt, int64(t.ID))}}
	return m, nil
}

// ReplaceTable returns the mutations of ALTER TABLE. t is the table of the same name with other
// options or constraints, or with schema versions added at the end. Its Revision is ignored.
func (c *Catalog) ReplaceTable(t *Table, now int64) ([]Mutation, error) {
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
	// A column that is dropped and added again is another column.
	var kept []string
	for _, column := range t.Schema().Columns {
		if i := old.Schema().ColumnByID(column.ID); i >= 0 && old.Schema().Columns[i].Name == column.Name {
			kept = append(kept, column.Name)
		}
	}
	if err := c.checkViewColumns(t.QualifiedName(), kept); err != nil {
		return nil, err
	}
	revoked, err := c.revokeDroppedColumns(t)
	if err != nil {
		return nil, err
	}
	all, err := c.tableRows(t, Upsert, t.Versions[len(old.Versions):], now)
	return append(all, revoked...), err
}

// RenameTable returns the mutations that give t another name in its namespace. A hidden table
// becomes visible by it.
func (c *Catalog) RenameTable(t *Table, name string, now int64) ([]Mutation, error) {
	if t.ID < FirstUserTable {
		return nil, problem.New(problem.Forbidden, "%s belongs to the server and cannot be altered", t.QualifiedName())
	}
	next := t.Alter().Table()
	next.Name, next.Revision, next.FilledBy = name, t.Revision+1, 0
	next.FormerNames = t.namesUntil(now)
	if err := next.Validate(); err != nil {
		return nil, err
	}
	if c.tables.named(next.Namespace, next.Name) != nil || c.StoredView(next.Namespace, next.Name) != nil {
		return nil, problem.New(problem.DuplicateTable, "table %s already exists", next.QualifiedName())
	}
	all, err := c.tableRows(next, Insert, nil, now)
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
	drop, err := c.dropTableRow(t) // the rights on it stay
	return slices.Concat(all, []Mutation{drop}, seal), err
}
