package fileio

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/cockroachdb/errors/oserror"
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
	if err := cmp.Or(err, f.Close()); err != nil {
		return err
	}
	if err := fs.Rename(tmp, path); err != nil {
		return err
	}
	return durable.SyncDir(fs, fs.PathDir(path))
}

// ListNumbers returns the names in dir that are numbers, ascending.
func ListNumbers(fs vfs.FS, dir string, bits int) ([]uint64, error) {
	names, err := fs.List(dir)
	if oserror.IsNotExist(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", dir, err)
	}
	var numbers []uint64
	for _, name := range names {
		if n, err := strconv.ParseUint(name, 10, bits); err == nil {
			numbers = append(numbers, n)
		}
	}
	slices.Sort(numbers)
	return numbers, nil
}
