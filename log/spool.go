package log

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
)

// spoolNumber names a spool among those of its group.
type spoolNumber uint64

// spool is a segment that is begun before its entries are proposed. Their large batches are written
// to where their frames will lie, and Raft gets a stub. Applying the entry adds the headers. So such
// a batch is written once instead of twice.
//
// The file has two names, the spool's for Raft and the segment's for readers, and each is removed in
// its own time. No byte of a batch is ever written over.
type spool struct {
	fs     vfs.FS
	number spoolNumber
	path   string
	create func() error // makes the file on the first call

	// the partition did not go on where a frame had its place, and so will at no later place
	missed atomic.Bool

	// guarded by spooler.mu
	size    int64 // of the frames that have a place in it
	waiting int   // places whose entries are not applied yet
	last    Index // of the entries applied that have a place in it
}

func newSpool(fs vfs.FS, dir string, n spoolNumber) *spool {
	s := &spool{fs: fs, number: n, path: spoolPath(fs, dir, n)}
	s.create = sync.OnceValue(func() error {
		f, err := fs.Create(s.path, vfs.WriteCategoryUnspecified)
		if err != nil {
			return err
		}
		return errors.Join(f.Close(), durable.SyncDir(fs, dir))
	})
	return s
}

func spoolPath(fs vfs.FS, dir string, n spoolNumber) string {
	return fs.PathJoin(dir, strconv.FormatUint(uint64(n), 10))
}

// place is where in a spool the frame of a batch goes if the batch is accepted.
type place struct {
	spool    *spool
	position int64
	at, size int  // of the batch in its entry
	large    bool // the spool gets the batch before the entry is proposed; else applying writes it

	batch []byte // aliases the entry
	crc   uint32 // of batch
}

// holds reports whether batch is the very memory that p is for. An entry may have several batches of one
// size, of which some are refused, and a checksum could not tell them apart for certain.
func (p *place) holds(batch []byte) bool {
	return len(batch) == len(p.batch) && len(batch) > 0 && &batch[0] == &p.batch[0]
}

// gap returns what the stub lacks of p's batch: nothing of a small one.
func (p *place) gap() stubGap {
	g := stubGap{at: p.at, spool: p.spool.number, position: p.position + frameHeaderSize}
	if p.large {
		g.size, g.crc = p.size, p.crc
	}
	return g
}

// write durably writes the large batches of those places that are the spool's. Several may write at
// once.
func (s *spool) write(places []place) error {
	if err := s.create(); err != nil {
		return err
	}
	f, err := s.fs.OpenReadWrite(s.path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	defer f.Close() // errors of writing come from the sync
	for _, p := range places {
		if p.spool != s || !p.large {
			continue
		}
		if _, err := f.WriteAt(p.batch, p.position+frameHeaderSize); err != nil {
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
	if err == nil && checksum(0, batch) != g.crc {
		err = errSpoolChecksum
	}
	if oserror.IsNotExist(err) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, errSpoolChecksum) {
		return &CorruptionError{Path: path, Position: g.position, Err: fmt.Errorf("a batch of the raft log cannot be read: %w; restore a backup", err)}
	}
	return err
}
