package ddl

import (
	"cmp"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
)

// PutStorage stores a new storage, or a modified copy of an existing one.
func (e *Editor) PutStorage(s catalog.Storage) *Editor {
	s.Revision++
	return e.PutCredential(catalog.StorageKind, s.ID, e.encode(s).Str())
}

// ForgetStorage removes the definition of a storage.
func (e *Editor) ForgetStorage(s *catalog.Storage) *Editor {
	return e.removeCredentials(s.ID, catalog.StorageKind)
}

// RenewStorages gives every storage a new ID. All existing data files then count as local, and the
// objects of the original cluster are never accessed.
func (e *Editor) RenewStorages() *Editor {
	for _, old := range e.Catalog.Storages() {
		e.ForgetStorage(old)
		if old.Dropped == 0 {
			renewed := *old
			renewed.ID = catalog.NewStorageID()
			e.PutStorage(renewed)
		}
	}
	return e
}

// AbandonStorages returns batches that assign every table to the local storage, and then remove all
// storages without deleting their objects. The data files must be local already.
func AbandonStorages(c *catalog.Catalog, now int64) (batches [][]mutation.Mutation, err error) {
	add := func(e *Editor) { batches, err = append(batches, e.mutations), cmp.Or(err, e.err) }
	for _, t := range c.AllTables() {
		if t.Options.Storage != "" {
			next := t.Copy()
			next.Options.Storage, next.Options.Iceberg, next.Revision = "", false, t.Revision+1
			add(Edit(c).putTable(mutation.Upsert, next, nil, now))
		}
	}
	for _, s := range c.Storages() {
		add(Edit(c).ForgetStorage(s))
	}
	return batches, err
}
