// Package spool lets a node without peers write large batches only once. A batch is durable in its
// spool before Raft receives the stub that refers to it.
package spool

import (
	"errors"
	"fmt"
	"io"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/system/durable"
	"kalamlog.dev/kalam/log/internal/fileio"
	"kalamlog.dev/kalam/log/internal/types"
)

// HeaderRoom is the space before each batch, which receives the header of its frame.
const HeaderRoom = 37

// Number names a spool among those of its group.
type Number uint64

// Spool is a segment that is begun before its entries are proposed. Their large batches are written
// to where their frames will lie, and Raft gets a stub. Applying the entry adds the headers. So such
// a batch is written once instead of twice.
//
// The file has two names, the spool's for Raft and the segment's for readers, and each is removed in
// its own time. No byte of a batch is ever written over.
type Spool struct {
	fs     vfs.FS
	number Number
	Path   string
	create func() error // makes the file on the first call

	// the partition did not go on where a frame had its place, and so will at no later place
	Missed atomic.Bool

	// guarded by Spooler.mu
	size    int64       // of the frames that have a place in it
	waiting int         // places whose entries are not applied yet
	last    types.Index // of the entries applied that have a place in it
}

func newSpool(fs vfs.FS, dir string, n Number) *Spool {
	s := &Spool{fs: fs, number: n, Path: spoolPath(fs, dir, n)}
	s.create = sync.OnceValue(func() error {
		f, err := fs.Create(s.Path, vfs.WriteCategoryUnspecified)
		if err != nil {
			return err
		}
		return errors.Join(f.Close(), durable.SyncDir(fs, dir))
	})
	return s
}

func spoolPath(fs vfs.FS, dir string, n Number) string {
	return fs.PathJoin(dir, strconv.FormatUint(uint64(n), 10))
}

// Place is where in a spool the frame of a batch goes if the batch is accepted.
type Place struct {
	Spool    *Spool
	Position int64
	at, size int  // of the batch in its entry
	Large    bool // the spool gets the batch before the entry is proposed; else applying writes it

	Batch []byte // aliases the entry
	CRC   uint32 // of batch
}

// Holds reports whether batch is the very memory that p is for. An entry may have several batches of one
// size, of which some are refused, and a checksum could not tell them apart for certain.
func (p *Place) Holds(batch []byte) bool {
	return len(batch) == len(p.Batch) && len(batch) > 0 && &batch[0] == &p.Batch[0]
}

// gap returns what the stub lacks of p's batch: nothing of a small one.
func (p *Place) gap() stubGap {
	g := stubGap{at: p.at, spool: p.Spool.number, position: p.Position + HeaderRoom}
	if p.Large {
		g.size, g.crc = p.size, p.CRC
	}
	return g
}

// write durably writes the large batches of those places that are the spool's. Several may write at
// once.
func (s *Spool) write(places []Place) error {
	if err := s.create(); err != nil {
		return err
	}
	f, err := s.fs.OpenReadWrite(s.Path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	defer f.Close() // errors of writing come from the sync
	for _, p := range places {
		if p.Spool != s || !p.Large {
			continue
		}
		if _, err := f.WriteAt(p.Batch, p.Position+HeaderRoom); err != nil {
			return err
		}
	}
	return f.SyncData()
}

var errSpoolChecksum = errors.New("wrong checksum")

// readSpooled reads the batch that a stub lacks from the spool at path.
func readSpooled(fs vfs.FS, path string, batch []byte, g stubGap) error {
	f, err := fs.Open(path)
	if err == nil {
		defer f.Close()
		_, err = io.ReadFull(io.NewSectionReader(f, g.position, int64(g.size)), batch)
	}
	if err == nil && fileio.Checksum(0, batch) != g.crc {
		err = errSpoolChecksum
	}
	if oserror.IsNotExist(err) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, errSpoolChecksum) {
		return &fileio.CorruptionError{Path: path, Position: g.position, Err: fmt.Errorf("a batch of the raft log cannot be read: %w; restore a backup", err)}
	}
	return err
}
