package bbolt

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"
	bolt "go.etcd.io/bbolt"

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

// Options configures Open. The zero value of a field means its default.
type Options struct {
	Dir           string       // required; created if it does not exist
	BeforeDurable func() error // the hook that storage.Backend describes, default none
	Logger        *slog.Logger // default discards all messages

	// Writes are collected in memory and go to the file as soon as they reach one of these limits.
	// The number of keys is limited because each key may cost a page of the file.
	BufferBytes int // default 16 MiB
	BufferKeys  int // default 16,384

	// UndoBytes is the memory for replaced values that snapshots and scans may still read. The
	// default is 128 MiB.
	UndoBytes int

	// freelist is for tests. The default type uses free pages in an order that cannot be repeated.
	freelist bolt.FreelistType
}

func (o *Options) setDefaults() error {
	if o.Dir == "" {
		return errors.New("bbolt: Options.Dir is empty")
	}
	o.freelist = cmp.Or(o.freelist, bolt.FreelistMapType)
	return nil
}
