package materializer

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/kafkastate"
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

// Prepare implements log.Fold. What it returns is a *groupView, which Release closes.
func (m *groupState) Prepare() (any, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.viewLocked()
}

// Save implements log.Fold. It returns log.ErrSnapshotStopped if stop is closed.
func (m *groupState) Save(view any, w io.Writer, stop <-chan struct{}) error {
	v, ok := view.(*groupView)
	if !ok {
		return fmt.Errorf("save snapshot: a view of type %T", view)
	}
	err := v.save(w, stop)
	switch {
	case err == nil || errors.Is(err, log.ErrSnapshotStopped):
		return err
	case errors.Is(err, storage.ErrStale):
		return fmt.Errorf("save snapshot: %w: %w", log.ErrSnapshotAborted, err)
	}
	return fmt.Errorf("save snapshot: %w", err)
}

// Release implements log.Fold.
func (m *groupState) Release(view any) error {
	v, ok := view.(*groupView)
	if !ok {
		return fmt.Errorf("release snapshot: a view of type %T", view)
	}
	return v.snapshot.Close()
}

// Save streams the state of a group as Restore reads it. It may be repeated: the bytes are the
// same. It returns log.ErrSnapshotStopped if stop is closed.
func (v *View) Save(group log.GroupID, w io.Writer, stop <-chan struct{}) error {
	return v.groups[group-1].save(w, stop)
}

func (v *groupView) save(w io.Writer, stop <-chan struct{}) error {
	s := &snapshotWriter{w: bufio.NewWriterSize(w, blockBytes), stop: stop}
	return s.run(v)
}

// partitions returns the storage partitions that the group's catalog implies.
func (v *groupView) partitions() []storage.PartitionName {
	names := []storage.PartitionName{statekey.Meta}
	for _, r := range v.large {
		names = append(names, r.Storage())
	}
	for _, t := range v.catalog.StoredTables() {
		names = append(names, v.state.namesOf(t)...)
		if t.Topic == nil && t.ID >= catalog.FirstUserTable && v.state.holds(log.Partition{Table: t.ID}) && kafkastate.Exists(v.snapshot, t.ID) {
			names = append(names, statekey.Producers(t.ID))
		}
		if v.state.holds(log.Partition{Table: t.ID}) {
			names = append(names, t.FeaturePartitions()...)
			for _, ix := range t.IndexPlans() {
				names = append(names, ix.Partitions...)
			}
		}
	}
	return names
}

type snapshotWriter struct {
	w    *bufio.Writer
	stop <-chan struct{}
	buf  []byte
}

func (s *snapshotWriter) run(v *groupView) error {
	if _, err := s.w.WriteString(snapshotMagic); err != nil {
		return err
	}
	for _, name := range v.partitions() {
		if err := s.partition(v.snapshot, name); err != nil {
			return err
		}
	}
	if err := s.block(blockEnd, appendCheckpoint(nil, v.at)); err != nil {
		return err
	}
	return s.w.Flush()
}

func (s *snapshotWriter) partition(from storage.Reader, name storage.PartitionName) error {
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

func (s *snapshotWriter) block(kind byte, payload []byte) error {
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

// Restore implements log.Fold. It is crash-safe: the old checkpoint goes first and durably, the new
// one comes last, and a state without checkpoint is emptied when
// it is opened.
// Readers are refused until it is done, and for good if it fails.
func (m *groupState) Restore(r io.Reader, stop <-chan struct{}) (log.Checkpoint, error) {
	m.setRestoring(true)
	before := m.Catalog()
	if err := m.clear(); err != nil {
		return log.Checkpoint{}, fmt.Errorf("restore: %w", err)
	}
	if err := m.backend.Sync(); err != nil {
		return log.Checkpoint{}, fmt.Errorf("restore: %w", err)
	}
	s := &snapshotReader{r: bufio.NewReaderSize(r, blockBytes), stop: stop, into: m.backend}
	if err := s.run(); errors.Is(err, log.ErrSnapshotStopped) {
		return log.Checkpoint{}, err
	} else if err != nil {
		return log.Checkpoint{}, fmt.Errorf("restore: %w", err)
	}
	if err := m.backend.Sync(); err != nil {
		return log.Checkpoint{}, fmt.Errorf("restore: %w", err)
	}
	if err := m.load(); err != nil {
		return log.Checkpoint{}, fmt.Errorf("restore: %w", err)
	}
	m.setRestoring(false)
	m.all.notifyDropped(m, before, idsOf(before.StoredTables()))
	m.all.notifyAgain()
	return m.checkpoint.Checkpoint, nil
}

// restoreTarget is what a snapshot is written to.
type restoreTarget interface {
	CreatePartition(p storage.PartitionName) error
	Put(p storage.PartitionName, key, value []byte) error
	NewBatch() storage.Batch
}

type snapshotReader struct {
	r    *bufio.Reader
	stop <-chan struct{}
	into restoreTarget
	name storage.PartitionName
}

func (s *snapshotReader) run() error {
	magic := make([]byte, len(snapshotMagic))
	if _, err := io.ReadFull(s.r, magic); err != nil || string(magic) != snapshotMagic && string(magic) != unversionedMagic {
		return fmt.Errorf("no snapshot of a known format: %w", errors.Join(row.ErrDamaged, err))
	}
	for {
		kind, payload, err := s.block()
		if err != nil {
			return err
		}
		switch kind {
		case blockPartition:
			s.name = storage.PartitionName(payload)
			err = s.into.CreatePartition(s.name)
		case blockEntries:
			err = s.entries(payload)
		case blockEnd:
			if _, err := decodeCheckpoint(payload); err != nil {
				return err
			}
			return s.into.Put(statekey.Meta, []byte{statekey.MetaCheckpoint}, payload)
		default:
			err = row.ErrDamaged
		}
		if err != nil {
			return err
		}
	}
}

func (s *snapshotReader) block() (kind byte, payload []byte, err error) {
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

func (s *snapshotReader) entries(payload []byte) error {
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
