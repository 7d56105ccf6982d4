package segment

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"kalamlog.dev/kalam/log/internal/fileio"
	"kalamlog.dev/kalam/log/internal/types"
)

// SnapshotVersion is the first byte of a snapshot stream.
//
// A snapshot stream has a whole replica. Backups are restored from one. Between nodes Raft carries
// only a reference (package transfer), but an earlier release may have left a stream in the Raft log:
//
//	| version u8 = 2 |
//	for each partition with kept changes: | 1 u8 | table u32 | partition u16 | frame ... | 0 u32 |
//	| 0 u8 | the Fold's stream |
//
// A partition may come in several pieces, one after the other. The first frame of it holds its
// start. Integers are little-endian; frames are as in segments, so each carries its checksum. In
// version 1 the first frame began at offset 0.
const SnapshotVersion = 2

// Ranges returns every partition that has a directory and kept changes, in order.
func (s *Store) Ranges() ([]Range, error) {
	ids, err := s.Partitions()
	if err != nil {
		return nil, err
	}
	var ranges []Range
	for _, id := range ids {
		start, end, err := s.readBounds(id)
		if err != nil {
			return nil, err
		}
		if end > start.Offset {
			ranges = append(ranges, Range{Partition: id, Start: start.Offset, End: end})
		}
	}
	return ranges, nil
}

// Save writes the frames of a range as one partition of a snapshot stream.
func (s *Store) Save(out *bufio.Writer, pr Range, stop <-chan struct{}) error {
	p, err := s.Partition(pr.Partition)
	if err != nil {
		return err
	}
	generation := p.generation.Load()
	rd := newReader(p, pr.Start, ScanChunk)
	rd.below = true // the start may have moved since
	head := binary.LittleEndian.AppendUint32([]byte{1}, uint32(pr.Partition.Table))
	if _, err := out.Write(binary.LittleEndian.AppendUint16(head, uint16(pr.Partition.ID))); err != nil {
		return err
	}
	for {
		select {
		case <-stop:
			return types.ErrSnapshotStopped
		default:
		}
		f, ok, err := rd.nextOf(generation, pr.End)
		if err != nil {
			return err
		}
		if !ok {
			break
		}
		if _, err := out.Write(f.raw); err != nil {
			return err
		}
	}
	_, err = out.Write(make([]byte, 4))
	return err
}

// Receive writes the partitions of a snapshot to segments under dir, durably.
func (s *Store) Receive(in *bufio.Reader, dir string, stop <-chan struct{}) error {
	version, err := in.ReadByte()
	if err != nil || version != SnapshotVersion {
		return fmt.Errorf("read snapshot: version %d is not known: %w", version, err)
	}
	if err := fileio.RemoveAll(s.fs, dir); err != nil {
		return err
	}
	target := s.sibling(dir)
	defer target.Close()
	if err := s.fs.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for {
		select {
		case <-stop:
			return types.ErrSnapshotStopped
		default:
		}
		more, err := in.ReadByte()
		if err != nil {
			return fmt.Errorf("read snapshot: %w", err)
		}
		if more == 0 {
			return target.Sync()
		}
		if more != 1 {
			return fmt.Errorf("read snapshot: %d stands where a partition begins", more)
		}
		if err := target.receivePartition(in); err != nil {
			return fmt.Errorf("read snapshot: %w", err)
		}
	}
}

// sibling returns a store like s for a directory that is being filled.
func (s *Store) sibling(dir string) *Store {
	return New(s.fs, dir, s.segmentBytes, FileLimits{Idle: 1, Max: min(s.files.Max, 16)}, noBounds{})
}

// noBounds is the bounds of a store that has yet to be filled.
type noBounds struct{}

func (noBounds) Start(types.Partition) (types.Start, error) { return types.Start{}, nil }
func (noBounds) End(types.Partition) (types.Offset, error)  { return 0, nil }

// Unpack implements bounds: nothing is read of such a store.
func (noBounds) Unpack(types.Partition, []byte) ([][]byte, error) {
	return nil, errors.New("a store that is being filled is not read")
}

func readPartitionID(in io.Reader) (types.Partition, error) {
	var head [6]byte
	_, err := io.ReadFull(in, head[:])
	return types.Partition{Table: types.TableID(binary.LittleEndian.Uint32(head[:])), ID: types.PartitionID(binary.LittleEndian.Uint16(head[4:]))}, err
}

func (s *Store) receivePartition(in *bufio.Reader) error {
	id, err := readPartitionID(in)
	if err != nil {
		return err
	}
	p, err := s.Partition(id)
	if err == nil {
		err = p.Load()
	}
	if err != nil {
		return err
	}
	return p.receive(in, p.last() == nil)
}

var errOtherFrames = fmt.Errorf("%w: it does not follow the one before", errFrame)

// receive appends the frames of a stream. If they are the first, they may begin at any offset.
func (p *Partition) receive(in *bufio.Reader, first bool) error {
	for ; ; first = false {
		f, ok, err := receiveFrame(in, p.seed)
		if err != nil || !ok {
			return err
		}
		if first {
			p.next = f.base
		}
		if f.base != p.next {
			return fmt.Errorf("%w: offset %d instead of %d", errOtherFrames, f.base, p.next)
		}
		if err := p.append(f.raw, []frame{f}); err != nil {
			return err
		}
	}
}

func receiveFrame(in *bufio.Reader, seed uint32) (frame, bool, error) {
	var length [4]byte
	if _, err := io.ReadFull(in, length[:]); err != nil {
		return frame{}, false, err
	}
	if binary.LittleEndian.Uint32(length[:]) == 0 {
		return frame{}, false, nil
	}
	size, err := frameSize(length[:])
	if err != nil {
		return frame{}, false, err
	}
	buf := make([]byte, size)
	copy(buf, length[:])
	if _, err := io.ReadFull(in, buf[4:]); err != nil {
		return frame{}, false, err
	}
	f, err := decodeFrame(buf, seed)
	return f, err == nil, err
}

// Range is the kept changes of a partition.
type Range struct {
	Partition types.Partition  `json:"partition"`
	Start     types.Offset     `json:"start"`
	End       types.Offset     `json:"end"`
	Segments  []Info           `json:"segments"`        // of the leader, to estimate sizes
	Checksums []prefixChecksum `json:"marks,omitempty"` // see Store.Checksums
}

// BytesFrom estimates the size of the changes from an offset on.
func (r Range) BytesFrom(from types.Offset) int64 {
	sum := 0.0
	for _, s := range r.Segments {
		if first, end := max(from, s.Base), min(r.End, s.End); first < end {
			sum += float64(s.Bytes) * float64(end-first) / float64(s.End-s.Base)
		}
	}
	return int64(sum)
}
