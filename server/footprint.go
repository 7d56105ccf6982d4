package server

import (
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/objstore"
)

// storedBytes returns the function for log.Options.StoredBytes. Its result is an estimate, in which
// unreadable files count as 0.
func storedBytes(data string) func(log.GroupID) int64 {
	return func(group log.GroupID) int64 {
		return folderBytes(filepath.Join(log.GroupDir(vfs.Default, data, group), stateFolder))
	}
}

// compacted returns the function for log.Options.Compacted.
func compacted(m *materializer.Materializer) func(log.Partition) bool {
	return func(p log.Partition) bool {
		t := m.Catalog().TableByID(p.Table)
		return t != nil && t.Topic != nil && t.Topic.Compacts() && p.ID >= log.FirstBatches
	}
}

// dataFiles implements log.DataFiles for the Parquet files.
type dataFiles struct {
	objstore.Store

	state *materializer.Materializer
}

func newDataFiles(data string, m *materializer.Materializer) dataFiles {
	return dataFiles{Store: objstore.NewDir(vfs.Default, data), state: m}
}

// Named implements log.DataFiles.
func (d dataFiles) Named(group log.GroupID) (map[string]int64, error) {
	v, err := d.state.View()
	if err != nil {
		return nil, err
	}
	defer v.Close()
	tables, err := manifest.Tables(v)
	if err != nil {
		return nil, err
	}
	named := map[string]int64{}
	for _, t := range tables {
		if v.Catalog().GroupOf(log.Partition{Table: t}) != group {
			continue
		}
		files, err := manifest.Files(v, t)
		if err != nil {
			return nil, err
		}
		for i := range files {
			if manifest.StorageOf(v.Catalog(), files[i].Path) == nil {
				named[files[i].Path] = files[i].Bytes
			}
		}
	}
	return named, nil
}
