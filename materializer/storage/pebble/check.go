package pebble

import (
	"context"
	"errors"
	"fmt"
	"slices"

	pebbledb "github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/objstorage"
	"github.com/cockroachdb/pebble/v2/sstable"

	"kalamlog.dev/kalam/materializer/storage"
)

var _ storage.Checker = (*Backend)(nil)

// Check implements storage.Checker: it reads every block of every table file from the disk and
// compares its checksum. That includes blocks whose values have been overwritten or deleted since.
func (b *Backend) Check(ctx context.Context) error {
	tables, err := b.startCheck()
	if err != nil {
		return err
	}
	defer b.readers.leave()
	var damaged []error
	for _, t := range tables {
		if err := ctx.Err(); err != nil {
			return err
		}
		// An error is ignored if a compaction has replaced the file meanwhile.
		if err := b.checkTable(ctx, t); err != nil && b.isLive(t) {
			damaged = append(damaged, fmt.Errorf("file %s: %w: %w", b.db.ObjProvider().Path(t), storage.ErrDamaged, err))
		}
	}
	return errors.Join(damaged...)
}

// startCheck returns the files to check. Unless it fails it enters readers, which the caller must
// leave.
func (b *Backend) startCheck() ([]objstorage.ObjectMetadata, error) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	if b.closed {
		return nil, storage.ErrClosed
	}
	tables, err := b.liveTables()
	if err == nil {
		b.readers.enter()
	}
	return tables, err
}

// liveTables returns the table files that are part of the store now.
func (b *Backend) liveTables() ([]objstorage.ObjectMetadata, error) {
	levels, err := b.db.SSTables()
	if err != nil {
		return nil, fmt.Errorf("list table files: %w", err)
	}
	live := map[string]bool{}
	for _, level := range levels {
		for _, t := range level {
			live[t.BackingSSTNum.String()] = true
		}
	}
	var tables []objstorage.ObjectMetadata
	for _, o := range b.db.ObjProvider().List() {
		if live[o.DiskFileNum.String()] {
			tables = append(tables, o)
		}
	}
	return tables, nil
}

func (b *Backend) isLive(t objstorage.ObjectMetadata) bool {
	tables, err := b.liveTables()
	return err != nil || slices.ContainsFunc(tables, func(o objstorage.ObjectMetadata) bool { return o.DiskFileNum == t.DiskFileNum })
}

// checkTable compares the checksums of all blocks of a file. It does not use the cache, which may
// have blocks from before the damage.
func (b *Backend) checkTable(ctx context.Context, t objstorage.ObjectMetadata) error {
	return b.readTable(ctx, t, (*sstable.Reader).ValidateBlockChecksums)
}

func (b *Backend) readTable(ctx context.Context, t objstorage.ObjectMetadata, read func(*sstable.Reader) error) error {
	file, err := b.db.ObjProvider().OpenForReading(ctx, t.FileType, t.DiskFileNum, objstorage.OpenOptions{MustExist: true})
	if err != nil {
		return err
	}
	var o pebbledb.Options
	o.EnsureDefaults()
	r, err := sstable.NewReader(ctx, file, o.MakeReaderOptions())
	if err != nil {
		return errors.Join(err, file.Close())
	}
	return errors.Join(read(r), r.Close())
}
