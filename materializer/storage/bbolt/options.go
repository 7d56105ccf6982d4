package bbolt

import (
	"cmp"
	"errors"
	"log/slog"

	bolt "go.etcd.io/bbolt"
)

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
