package catalog

import (
	"crypto/rand"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/credential"
)

// LocalStorage is the name of the default storage: the data directory of every node.
const LocalStorage = "local"

// StorageKind marks the rows of system.credentials that define storages. Definitions contain keys,
// so they are stored in the table that no user can read.
const StorageKind credential.Kind = "storage"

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
