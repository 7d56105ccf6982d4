package filestore

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/objstore/bucket"
)

// longestRetry is how long a query or a job waits for a store that has just begun to fail.
const longestRetry = 10 * time.Second

// remote is the client for one revision of a storage.
type remote struct {
	*bucket.Bucket
	def     *catalog.Storage
	place   manifest.Place // the only folder in which this cluster writes and deletes
	garbage *garbage       // shared by all revisions
	lost    func(path string)
}

func (s *Store) remote(def *catalog.Storage) (*remote, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.remotes[def.ID]
	if old != nil && old.def.Revision >= def.Revision {
		return old, nil
	}
	b, err := bucket.New(bucket.Options{
		Name: def.Bucket, Prefix: def.Prefix, Endpoint: def.Endpoint, Region: def.Region, URLStyle: def.URLStyle,
		AccessKey: def.AccessKey, SecretKey: def.SecretKey, MetadataLookup: s.o.MetadataLookup,
		Timeout: s.o.Timeout, RetryFor: min(s.o.Timeout, longestRetry), Observe: s.metrics.observer(def),
	})
	if err != nil {
		return nil, problem.New(problem.InvalidDefinition, "storage %q: %v", def.Name, err)
	}
	r := &remote{Bucket: b, def: def, place: manifest.PlaceIn(def, s.o.Cluster), garbage: &garbage{}, lost: s.o.Lost}
	if old != nil {
		old.Close()
		r.garbage = old.garbage
		s.metrics.up.DeleteLabelValues(def.Name)
	}
	s.remotes[def.ID] = r
	return r, nil
}

func (s *Store) closeRemotes(which func(id string) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, r := range s.remotes {
		if which(id) {
			r.Close()
			delete(s.remotes, id)
		}
	}
}

// keyOf returns the key of a data file below the prefix of its storage.
func keyOf(path string) string { return string(manifest.PlaceOf(path)) + "/" + path }

// pathOf is the inverse of keyOf. It returns "" for an object that is not a data file.
func pathOf(key string) string {
	if _, path, _ := strings.Cut(key, "/"); manifest.IsDataFile(path) && keyOf(path) == key {
		return path
	}
	return ""
}

// probe checks that the store accepts objects.
func (r *remote) probe(ctx context.Context) error {
	e := bucket.Entry{Key: r.checkFolder() + "/probe"}
	if err := r.Put(ctx, e.Key, strings.NewReader("x"), 1); err != nil {
		return err
	}
	return r.Delete(ctx, e)
}

// ErrChecksum is the cause of errors about a damaged object.
var ErrChecksum = errors.New("its checksum differs from the manifest's")

// explain converts the error of an access to a file for users, and reports a lost file.
func (r *remote) explain(path string, err error) error {
	switch {
	case err == nil, problem.As(err) != nil, errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return err
	case isLoss(err):
		r.lost(path)
		return problem.New(problem.Internal, "data file %s is missing or damaged in storage %q", path, r.def.Name).
			WithHint(manifest.RepairHint).Because(err)
	}
	return problem.New(problem.Overloaded, "storage %q is unavailable", r.def.Name).
		WithHint("retry later; STORAGE CHECK shows the reason to administrators").Because(err)
}

// Status describes a storage. It contains no keys.
type Status struct {
	Name     string
	Endpoint string
	Dropped  bool
	Folder   string // URL under which this cluster's files have their paths
	Bytes    int64  // of the files that this node's manifests list, negative if unknown
	Failure  string // error of this node's last request
}

// Statuses describes the storages without sending requests.
func (s *Store) Statuses() (all []Status) {
	for _, def := range s.o.State.Catalog().Storages() {
		status := Status{Name: def.Name, Endpoint: def.Endpoint, Folder: fmt.Sprintf("%s/%s", def, manifest.PlaceIn(def, s.o.Cluster))}
		status.Dropped = def.Dropped != 0
		files, err := s.filesIn(def)
		if err != nil {
			status.Bytes = -1
		}
		for i := range files {
			status.Bytes += files[i].Bytes
		}
		r, err := s.remote(def)
		if err == nil {
			err = r.Failure()
		}
		if err != nil {
			status.Failure = err.Error()
		}
		all = append(all, status)
	}
	return all
}
