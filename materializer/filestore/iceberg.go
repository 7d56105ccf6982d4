package filestore

import (
	"bytes"
	"context"
	"strings"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
)

// PutMetadata writes a file to the Iceberg folder of a table. It is deleted when its snapshot has ended.
func (s *Store) PutMetadata(ctx context.Context, def *catalog.Storage, t log.TableID, name string, content []byte) error {
	r, err := s.remote(def)
	if err != nil {
		return err
	}
	return r.Put(ctx, r.place.IcebergFolder(t)+"/"+name, bytes.NewReader(content), int64(len(content)))
}

// snapshotOf names a snapshot of a table.
type snapshotOf struct {
	table log.TableID
	id    int64
}

// icebergSnapshots returns the snapshots of the tables that have the option iceberg.
func icebergSnapshots(v *materializer.View, versions map[log.TableID]int64) (map[snapshotOf]bool, error) {
	found := map[snapshotOf]bool{}
	for id := range versions {
		if t := v.Catalog().TableByID(id); t == nil || !t.Options.Iceberg {
			continue
		}
		all, err := manifest.Snapshots(v, id)
		if err != nil {
			return nil, err
		}
		for _, s := range all {
			found[snapshotOf{id, s.ID}] = true
		}
	}
	return found, nil
}

// isEndedMetadata reports whether an object is Iceberg metadata that no reader needs. A snapshot that is
// not older than the manifest may yet be published, and a table that the catalog lacks may be new.
func (r *references) isEndedMetadata(key string) bool {
	id, snapshot := manifest.ParseIcebergKey(key)
	if !r.catalog.Serves(id) {
		return false
	}
	t := r.catalog.TableByID(id)
	if id == 0 || t == nil {
		return id != 0 && r.catalog.WasAssigned(id)
	}
	if def, err := r.catalog.Storage(t.Options.Storage); err != nil || !t.Options.Iceberg || !strings.HasPrefix(key, def.ID+"-") {
		return true
	}
	return snapshot != 0 && snapshot < manifest.SnapshotID(t, r.versions[id]) && !r.snapshots[snapshotOf{id, snapshot}]
}
