package bbolt

import (
	"errors"
	"fmt"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/system/durable"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/materializer/storage/writeback"
)

// fileName is the name of the store's file in Options.Dir.
const fileName = "state.bbolt"

// Open opens the store in o.Dir, or creates one. It returns an error if the parts of the store that
// it reads are damaged, or if the store has lost writes that an earlier Sync made durable.
func Open(o Options) (storage.Backend, error) {
	if err := o.setDefaults(); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(o.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("make state directory: %w", err)
	}
	b, err := openBase(o.Dir, o.freelist)
	if err != nil {
		return nil, fmt.Errorf("open state store: %w", err)
	}
	if err := syncDir(o.Dir); err != nil {
		return nil, errors.Join(err, b.Close())
	}
	backend, err := writeback.Open(writeback.Options{
		Base: b, Dir: o.Dir, BeforeDurable: o.BeforeDurable, Logger: o.Logger,
		BufferBytes: o.BufferBytes, BufferKeys: o.BufferKeys, UndoBytes: o.UndoBytes,
	})
	if err != nil {
		return nil, fmt.Errorf("open state store %s: %w", o.Dir, err)
	}
	return backend, nil
}

// syncDir makes the names of the files in dir durable. bbolt syncs its file but not the directory.
func syncDir(dir string) error {
	if err := durable.SyncDir(vfs.Default, dir); err != nil {
		return fmt.Errorf("sync state directory: %w", err)
	}
	return nil
}
