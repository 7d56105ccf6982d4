// Package statestream encodes the state of a Raft group for snapshots and backups.
package statestream

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// snapshotMagic begins a snapshot stream. FORMAT.md draws the rest.
const snapshotMagic = "kalamst2"

// unversionedMagic begins the same stream of a release without feature versions. Such a release
// refuses snapshotMagic, and thus a backup that its own client has fetched from a newer server.
const unversionedMagic = "kalamst1"

// The kinds of block of a snapshot stream.
const (
	blockPartition = 'p' // the name of the partition that the entries after it belong to
	blockEntries   = 'e'
	blockEnd       = 'z' // the checkpoint: the stream is complete
)

const (
	blockBytes    = 256 << 10 // size at which a block of entries is closed
	maxBlockBytes = 1 << 30   // more is damage
)

type writer struct {
	w    *bufio.Writer
	stop <-chan struct{}
	buf  []byte
}

// Write streams partitions and an encoded checkpoint. It returns log.ErrSnapshotStopped if stop is closed.
func Write(w io.Writer, from storage.Reader, names []storage.PartitionName, checkpoint []byte, stop <-chan struct{}) error {
	s := &writer{w: bufio.NewWriterSize(w, blockBytes), stop: stop}
	if _, err := s.w.WriteString(snapshotMagic); err != nil {
		return err
	}
	for _, name := range names {
		if err := s.partition(from, name); err != nil {
			return err
		}
	}
	if err := s.block(blockEnd, checkpoint); err != nil {
		return err
	}
	return s.w.Flush()
}

func (s *writer) partition(from storage.Reader, name storage.PartitionName) error {
	if err := s.block(blockPartition, []byte(name)); err != nil {
		return err
	}
	s.buf = s.buf[:0]
	for e, err := range from.Scan(name, storage.Range{}) {
		if err != nil {
			return err
		}
		if name == statekey.Meta && e.Key[0] == statekey.MetaCheckpoint {
			continue // goes into the end block, so that half a snapshot has none
		}
		s.buf = codec.AppendBytes(codec.AppendBytes(s.buf, e.Key), e.Value)
		if len(s.buf) >= blockBytes {
			if err := s.block(blockEntries, s.buf); err != nil {
				return err
			}
			s.buf = s.buf[:0]
		}
	}
	if len(s.buf) == 0 {
		return nil
	}
	return s.block(blockEntries, s.buf)
}

func (s *writer) block(kind byte, payload []byte) error {
	select {
	case <-s.stop:
		return log.ErrSnapshotStopped
	default:
	}
	var head [9]byte
	head[0] = kind
	binary.LittleEndian.PutUint32(head[1:], uint32(len(payload)))
	binary.LittleEndian.PutUint32(head[5:], blockSum(kind, payload))
	if _, err := s.w.Write(head[:]); err != nil {
		return err
	}
	_, err := s.w.Write(payload)
	return err
}

func blockSum(kind byte, payload []byte) uint32 {
	table := crc32.MakeTable(crc32.Castagnoli)
	return crc32.Update(crc32.Checksum([]byte{kind}, table), table, payload)
}

// Target is what a snapshot is written to.
type Target interface {
	CreatePartition(p storage.PartitionName) error
	Put(p storage.PartitionName, key, value []byte) error
	NewBatch() storage.Batch
}

type reader struct {
	r    *bufio.Reader
	stop <-chan struct{}
	into Target
	name storage.PartitionName
}

// Read stores the partitions of a stream, and returns its checkpoint without storing it.
func Read(r io.Reader, into Target, stop <-chan struct{}) (checkpoint []byte, _ error) {
	s := &reader{r: bufio.NewReaderSize(r, blockBytes), stop: stop, into: into}
	magic := make([]byte, len(snapshotMagic))
	if _, err := io.ReadFull(s.r, magic); err != nil || string(magic) != snapshotMagic && string(magic) != unversionedMagic {
		return nil, fmt.Errorf("no snapshot of a known format: %w", errors.Join(row.ErrDamaged, err))
	}
	for {
		kind, payload, err := s.block()
		if err != nil {
			return nil, err
		}
		switch kind {
		case blockPartition:
			s.name = storage.PartitionName(payload)
			err = s.into.CreatePartition(s.name)
		case blockEntries:
			err = s.entries(payload)
		case blockEnd:
			return payload, nil
		default:
			err = row.ErrDamaged
		}
		if err != nil {
			return nil, err
		}
	}
}

func (s *reader) block() (kind byte, payload []byte, err error) {
	select {
	case <-s.stop:
		return 0, nil, log.ErrSnapshotStopped
	default:
	}
	var head [9]byte
	if _, err := io.ReadFull(s.r, head[:]); err != nil {
		return 0, nil, fmt.Errorf("read snapshot block: %w", err)
	}
	size := binary.LittleEndian.Uint32(head[1:])
	if size > maxBlockBytes {
		return 0, nil, fmt.Errorf("snapshot block of %d bytes: %w", size, row.ErrDamaged)
	}
	payload, err = readGrowing(s.r, int(size))
	if err != nil {
		return 0, nil, fmt.Errorf("read snapshot block: %w", err)
	}
	if blockSum(head[0], payload) != binary.LittleEndian.Uint32(head[5:]) {
		return 0, nil, fmt.Errorf("checksum of a snapshot block: %w", row.ErrDamaged)
	}
	return head[0], payload, nil
}

// readGrowing reads n bytes without believing n before they have come.
func readGrowing(r io.Reader, n int) ([]byte, error) {
	var buf []byte
	for len(buf) < n {
		at := len(buf)
		buf = append(buf, make([]byte, min(n-at, blockBytes*2))...)
		if _, err := io.ReadFull(r, buf[at:]); err != nil {
			return nil, err
		}
	}
	return buf, nil
}

func (s *reader) entries(payload []byte) error {
	batch := s.into.NewBatch()
	defer batch.Discard()
	d := codec.Decoder{Src: payload}
	for len(d.Src) > 0 {
		key, value := d.Bytes(), d.Bytes()
		if d.Bad {
			return fmt.Errorf("snapshot entry: %w", row.ErrDamaged)
		}
		batch.Put(s.name, key, value)
	}
	return batch.Commit()
}
