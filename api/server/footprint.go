package server

import (
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/manifest"
)

// storedBytes returns log.Options.StoredBytes. It is an estimate: what cannot be read counts as 0.
func storedBytes(data string, m *materializer.Materializer) func(log.GroupID) int64 {
	return func(group log.GroupID) int64 {
		return folderBytes(filepath.Join(log.GroupDir(vfs.Default, data, group), stateFolder)) + dataFileBytes(m, group)
	}
}

// compacted returns log.Options.Compacted.
func compacted(m *materializer.Materializer) func(log.Partition) bool {
	return func(p log.Partition) bool {
		t := m.Catalog().TableByID(p.Table)
		return t != nil && t.Topic != nil && t.Topic.Compacts() && p.ID >= log.FirstBatches
	}
}

// dataFileBytes returns the size of the data files of the tables in a group.
func dataFileBytes(m *materializer.Materializer, group log.GroupID) (sum int64) {
	v, err := m.View()
	if err != nil {
		return 0
	}
	defer v.Close()
	tables, _ := manifest.Tables(v)
	for _, t := range tables {
		if v.Catalog().GroupOf(log.Partition{Table: t}) != group {
			continue
		}
		files, _ := manifest.Files(v, t)
		for i := range files {
			sum += files[i].Bytes
		}
	}
	return sum
}
