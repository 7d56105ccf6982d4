package catalog

import (
	"slices"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
)

// Temporary tables get pseudorandom IDs in this range, so that sessions can create them without the
// lock that orders other IDs. If two open transactions pick the same one, the second fails to commit.
const (
	FirstTemporaryID log.TableID = 1 << 28
	TemporaryIDCount             = 1 << 29
)

// IsTemporaryID reports whether id is in the range of temporary tables.
func IsTemporaryID(id log.TableID) bool {
	return id >= FirstTemporaryID && id < FirstTemporaryID+TemporaryIDCount
}

// WithoutTemporary returns a copy of c without the objects of sessions. It is only for reading definitions.
func (c *Catalog) WithoutTemporary() *Catalog {
	n := c.clone()
	n.namespaces = slices.DeleteFunc(n.namespaces, identity.IsTemporary)
	for _, name := range c.namespaces {
		if !identity.IsTemporary(name) {
			continue
		}
		for t := range c.tables.in(name) {
			n.tables.remove(t.ID)
		}
		for _, q := range c.SequencesIn(name) {
			n.sequences.byName.Delete(nameKey(name, q.Name))
		}
		for _, o := range c.Objects().In(name) {
			Builder{n}.RemoveObject(o.ID)
		}
		for _, e := range c.Types().EnumsIn(name) {
			n.enums.Delete(nameKey(name, e.Name))
		}
	}
	for _, v := range c.StoredViews() {
		if identity.IsTemporary(v.Namespace) {
			n.views.Delete(nameKey(v.Namespace, v.Name))
		}
	}
	return n
}

// OnlyTemporarySince reports whether only temporary objects have changed since an earlier version. It
// may overlook a newer copy of a table's definition in another Raft group.
func (c *Catalog) OnlyTemporarySince(version uint64) bool {
	return version <= c.version && c.version-version <= c.temporaryRun
}
