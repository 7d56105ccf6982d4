// Package copystore keeps the copies of a subscription on the disk of the node that runs it, until they are complete.
// For each table it has rows by key, the changes that have arrived meanwhile, and a note. All are opaque.
//
// After a crash, a spool has the writes up to some point at or after its last Sync.
package copystore

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
)

// format begins the ID of a spool. One of another format is discarded, which costs only a new copy.
const format = "1-"

// Spool is safe for concurrent use.
type Spool struct {
	ID    string
	dir   string
	db    *pebble.DB
	dirty atomic.Bool
}

// The first byte of a key. The OID of a table follows.
const (
	notes   = 'n'
	rows    = 'r'
	changes = 'c'
)

// Place orders the changes of a table.
type Place struct {
	Commit uint64 // the position of their transaction
	Number uint64 // within that
}

// Create returns a new spool in a directory, whose other contents it removes.
func Create(dir string) (*Spool, error) {
	if err := os.RemoveAll(dir); err != nil {
		return nil, err
	}
	return open(dir, format+rand.Text(), false)
}

// Open returns the spool with an ID. If the directory lacks it or it is damaged, Open empties that and returns nil.
func Open(dir, id string) (*Spool, error) {
	if len(id) > len(format) && id[:len(format)] == format && filepath.IsLocal(id) {
		if s, err := open(dir, id, true); err == nil {
			return s, nil
		}
	}
	return nil, os.RemoveAll(dir)
}

func open(dir, id string, exists bool) (*Spool, error) {
	const memtable = 16 << 20
	db, err := pebble.Open(filepath.Join(dir, id), &pebble.Options{ErrorIfNotExists: exists, MemTableSize: memtable, Logger: quiet{}})
	if err != nil {
		return nil, fmt.Errorf("open the spool: %w", err)
	}
	return &Spool{ID: id, dir: dir, db: db}, nil
}

// quiet discards Pebble's messages. A fatal one, as for a full disk, becomes a panic, which ends only the run.
type quiet struct{}

func (quiet) Infof(string, ...any)              {}
func (quiet) Errorf(string, ...any)             {}
func (quiet) Fatalf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }

// Sync makes the writes so far durable.
func (s *Spool) Sync() error {
	if !s.dirty.Swap(false) {
		return nil
	}
	return s.db.LogData(nil, pebble.Sync)
}

// Close must follow all other calls.
func (s *Spool) Close() error { return s.db.Close() }

// Destroy closes s and removes its files.
func (s *Spool) Destroy() error { return errors.Join(s.Close(), os.RemoveAll(s.dir)) }

func keyOf(kind byte, table uint32, rest ...byte) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{kind}, table), rest...)
}

func changeKey(table uint32, at Place) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(keyOf(changes, table), at.Commit), at.Number)
}

// endOf returns the first key beyond those that begin with a prefix.
func endOf(prefix []byte) []byte {
	end := slices.Clone(prefix)
	for end[len(end)-1] == 0xff { // the first byte never is
		end = end[:len(end)-1]
	}
	end[len(end)-1]++
	return end
}

// Entry is valid until the next one of its sequence.
type Entry struct {
	key   []byte
	Value []byte
}

// Place returns that of a change.
func (e Entry) Place() Place {
	return Place{binary.BigEndian.Uint64(e.key[len(e.key)-16:]), binary.BigEndian.Uint64(e.key[len(e.key)-8:])}
}

func scan(from pebble.Reader, start, end []byte) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		it, err := from.NewIter(&pebble.IterOptions{LowerBound: start, UpperBound: end})
		if err != nil {
			yield(Entry{}, err)
			return
		}
		defer func() { _ = it.Close() }() // it returns the same as Error
		for it.First(); it.Valid(); it.Next() {
			if !yield(Entry{it.Key(), it.Value()}, nil) {
				return
			}
		}
		if err := it.Error(); err != nil {
			yield(Entry{}, err)
		}
	}
}

// Notes yields the notes of all tables.
func (s *Spool) Notes() iter.Seq2[Entry, error] { return scan(s.db, []byte{notes}, []byte{notes + 1}) }

// Rows yields the rows of a table.
func (s *Spool) Rows(table uint32) iter.Seq2[Entry, error] {
	return scan(s.db, keyOf(rows, table), endOf(keyOf(rows, table)))
}

// Changes yields the changes of a table that have committed before a position, in order.
func (s *Spool) Changes(table uint32, before uint64) iter.Seq2[Entry, error] {
	return scan(s.db, keyOf(changes, table), changeKey(table, Place{Commit: before}))
}

// Batch is some writes for one table, which take effect together. It is not safe for concurrent use.
type Batch struct {
	spool *Spool
	table uint32
	batch *pebble.Batch
	err   error
}

// NewBatch returns a batch. FirstRow needs one that reads, which is slower.
func (s *Spool) NewBatch(table uint32, reads bool) *Batch {
	if reads {
		return &Batch{spool: s, table: table, batch: s.db.NewIndexedBatch()}
	}
	return &Batch{spool: s, table: table, batch: s.db.NewBatch()}
}

func (b *Batch) check(err error) {
	if b.err == nil {
		b.err = err
	}
}

// Size returns the bytes of the writes.
func (b *Batch) Size() int { return b.batch.Len() }

// SetNote replaces the note.
func (b *Batch) SetNote(note []byte) { b.check(b.batch.Set(keyOf(notes, b.table), note, nil)) }

// DeleteNote removes the note, so that a later run does not continue the copy.
func (b *Batch) DeleteNote() { b.check(b.batch.Delete(keyOf(notes, b.table), nil)) }

// PutRow adds or replaces a row.
func (b *Batch) PutRow(key, row []byte) { b.check(b.batch.Set(keyOf(rows, b.table, key...), row, nil)) }

// DeleteRow removes a row if it exists.
func (b *Batch) DeleteRow(key []byte) { b.check(b.batch.Delete(keyOf(rows, b.table, key...), nil)) }

// FirstRow returns the first row whose key begins with a prefix, or nil.
func (b *Batch) FirstRow(prefix []byte) (key, row []byte) {
	start := keyOf(rows, b.table, prefix...)
	for e, err := range scan(b.batch, start, endOf(start)) {
		b.check(err)
		if err == nil {
			key, row = bytes.Clone(e.key[len(start)-len(prefix):]), bytes.Clone(e.Value)
		}
		break
	}
	return key, row
}

// PutChange adds a change. One that is sent again replaces itself.
func (b *Batch) PutChange(at Place, change []byte) {
	b.check(b.batch.Set(changeKey(b.table, at), change, nil))
}

// DeleteChange removes a change.
func (b *Batch) DeleteChange(at Place) { b.check(b.batch.Delete(changeKey(b.table, at), nil)) }

// ClearRows removes all rows.
func (b *Batch) ClearRows() { b.clear(rows) }

// Clear removes all that the spool has of the table.
func (b *Batch) Clear() {
	for _, kind := range []byte{notes, rows, changes} {
		b.clear(kind)
	}
}

func (b *Batch) clear(kind byte) {
	b.check(b.batch.DeleteRange(keyOf(kind, b.table), endOf(keyOf(kind, b.table)), nil))
}

// Commit applies the writes unless one has failed. The batch cannot be used again.
func (b *Batch) Commit() error {
	defer func() { _ = b.batch.Close() }() // it only frees memory
	if b.err == nil {
		b.err = b.batch.Commit(pebble.NoSync)
		b.spool.dirty.Store(true)
	}
	if b.err != nil {
		return fmt.Errorf("write to the spool: %w", b.err)
	}
	return nil
}
