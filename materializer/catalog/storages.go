package catalog

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/materializer/mutation"
)

// LocalStorage is the name of the default storage: the data directory of every node.
const LocalStorage = "local"

// storageKind marks the rows of system.credentials that define storages. Definitions contain keys,
// so they are stored in the table that no user can read.
const storageKind credential.Kind = "storage"

// Storage is a location for data files in an S3-compatible object store. It is immutable.
type Storage struct {
	// ID is part of the path of each file. A restore replaces it; see RenewStorages.
	ID       string `json:"id"`
	Name     string `json:"name"`
	Revision uint64 `json:"revision"` // detects concurrent changes
	// Dropped is the time of DROP STORAGE in microseconds, or 0. The definition remains until the
	// storage's files are deleted.
	Dropped int64 `json:"dropped,omitempty"`

	Bucket    string `json:"bucket"`
	Prefix    string `json:"prefix,omitempty"`
	Endpoint  string `json:"endpoint,omitempty"`
	Region    string `json:"region,omitempty"`
	URLStyle  string `json:"url_style,omitempty"`
	AccessKey string `json:"access_key,omitempty"`
	SecretKey string `json:"secret_key,omitempty"`
}

// NewStorageID returns a random ID of lowercase letters and digits.
func NewStorageID() string { return strings.ToLower(rand.Text()[:12]) }

// String returns the URL of the storage, so that formatting never reveals its keys.
func (s Storage) String() string { return strings.TrimSuffix("s3://"+s.Bucket+"/"+s.Prefix, "/") }

// Storages returns all storages, including dropped ones. The caller must not modify the result.
func (c *Catalog) Storages() []*Storage { return c.storages }

// StorageByID returns a storage, which may be dropped, or nil.
func (c *Catalog) StorageByID(id string) *Storage {
	for _, s := range c.storages {
		if s.ID == id {
			return s
		}
	}
	return nil
}

// Storage returns a storage by name.
func (c *Catalog) Storage(name string) (*Storage, error) {
	for _, s := range c.storages {
		if s.Name == name && s.Dropped == 0 {
			return s, nil
		}
	}
	return nil, problem.New(problem.NotFound, "storage %q does not exist", name).
		WithHint("an administrator creates it with CREATE STORAGE")
}

// PutStorage returns the mutation that stores a new storage, or a modified copy of an existing one.
func (c *Catalog) PutStorage(s Storage) ([]mutation.Mutation, error) {
	s.Revision++
	definition, err := json.Marshal(s)
	if err != nil {
		return nil, fmt.Errorf("encode storage %s: %w", s.Name, err)
	}
	m, err := c.PutCredential(storageKind, s.ID, string(definition))
	return []mutation.Mutation{m}, err
}

// ForgetStorage returns the mutation that removes the definition of a storage.
func (c *Catalog) ForgetStorage(s *Storage) ([]mutation.Mutation, error) {
	d := removals{catalog: c}
	d.credential(storageKind, s.ID)
	return d.all, d.err
}

// RenewStorages returns the mutations that give every storage a new ID. All existing data files
// then count as local, and the objects of the original cluster are never accessed.
func (c *Catalog) RenewStorages() (all []mutation.Mutation, err error) {
	for _, old := range c.storages {
		ms, err := c.ForgetStorage(old)
		if err != nil {
			return nil, err
		}
		if all = append(all, ms...); old.Dropped != 0 {
			continue
		}
		renewed := *old
		renewed.ID = NewStorageID()
		if ms, err = c.PutStorage(renewed); err != nil {
			return nil, err
		}
		all = append(all, ms...)
	}
	return all, nil
}

// AbandonStorages returns batches that assign every table to the local storage, and then remove all
// storages without deleting their objects. The data files must be local already.
func (c *Catalog) AbandonStorages(now int64) (batches [][]mutation.Mutation, _ error) {
	for _, t := range c.AllTables() {
		if t.Options.Storage == "" {
			continue
		}
		next := *t
		next.Options.Storage, next.Revision, next.prepared = "", t.Revision+1, nil
		ms, err := c.tableRows(&next, mutation.Upsert, nil, now)
		if err != nil {
			return nil, err
		}
		batches = append(batches, ms)
	}
	for _, s := range c.storages {
		ms, err := c.ForgetStorage(s)
		if err != nil {
			return nil, err
		}
		batches = append(batches, ms)
	}
	return batches, nil
}

// applyStorage stores the definition in a row of system.credentials, or removes it if raw is nil.
func (c *Catalog) applyStorage(id string, raw []byte) error {
	old := c.StorageByID(id)
	c.storages = slices.DeleteFunc(slices.Clone(c.storages), func(s *Storage) bool { return s == old })
	if raw == nil {
		return nil
	}
	r, err := c.TableByID(SystemCredentials).DecodeRow(raw)
	if err != nil {
		return err
	}
	s := new(Storage)
	if err := json.Unmarshal([]byte(r.Column(2).Str()), s); err != nil {
		return invalid("the definition of a storage does not decode")
	}
	if other, _ := c.Storage(s.Name); other != nil && s.Dropped == 0 || old != nil && s.Revision != old.Revision+1 {
		return concurrentChange("the storage was changed at the same time")
	}
	c.storages = append(c.storages, s)
	if old != nil && s.Dropped != 0 {
		return c.checkStorageUnused(s.Name)
	}
	return checkName("storage", s.Name)
}

func (c *Catalog) checkStorageUnused(name string) error {
	for _, t := range c.AllTables() {
		if t.Options.Storage == name {
			return problem.New(problem.DependentObjects, "%s uses storage %q", t.QualifiedName(), name).
				WithHint("drop it, or move it with ALTER TABLE ... SET (storage = 'local')")
		}
	}
	return nil
}

// checkStorageOf verifies that the storage of t exists.
func (c *Catalog) checkStorageOf(t *Table) (err error) {
	if t.Options.Storage != "" {
		_, err = c.Storage(t.Options.Storage)
	}
	return err
}
