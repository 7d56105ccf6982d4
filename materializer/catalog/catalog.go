package catalog

import (
	"slices"

	"kalamlog.dev/kalam/internal/cow"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/suggest"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/rights"
)

// Catalog is an immutable picture of the namespaces and tables, system tables included. Safe for
// concurrent use.
type Catalog struct {
	version    uint64
	lastID     log.TableID // highest ever given to a table
	namespaces []string    // sorted
	tables     tables
	views      cow.Map[string, *StoredView] // by nameKey
	rights     *rights.Rights

	groups  int                        // Raft groups of the cluster
	copies  bool                       // these are the copies that a group behind the first has
	dropped cow.Map[log.TableID, bool] // of copies: tables that the group has dropped
}

// New holds what always exists in a cluster of so many Raft groups.
func New(groups int) *Catalog {
	c := &Catalog{
		lastID:     FirstUserTable - 1,
		namespaces: []string{DefaultNamespace, SystemNamespace},
		groups:     groups,
		rights:     rights.New(),
	}
	for _, t := range BuiltinTables(groups) {
		c.tables.put(t)
	}
	return c
}

// clone returns a copy that may be changed until it is shared.
func (c *Catalog) clone() *Catalog {
	n := *c
	n.namespaces = slices.Clone(c.namespaces)
	n.tables = c.tables.clone()
	n.views = c.views.Clone()
	n.dropped = c.dropped.Clone()
	return &n
}

// Version grows with every change of the catalog, over restarts too.
func (c *Catalog) Version() uint64 { return c.version }

// Namespaces returns all namespaces, sorted.
func (c *Catalog) Namespaces() []string { return slices.Clone(c.namespaces) }

// HasNamespace reports whether the namespace exists.
func (c *Catalog) HasNamespace(name string) bool {
	_, ok := slices.BinarySearch(c.namespaces, name)
	return ok
}

// CheckNamespace returns an error if there is no such namespace.
func (c *Catalog) CheckNamespace(name string) error {
	if c.HasNamespace(name) {
		return nil
	}
	return withSuggestion(problem.New(problem.UnknownNamespace, "schema %q does not exist", name), name, c.namespaces)
}

// Table returns a table by name. The error is a *problem.Error: UnknownNamespace or UnknownTable,
// with a hint if a name is close to it, or Unsupported for a view.
func (c *Catalog) Table(namespace, name string) (*Table, error) {
	if t := c.tables.named(namespace, name); t != nil && t.isVisible() {
		return t, nil
	}
	if err := c.CheckNamespace(namespace); err != nil {
		return nil, err
	}
	if c.StoredView(namespace, name) != nil {
		return nil, problem.New(problem.Unsupported, "%s.%s is a view: only queries can use it", namespace, name).
			WithHint("writes, live queries and topics need the table below it")
	}
	var names []string
	for t := range c.tables.in(namespace) {
		if t.isVisible() {
			names = append(names, t.Name)
		}
	}
	for _, v := range c.StoredViews() {
		if v.Namespace == namespace {
			names = append(names, v.Name)
		}
	}
	return nil, withSuggestion(problem.New(problem.UnknownTable, "table %s.%s does not exist", namespace, name), name, names)
}

// TableByID returns a table, or nil if there is none with the id.
func (c *Catalog) TableByID(id log.TableID) *Table {
	t, _ := c.tables.byID.Get(id)
	return t
}

// HasTable reports whether Table finds a table of that name. For a name that does not exist it is
// cheaper than Table, which looks for a similar one to suggest.
func (c *Catalog) HasTable(namespace, name string) bool {
	t := c.tables.named(namespace, name)
	return t != nil && t.isVisible()
}

// isVisible reports whether users can name the table.
func (t *Table) isVisible() bool { return t.FilledBy == 0 && !isPrivate(t.ID) }

// Rights says who may do what, as of this catalog.
func (c *Catalog) Rights() *rights.Rights { return c.rights }

// GroupOf returns the Raft group that p lives in.
func (c *Catalog) GroupOf(p log.Partition) log.GroupID { return log.GroupOf(p, c.groups) }

// Tables returns all tables that users can see, sorted by qualified name.
func (c *Catalog) Tables() []*Table {
	return slices.DeleteFunc(c.AllTables(), func(t *Table) bool { return !t.isVisible() })
}

// AllTables returns all tables, including those that CREATE TABLE AS is still filling.
func (c *Catalog) AllTables() []*Table { return c.tables.byName.Values() }

// Unfinished returns the tables that the server still has work with: those that are being filled,
// and those with guards or with an index that is being built. They are few.
func (c *Catalog) Unfinished() []*Table { return c.tables.unfinished.Values() }

func withSuggestion(p *problem.Error, name string, among []string) *problem.Error {
	if closest := suggest.Closest(name, among); closest != "" {
		return p.WithHint("did you mean %q?", closest)
	}
	return p
}
