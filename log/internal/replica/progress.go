package replica

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/log/internal/fileio"
	"kalamlog.dev/kalam/log/internal/types"
)

// progressFile is the file named floor. It records how far the node had come, apart from the state
// and the Raft log, so that the next start notices if either has lost something. The file has two
// slots, written in turn:
//
//	| magic "KFLR" | crc u32 | sequence u64 | checkpoint u64 | applied u64 | zeros up to 4096 |
//
// Integers are little-endian; crc is CRC-32C of what follows it up to the zeros. checkpoint is an
// index that the state had durably; it is written with fsync. applied is an index that the Raft log
// had durably; it is written after every update without fsync. It survives a kill of the process
// and mostly not a power loss, and is a true lower bound in any case.
type progressFile struct {
	file vfs.File

	mu       sync.Mutex
	state    progress
	sequence uint64
}

type progress struct {
	checkpoint types.Index
	applied    types.Index
}

const (
	progressMagic    = "KFLR"
	progressSlotSize = 4096
	progressDataSize = 32
)

// openProgress reads the floor file, or makes it if there is none.
func openProgress(fs vfs.FS, path string) (*progressFile, error) {
	data, err := fileio.ReadFile(fs, path)
	if oserror.IsNotExist(err) {
		data = make([]byte, 2*progressSlotSize)
		encodeProgress(data, 0, progress{})
		if err := fileio.ReplaceFile(fs, path, slices.Clone(data)); err != nil { // a vfs.File may modify its input
			return nil, fmt.Errorf("create floor file: %w", err)
		}
	} else if err != nil {
		return nil, fmt.Errorf("read floor file: %w", err)
	}
	fl := &progressFile{}
	found := false
	for slot := range 2 {
		sequence, state, ok := decodeProgress(data, slot)
		if ok && (!found || sequence > fl.sequence) {
			fl.sequence, fl.state, found = sequence, state, true
		}
	}
	if !found {
		return nil, &fileio.CorruptionError{Path: path, Err: errors.New("neither slot has a valid checksum")}
	}
	fl.file, err = fs.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, fmt.Errorf("open floor file: %w", err)
	}
	return fl, nil
}

func encodeProgress(b []byte, sequence uint64, s progress) {
	copy(b, progressMagic)
	binary.LittleEndian.PutUint64(b[8:], sequence)
	binary.LittleEndian.PutUint64(b[16:], uint64(s.checkpoint))
	binary.LittleEndian.PutUint64(b[24:], uint64(s.applied))
	binary.LittleEndian.PutUint32(b[4:], fileio.Checksum(0, b[8:progressDataSize]))
}

func decodeProgress(data []byte, slot int) (uint64, progress, bool) {
	start := slot * progressSlotSize
	if len(data) < start+progressDataSize {
		return 0, progress{}, false
	}
	b := data[start : start+progressDataSize]
	if string(b[:4]) != progressMagic || binary.LittleEndian.Uint32(b[4:]) != fileio.Checksum(0, b[8:]) {
		return 0, progress{}, false
	}
	return binary.LittleEndian.Uint64(b[8:]), progress{
		checkpoint: types.Index(binary.LittleEndian.Uint64(b[16:])),
		applied:    types.Index(binary.LittleEndian.Uint64(b[24:])),
	}, true
}

// setApplied notes that the Raft log has reached applied.
func (f *progressFile) setApplied(applied types.Index) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if applied <= f.state.applied {
		return nil
	}
	f.state.applied = applied
	return f.writeLocked()
}

// setCheckpoint durably notes that the state and the Raft log have reached checkpoint.
func (f *progressFile) setCheckpoint(checkpoint types.Index) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if checkpoint <= f.state.checkpoint {
		return nil
	}
	f.state.checkpoint = checkpoint
	f.state.applied = max(f.state.applied, checkpoint)
	if err := f.writeLocked(); err != nil {
		return err
	}
	if err := f.file.Sync(); err != nil {
		return fmt.Errorf("sync floor file: %w", err)
	}
	return nil
}

func (f *progressFile) writeLocked() error {
	f.sequence++
	var b [progressDataSize]byte
	encodeProgress(b[:], f.sequence, f.state)
	if _, err := f.file.WriteAt(b[:], int64(f.sequence%2)*progressSlotSize); err != nil {
		return fmt.Errorf("write floor file: %w", err)
	}
	return nil
}

func (f *progressFile) load() progress {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.state
}

func (f *progressFile) close() error { return f.file.Close() }
