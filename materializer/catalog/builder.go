package catalog

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/rights"
)

// Builder builds the next Catalog from a copy of the previous one. It checks nothing; package
// catalogstore drives it.
type Builder struct{ c *Catalog }

// NewBuilder returns a Builder that starts with the contents of c.
func NewBuilder(c *Catalog) Builder { return Builder{c.clone()} }

// Catalog returns the catalog that b modifies. Once it is shared, b must not be used.
func (b Builder) Catalog() *Catalog { return b.c }

// SetVersion sets the version of a catalog that is being loaded.
func (b Builder) SetVersion(version uint64) { b.c.version, b.c.personal = version, 0 }

// CountChange advances the version. temporary is true for a change of a temporary object.
func (b Builder) CountChange(temporary bool) {
	b.c.version++
	b.c.temporaryRun++
	if !temporary {
		b.c.temporaryRun = 0
	}
}

// CountPersonal records that the last counted change concerns only one user.
func (b Builder) CountPersonal() { b.c.personal++ }

// SetRights replaces the roles and privileges.
func (b Builder) SetRights(r *rights.Rights) { b.c.rights = r }

// SetStorages replaces the storages.
func (b Builder) SetStorages(all []*Storage) { b.c.storages = all }

// AddNamespace adds a namespace that does not exist.
func (b Builder) AddNamespace(name string) {
	place, _ := slices.BinarySearch(b.c.namespaces, name)
	b.c.namespaces = slices.Insert(b.c.namespaces, place, name)
}

// RemoveNamespace removes a namespace, but not its contents.
func (b Builder) RemoveNamespace(name string) {
	b.c.namespaces = slices.DeleteFunc(b.c.namespaces, func(n string) bool { return n == name })
}

// AssignID records that a table has or had an ID.
func (b Builder) AssignID(id log.TableID) {
	if IsTemporaryID(id) {
		b.c.temporaryIDs.Set(id, struct{}{})
	} else {
		b.c.lastID = max(b.c.lastID, id)
	}
}

// PutTable adds or replaces a table, and takes ownership of t. See Table.DefinedAt for defined.
func (b Builder) PutTable(t *Table, defined log.Offset) {
	t.private, t.isNew = b.c.IsPrivate(), b.c.IsPrivate() && b.c.committed.TableByID(t.ID) == nil
	b.put(t, defined)
	b.AssignID(t.ID)
}

// RemoveTable removes a table if it exists.
func (b Builder) RemoveTable(id log.TableID) { b.c.tables.remove(id) }

// RemoveDropped removes an element of Catalog.DroppedTables if it exists.
func (b Builder) RemoveDropped(id log.TableID) { b.c.tables.restorable.Delete(id) }

// PutCopy is PutTable for the copy of a definition; see NewCopies.
func (b Builder) PutCopy(t *Table, defined log.Offset) {
	b.c.tables.forget(t.ID)
	b.put(t, defined)
}

func (b Builder) put(t *Table, defined log.Offset) {
	t.defined = defined
	t.Prepare()
	b.c.tables.put(t)
}

// RemoveCopy removes the copy of a definition, and records that the table was dropped.
func (b Builder) RemoveCopy(id log.TableID) {
	b.c.tables.forget(id)
	b.c.dropped.Set(id, true)
}

// PutView adds or replaces a view.
func (b Builder) PutView(v *StoredView) { b.c.views.Set(nameKey(v.Namespace, v.Name), v) }

// RemoveView removes a view if it exists.
func (b Builder) RemoveView(namespace, name string) { b.c.views.Delete(nameKey(namespace, name)) }

// PutEnum adds or replaces an enum.
func (b Builder) PutEnum(e *datum.Enum) { b.c.enums.Set(nameKey(e.Namespace, e.Name), e) }

// RemoveEnum removes the enum with the name of e.
func (b Builder) RemoveEnum(e *datum.Enum) { b.c.enums.Delete(nameKey(e.Namespace, e.Name)) }

// PutSequence adds or replaces a sequence. A former name remains until RemoveSequence.
func (b Builder) PutSequence(q *Sequence) {
	b.c.sequences.byName.Set(nameKey(q.Namespace, q.Name), q)
	b.c.sequences.byID.Set(q.ID, q)
}

// RemoveSequence removes the name of q, and q itself unless it has been renamed.
func (b Builder) RemoveSequence(q *Sequence) {
	b.c.sequences.byName.Delete(nameKey(q.Namespace, q.Name))
	if b.c.SequenceByID(q.ID) == q {
		b.c.sequences.byID.Delete(q.ID)
	}
}
