package catalog

import (
	"encoding/binary"
	"iter"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/concurrent/cow"
	"kalamlog.dev/kalam/log"
)

// tables holds the definitions of a Catalog, with one map for each kind of lookup. The maps are
// copy-on-write trees, so the cost of changing one table does not depend on the number of tables.
type tables struct {
	byID cow.IntMap[log.TableID, *Table]

	// byName is keyed by nameKey and ID. Two definition copies may briefly have the same name,
	// because each group renames and drops its tables independently.
	byName cow.Map[string, *Table]

	byIndex    cow.Map[string, *Table] // by the nameKey of each of their indexes
	unfinished cow.IntMap[log.TableID, *Table]
	abandoned  cow.IntMap[log.TableID, *Table]
	derived    cow.IntMap[log.TableID, *Table]
	readers    cow.IntMap[uint64, *Table] // derived tables, by the readerKey of each source
	children   cow.IntMap[uint64, *Table] // by the readerKey of each table that they reference

	restorable cow.IntMap[log.TableID, *Table] // dropped tables, which are in no other map
}

// nameKey returns a key that sorts by namespace, then by name. Neither contains a control
// character.
func nameKey(namespace, name string) string { return namespace + "\x00" + name + "\x00" }

func (t *Table) nameKey() string {
	return string(binary.BigEndian.AppendUint64([]byte(nameKey(t.Namespace, t.Name)), uint64(t.ID)))
}

func (s *tables) clone() tables {
	return tables{
		byID: s.byID.Clone(), byName: s.byName.Clone(), byIndex: s.byIndex.Clone(), unfinished: s.unfinished.Clone(),
		derived: s.derived.Clone(), readers: s.readers.Clone(), children: s.children.Clone(), restorable: s.restorable.Clone(),
		abandoned: s.abandoned.Clone(),
	}
}

// put adds t, replacing any older definition.
func (s *tables) put(t *Table) {
	if t.Dropped != nil {
		s.restorable.Set(t.ID, t)
		return
	}
	s.remove(t.ID)
	s.byID.Set(t.ID, t)
	s.byName.Set(t.nameKey(), t)
	for _, parent := range t.parents() {
		s.children.Set(readerKey(parent, t.ID), t)
	}
	for _, name := range t.IndexNames() {
		s.byIndex.Set(nameKey(t.Namespace, name), t)
	}
	if t.Derived != nil {
		s.derived.Set(t.ID, t)
	}
	for _, source := range t.sourceIDs() {
		s.readers.Set(readerKey(source, t.ID), t)
	}
	if t.isUnfinished() {
		s.unfinished.Set(t.ID, t)
	}
	if t.Abandoned {
		s.abandoned.Set(t.ID, t)
	}
}

// forget removes a table, even if it is restorable.
func (s *tables) forget(id log.TableID) {
	s.remove(id)
	s.restorable.Delete(id)
}

// remove removes a table if it exists.
func (s *tables) remove(id log.TableID) {
	t, ok := s.byID.Delete(id)
	if !ok {
		return
	}
	s.byName.Delete(t.nameKey())
	s.unfinished.Delete(id)
	s.abandoned.Delete(id)
	s.derived.Delete(id)
	for _, source := range t.sourceIDs() {
		s.readers.Delete(readerKey(source, id))
	}
	for _, parent := range t.parents() {
		s.children.Delete(readerKey(parent, id))
	}
	for _, name := range t.IndexNames() {
		key := nameKey(t.Namespace, name)
		if now, _ := s.byIndex.Get(key); now == t {
			s.byIndex.Delete(key)
		}
	}
}

// named returns the table that most recently got the name, or nil.
func (s *tables) named(namespace, name string) (found *Table) {
	key := nameKey(namespace, name)
	s.byName.Ascend(key, func(k string, t *Table) bool {
		if !strings.HasPrefix(k, key) {
			return false
		}
		if found == nil || t.defined >= found.defined {
			found = t
		}
		return true
	})
	return found
}

// in yields the tables of a namespace, sorted by name.
func (s *tables) in(namespace string) iter.Seq[*Table] {
	return func(yield func(*Table) bool) {
		s.byName.Ascend(namespace+"\x00", func(_ string, t *Table) bool { return t.Namespace == namespace && yield(t) })
	}
}

// isUnfinished reports whether t has guards, or whether t or one of its indexes cannot be used yet.
func (t *Table) isUnfinished() bool {
	return t.FilledBy != 0 || t.awaitsRows || slices.ContainsFunc(t.Indexes, func(ix *Index) bool { return !ix.Ready || t.IsDormant(ix) }) ||
		slices.ContainsFunc(t.Checks, func(k Constraint) bool { return k.Guard != nil }) ||
		slices.ContainsFunc(t.Keys, func(k *Key) bool { return k.Guard != nil })
}
