package log

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// A snapshot stream has a whole replica. Backups are restored from one. Between nodes Raft carries
// only a reference (offer.go), but an earlier release may have left a stream in the Raft log:
//
//	| version u8 = 2 |
//	for each partition with kept changes: | 1 u8 | table u32 | partition u16 | frame ... | 0 u32 |
//	| 0 u8 | the Fold's stream |
//
// A partition may come in several pieces, one behind the other. The first frame of it holds its
// start. Integers are little-endian; frames are as in segments, so each carries its checksum. In
// version 1 the first frame began at offset 0.
const snapshotVersion = 2

// snapshotView is a replica between two updates.
type snapshotView struct {
	index  Index
	fold   any
	ranges []partitionRange
}

// partitionRange is what a snapshot has of a partition.
type partitionRange struct {
	id         Partition
	start, end Offset
}

// prepareSnapshot takes a view. No segment is removed until releaseSnapshot.
func (r *replica) prepareSnapshot() (*snapshotView, error) {
	if err := r.failure.err(); err != nil {
		return nil, err
	}
	r.drops.hold()
	v, err := r.viewNow()
	if err != nil {
		r.drops.release()
	}
	return v, err
}

func (r *replica) viewNow() (*snapshotView, error) {
	ranges, err := r.store.listRanges()
	if err != nil {
		return nil, err
	}
	fold, err := r.fold.Prepare()
	if err != nil {
		return nil, fmt.Errorf("prepare snapshot: %w", err)
	}
	return &snapshotView{index: Index(r.store.applied.Load()), fold: fold, ranges: ranges}, nil
}

// listRanges returns every partition that has a folder and kept changes, in order.
func (s *store) listRanges() ([]partitionRange, error) {
	ids, err := s.listPartitions()
	if err != nil {
		return nil, err
	}
	var ranges []partitionRange
	for _, id := range ids {
		start, end, err := s.readBounds(id)
		if err != nil {
			return nil, err
		}
		if end > start.Offset {
			ranges = append(ranges, partitionRange{id, start.Offset, end})
		}
	}
	return ranges, nil
}

// listNumbers returns the names in dir that are numbers, ascending.
func listNumbers(fs vfs.FS, dir string, bits int) ([]uint64, error) {
	names, err := fs.List(dir)
	if oserror.IsNotExist(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", dir, err)
	}
	var numbers []uint64
	for _, name := range names {
		if n, err := strconv.ParseUint(name, 10, bits); err == nil {
			numbers = append(numbers, n)
		}
	}
	slices.Sort(numbers)
	return numbers, nil
}

// releaseSnapshot ends what prepareSnapshot began.
func (r *replica) releaseSnapshot(v *snapshotView) error {
	defer r.drops.release()
	return r.fold.Release(v.fold)
}

func (s *store) savePartition(out *bufio.Writer, pr partitionRange, stop <-chan struct{}) error {
	p, err := s.partition(pr.id)
	if err != nil {
		return err
	}
	generation := p.generation.Load()
	rd := newReader(p, pr.start, scanChunk)
	rd.below = true // the start may have moved since
	head := binary.LittleEndian.AppendUint32([]byte{1}, uint32(pr.id.Table))
	if _, err := out.Write(binary.LittleEndian.AppendUint16(head, uint16(pr.id.ID))); err != nil {
		return err
	}
	for {
		select {
		case <-stop:
			return ErrSnapshotStopped
		default:
		}
		f, ok, err := rd.nextOf(generation, pr.end)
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

// nextOf is next for the segments of one generation: a snapshot that was installed since may lack
// changes that were kept then.
func (r *reader) nextOf(generation uint64, end Offset) (frame, bool, error) {
	defer r.part.store.replacing.leave()
	if !r.part.store.replacing.enter() || r.part.generation.Load() != generation {
		return frame{}, false, errInstalling()
	}
	return r.next(end)
}

// receive writes the partitions of a snapshot to segments under dir, durably.
func (s *store) receive(in *bufio.Reader, dir string, stop <-chan struct{}) error {
	version, err := in.ReadByte()
	if err != nil || version != snapshotVersion {
		return fmt.Errorf("read snapshot: version %d is not known: %w", version, err)
	}
	if err := removeAll(s.fs, dir); err != nil {
		return err
	}
	target := s.sibling(dir)
	defer target.files.close()
	if err := s.fs.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for {
		select {
		case <-stop:
			return ErrSnapshotStopped
		default:
		}
		more, err := in.ReadByte()
		if err != nil {
			return fmt.Errorf("read snapshot: %w", err)
		}
		if more == 0 {
			return target.sync()
		}
		if more != 1 {
			return fmt.Errorf("read snapshot: %d stands where a partition begins", more)
		}
		if err := target.receivePartition(in); err != nil {
			return fmt.Errorf("read snapshot: %w", err)
		}
	}
}

// sibling returns a store like s for a folder that is being filled.
func (s *store) sibling(dir string) *store {
	return newStore(s.fs, dir, s.segmentBytes, fileLimits{kept: 1, most: min(s.files.most, 16)}, noBounds{})
}

// noBounds is the bounds of a store that has yet to be filled.
type noBounds struct{}

func (noBounds) Start(Partition) (Start, error) { return Start{}, nil }
func (noBounds) End(Partition) (Offset, error)  { return 0, nil }

// Unpack implements bounds: nothing is read of such a store.
func (noBounds) Unpack(Partition, []byte) ([][]byte, error) {
	return nil, errors.New("a store that is being filled is not read")
}

func readPartitionID(in io.Reader) (Partition, error) {
	var head [6]byte
	_, err := io.ReadFull(in, head[:])
	return Partition{Table: TableID(binary.LittleEndian.Uint32(head[:])), ID: PartitionID(binary.LittleEndian.Uint16(head[4:]))}, err
}

func (s *store) receivePartition(in *bufio.Reader) error {
	id, err := readPartitionID(in)
	if err != nil {
		return err
	}
	p, err := s.partition(id)
	if err == nil {
		err = p.load()
	}
	if err != nil {
		return err
	}
	return p.receive(in, p.last() == nil)
}

var errOtherFrames = fmt.Errorf("%w: it does not follow the one before", errFrame)

// receive appends the frames of a stream. If they are the first, they may begin at any offset.
func (p *partition) receive(in *bufio.Reader, first bool) error {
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
