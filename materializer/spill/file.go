package spill

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"math/bits"
	"os"
	"syscall"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/storage"
)

// Options configures Create. The zero value of a field means its default.
type Options struct {
	Dir string // created if it does not exist; default that of the system for temporary files

	// Room is called before the file grows by another 128 blocks, and fails if it must not.
	Room func() error

	BlockBytes int // the unit of reads, and of the sizes of all buffers; default 8 KiB
}

const (
	roomBlocks   = 128
	bufferBlocks = 256
	cacheBits    = 9
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// File is a temporary file. It has no name, so it disappears when it is closed or the process ends.
//
// After a failure, writes are lost and reads find nothing until Rewind. The caller must therefore check
// Err before it accepts a result.
type File struct {
	// Interrupt, if set, is called before each access to the disk, and fails the File with its error.
	Interrupt func() error

	options Options
	file    *os.File
	err     error

	size, pinned int64
	granted      int64             // the size that Room has allowed
	free         map[int64][]int64 // offsets after pinned, by capacity

	cache  [1 << cacheBits]cached
	filter filter // nil until a Tree needs it
}

// extent locates a block.
type extent struct {
	offset    int64
	size, sum uint32
}

// capacity rounds the size up by at most an eighth, so that a similar block can reuse the space.
func (e extent) capacity() int64 {
	unit := int64(1) << max(0, bits.Len32(e.size)-4)
	return (int64(e.size) + unit - 1) &^ (unit - 1)
}

type cached struct {
	extent
	data []byte
}

// Create returns an empty File, which must be closed.
func Create(o Options) (*File, error) {
	o.Dir, o.BlockBytes = cmp.Or(o.Dir, os.TempDir()), cmp.Or(o.BlockBytes, 8<<10)
	if err := os.MkdirAll(o.Dir, 0o700); err != nil {
		return nil, explain(err)
	}
	file, err := os.CreateTemp(o.Dir, "workspace-")
	if err != nil {
		return nil, explain(err)
	}
	if err := os.Remove(file.Name()); err != nil {
		return nil, errors.Join(explain(err), file.Close())
	}
	return &File{options: o, file: file, free: map[int64][]int64{}}, nil
}

func explain(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT), problem.Is(err, problem.DiskFull):
		return problem.New(problem.DiskFull, "not enough disk space for the uncommitted changes of the transaction").NothingWritten().
			WithHint("free some space beyond limits.min_free, or change fewer rows at a time").Because(err)
	}
	return fmt.Errorf("temporary file of the transaction: %w", err)
}

// Close frees the disk space. It is idempotent.
func (f *File) Close() {
	_ = f.file.Close() // the contents are not needed
	f.Fail(explain(os.ErrClosed))
}

// Err returns the first failure. f may be nil.
func (f *File) Err() error {
	if f == nil {
		return nil
	}
	return f.err
}

// Fail records err as a failure, unless it is nil.
func (f *File) Fail(err error) {
	if f.err == nil {
		f.err = err
	}
}

// BufferBytes returns the amount of data to collect in memory for one Tree.Add.
func (f *File) BufferBytes() int { return bufferBlocks * f.options.BlockBytes }

// Memory estimates the bytes of the cache, the filter and the lists of blocks.
func (f *File) Memory() int {
	const perBlock = 48
	block := f.options.BlockBytes
	return min(int(f.size), len(f.cache)*block) + 8*len(f.filter) + int(f.size)/block*perBlock
}

// Pin protects the current contents from being overwritten, and returns the size of the file.
func (f *File) Pin() int64 {
	f.pinned = f.size
	clear(f.free)
	return f.size
}

// Rewind discards the failure, and all that was written since Pin returned size. It needs no free space.
func (f *File) Rewind(size int64) {
	f.size, f.granted, f.err = size, size, explain(f.file.Truncate(size))
	f.Pin()
}

// Poll calls Interrupt, and then returns Err.
func (f *File) Poll() error {
	if f.Interrupt != nil {
		f.Fail(f.Interrupt())
	}
	return f.err
}

func (f *File) write(data []byte) extent {
	e := extent{size: uint32(len(data)), sum: crc32.Checksum(data, castagnoli)}
	e.offset = f.allocate(e.capacity())
	if c := f.slot(e); c.offset == e.offset {
		*c = cached{}
	}
	if f.Poll() == nil {
		_, err := f.file.WriteAt(data, e.offset)
		f.Fail(explain(err))
	}
	return e
}

func (f *File) allocate(capacity int64) (offset int64) {
	if free := f.free[capacity]; len(free) > 0 {
		f.free[capacity] = free[:len(free)-1]
		return free[len(free)-1]
	}
	offset, f.size = f.size, f.size+capacity
	if f.size > f.granted && f.options.Room != nil {
		f.granted = f.size + int64(roomBlocks*f.options.BlockBytes)
		f.Fail(explain(f.options.Room()))
	}
	return offset
}

// release allows the reuse of a block's space, unless it is pinned.
func (f *File) release(e extent) {
	if e.offset >= f.pinned {
		f.free[e.capacity()] = append(f.free[e.capacity()], e.offset)
	}
}

func (f *File) slot(e extent) *cached {
	const goldenRatio = 0x9e3779b97f4a7c15
	return &f.cache[uint64(e.offset)*goldenRatio>>(64-cacheBits)]
}

// read returns a block, which never changes, or nil after a failure.
func (f *File) read(e extent) []byte {
	c := f.slot(e)
	if c.extent == e && f.err == nil {
		return c.data
	}
	if f.Poll() != nil {
		return nil
	}
	data := make([]byte, e.size)
	if _, err := f.file.ReadAt(data, e.offset); err != nil || crc32.Checksum(data, castagnoli) != e.sum {
		f.Fail(explain(cmp.Or(err, storage.ErrDamaged)))
		return nil
	}
	if len(data) <= 2*f.options.BlockBytes {
		*c = cached{e, data}
	}
	return data
}
