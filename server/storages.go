package server

import (
	"io/fs"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/query"
)

// storagesOf returns the locations in which a node stores data, with the space used in each. The
// argument groups is the number of Raft groups. Data in Redis is not measured.
func storagesOf(c config.Config, groups int) []query.Storage {
	data := c.Server.Data
	free := freeBytes(data)
	state := query.Storage{Name: "state", Kind: c.Storage.Backend, Place: data, Free: free}
	written := query.Storage{Name: "log", Kind: "segments", Place: data, Free: free}
	for id := range groups {
		dir := log.GroupDir(vfs.Default, data, log.GroupID(id+1))
		state.Bytes += folderBytes(filepath.Join(dir, stateFolder))
		written.Bytes += folderBytes(filepath.Join(dir, "segments")) + folderBytes(filepath.Join(dir, "raft"))
	}
	if c.Storage.Backend == config.BackendRedis {
		state.Place, state.Bytes, state.Free = c.Redacted().Storage.Redis, -1, -1
	}
	files := query.Storage{Name: "data_files", Kind: "parquet", Place: data, Bytes: folderBytes(filepath.Join(data, manifest.DataFolder)), Free: free}
	return []query.Storage{state, written, files}
}

// freeBytes returns the free space of the disk that holds dir, or -1 if it is unknown.
func freeBytes(dir string) int64 {
	usage, err := vfs.Default.GetDiskUsage(dir)
	if err != nil {
		return -1
	}
	return int64(min(usage.AvailBytes, 1<<62))
}

// folderBytes returns the total size of the files under dir. Files that are unreadable or removed
// concurrently count as 0.
func folderBytes(dir string) (sum int64) {
	_ = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return nil //nolint:nilerr // it counts as 0
		}
		if info, err := d.Info(); err == nil {
			sum += info.Size()
		}
		return nil
	})
	return sum
}
