package fileio

import (
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/system/durable"
)

// TempSuffix is appended to the name of a file while ReplaceFile writes its new contents.
const TempSuffix = ".new"

// ReadFile returns the contents of a file.
func ReadFile(fs vfs.FS, path string) ([]byte, error) {
	f, err := fs.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(f)
}

// ReplaceFile atomically and durably replaces the contents of path with data. After a crash, the
// file has either its old or its new contents.
func ReplaceFile(fs vfs.FS, path string, data []byte) error {
	tmp := path + TempSuffix
	f, err := fs.Create(tmp, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err == nil {
		err = f.Sync()
	}
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	if err != nil {
		return err
	}
	if err := fs.Rename(tmp, path); err != nil {
		return err
	}
	return durable.SyncDir(fs, fs.PathDir(path))
}
