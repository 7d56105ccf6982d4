package synccount

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/system/durable"
)

const (
	name  = "FLOOR"
	magic = "kalamflr"
	size  = len(magic) + 8 + 4
)

// ErrBehind reports that the store has lost writes that a sync made durable, or that its FLOOR file
// is missing or old.
var ErrBehind = errors.New("the state store has gone back behind its last sync, or its FLOOR file is damaged")

// Write stores generation, the number of syncs, in dir. On return it survives a power loss.
func Write(fs vfs.FS, dir string, generation uint64) error {
	buf := binary.LittleEndian.AppendUint64([]byte(magic), generation)
	buf = binary.LittleEndian.AppendUint32(buf, crc32.Checksum(buf, crc32.MakeTable(crc32.Castagnoli)))
	if err := WriteFile(fs, dir, name, buf); err != nil {
		return fmt.Errorf("write floor file: %w", err)
	}
	return nil
}

// WriteFile replaces a small file in dir. On return the new content survives a power loss. After a
// power loss during the call, the file has either the old or the new content.
func WriteFile(fs vfs.FS, dir, name string, content []byte) error {
	temp := fs.PathJoin(dir, name+".tmp")
	if err := writeSynced(fs, temp, content); err != nil {
		return err
	}
	if err := fs.Rename(temp, fs.PathJoin(dir, name)); err != nil {
		return err
	}
	if err := durable.SyncDir(fs, dir); err != nil {
		return fmt.Errorf("sync directory: %w", err)
	}
	return nil
}

func writeSynced(fs vfs.FS, path string, content []byte) error {
	f, err := fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	if _, err := f.Write(content); err != nil {
		return errors.Join(err, f.Close())
	}
	return errors.Join(f.Sync(), f.Close())
}

// Read returns the number that Write has stored in dir, 0 if there is no file.
func Read(fs vfs.FS, dir string) (uint64, error) {
	f, err := fs.Open(fs.PathJoin(dir, name))
	if errors.Is(err, os.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, fmt.Errorf("read floor file: %w", err)
	}
	buf, err := io.ReadAll(io.LimitReader(f, int64(size)+1))
	if err := errors.Join(err, f.Close()); err != nil {
		return 0, fmt.Errorf("read floor file: %w", err)
	}
	if len(buf) != size || string(buf[:len(magic)]) != magic {
		return 0, errors.New("damaged floor file")
	}
	body := buf[:size-4]
	if crc32.Checksum(body, crc32.MakeTable(crc32.Castagnoli)) != binary.LittleEndian.Uint32(buf[size-4:]) {
		return 0, errors.New("damaged floor file")
	}
	return binary.LittleEndian.Uint64(body[len(magic):]), nil
}

// Check compares floor, which Read has returned, with generation, the number of syncs in the store.
// It returns ErrBehind if they do not match. The store may be ahead by one, because a crash may
// have come between the sync and Write. Check then stores the new number.
func Check(fs vfs.FS, dir string, floor, generation uint64) error {
	if generation < floor || generation > floor+1 {
		return fmt.Errorf("generation %d, floor %d: %w", generation, floor, ErrBehind)
	}
	if generation > floor {
		return Write(fs, dir, generation)
	}
	return nil
}
