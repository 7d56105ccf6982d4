package catalog

import (
	"iter"
	"slices"

	"kalamlog.dev/kalam/internal/concurrent/cow"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/suggest"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/rights"
)

// Catalog is an immutable set of namespaces and tables, including the system tables. It is safe for
// concurrent use.
type Catalog struct {
	version    uint64
	personal   uint64      // see GeneralVersion
	lastID     log.TableID // highest ID ever assigned in order
	namespaces []string    // sorted
	tables     tables
	views      cow.Map[string, *StoredView] // by nameKey
	enums      cow.Map[string, *datum.Enum] // by nameKey
	sequences  sequences
	objects    ObjectSet
	rights     *rights.Rights
	storages   []*Storage

	initial int          // number of Raft groups with which the cluster was created
	added   []AddedGroup // the groups after those

	placed, unserved log.GroupSet // see Join

	copies  bool                          // it holds the definition copies of a group other than the first
	dropped cow.IntMap[log.TableID, bool] // if copies: the tables that the group has dropped

	temporaryIDs cow.IntMap[log.TableID, struct{}] // all that were ever assigned
	temporaryRun uint64                            // see OnlyTemporarySince

	committed *Catalog // nil unless it is private
}

// New returns the initial catalog of a cluster with the given number of Raft groups.
func New(groups int) *Catalog {
	c := &Catalog{
		lastID:     FirstUserTable - 1,
		namespaces: []string{DefaultNamespace, SystemNamespace},
		initial:    groups,
		rights:     rights.New(),
	}
	for _, t := range systemDefinitions() {
		if !isPerGroup(t.ID) {
			c.tables.put(t)
		}
	}
	c.putGroupTables()
	return c
}

// clone returns a copy that may be modified until it is shared.
func (c *Catalog) clone() *Catalog {
	n := *c
	n.namespaces = slices.Clone(c.namespaces)
	n.sequences = sequences{c.sequences.byName.Clone(), c.sequences.byID.Clone()}
	n.tables = c.tables.clone()
	n.views = c.views.Clone()
	n.enums = c.enums.Clone()
	n.objects = c.objects.clone()
	n.dropped = c.dropped.Clone()
	n.temporaryIDs = c.temporaryIDs.Clone()
	return &n
}

// Version returns a number that increases with every change of the catalog, including across
// restarts.
func (c *Catalog) Version() uint64 { return c.version }

// GeneralVersion is like Version, but does not count the changes that concern only one user, such as a new
// token. rights.Standing follows those. It is not comparable across restarts.
func (c *Catalog) GeneralVersion() uint64 { return c.version - c.personal }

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
	return suggest.Hint(problem.New(problem.UnknownNamespace, "schema %q does not exist", name), name, c.namespaces)
}

// Table returns a table by name. The error is a *problem.Error: UnknownNamespace or UnknownTable,
// with a hint if a similar name exists, or Unsupported for a view.
func (c *Catalog) Table(namespace, name string) (*Table, error) {
	if t := c.tables.named(namespace, name); t != nil && t.IsVisible() {
		if t.awaitsRows {
			return nil, problem.New(problem.UnknownTable, "table %s.%s does not exist on this node yet", namespace, name).WithHint("retry, or use another node")
		}
		return t, nil
	}
	if err := c.CheckNamespace(namespace); err != nil {
		return nil, err
	}
	if c.StoredView(namespace, name) != nil {
		return nil, problem.New(problem.Unsupported, "%s.%s is a view: only queries can use it", namespace, name).
			WithHint("use the table below it; with an INSTEAD OF trigger, INSERT, UPDATE and DELETE can also use the view")
	}
	var names []string
	for t := range c.tables.in(namespace) {
		if t.IsVisible() {
			names = append(names, t.Name)
		}
	}
	for _, v := range c.StoredViews() {
		if v.Namespace == namespace {
			names = append(names, v.Name)
		}
	}
	return nil, suggest.Hint(problem.New(problem.UnknownTable, "table %s.%s does not exist", namespace, name), name, names)
}

// TableByID returns the table with the given ID, or nil.
func (c *Catalog) TableByID(id log.TableID) *Table {
	t, _ := c.tables.byID.Get(id)
	return t
}

// WasDropped reports whether a table with the given ID has existed and cannot be restored.
func (c *Catalog) WasDropped(id log.TableID) bool {
	return c.WasAssigned(id) && c.StoredTable(id) == nil
}

// HasTable reports whether Table would find the name. For a missing name it is cheaper than Table,
// which searches for a similar name to suggest.
func (c *Catalog) HasTable(namespace, name string) bool {
	t := c.tables.named(namespace, name)
	return t != nil && t.IsVisible()
}

// IsVisible reports whether users can refer to the table by name.
func (t *Table) IsVisible() bool { return t.FilledBy == 0 && !isPrivate(t.ID) }

// Tables returns all tables that users can see, sorted by qualified name.
func (c *Catalog) Tables() []*Table {
	return slices.DeleteFunc(c.AllTables(), func(t *Table) bool { return !t.IsVisible() })
}

// AllTables returns all tables, including those that CREATE TABLE AS is still filling.
func (c *Catalog) AllTables() []*Table { return c.tables.byName.Values() }

// Unfinished returns the tables that have pending work: those that are being filled, have guards,
// or have an index to build. There are few of them.
func (c *Catalog) Unfinished() []*Table { return c.tables.unfinished.Values() }

// HasName reports whether a table, view or sequence has a name.
func (c *Catalog) HasName(namespace, name string) bool {
	return c.tables.named(namespace, name) != nil || c.StoredView(namespace, name) != nil || c.Sequence(namespace, name) != nil
}

// WasAssigned reports whether an ID is no longer available for a new table.
func (c *Catalog) WasAssigned(id log.TableID) bool {
	_, temporary := c.temporaryIDs.Get(id)
	return temporary || id <= c.lastID && !IsTemporaryID(id)
}

// TableNamed returns a table by name, even if it is hidden, or nil.
func (c *Catalog) TableNamed(namespace, name string) *Table { return c.tables.named(namespace, name) }

// TablesIn yields the tables of a namespace, including hidden ones, sorted by name.
func (c *Catalog) TablesIn(namespace string) iter.Seq[*Table] { return c.tables.in(namespace) }

// LastID returns the highest table ID that was ever assigned outside the temporary range.
func (c *Catalog) LastID() log.TableID { return c.lastID }
