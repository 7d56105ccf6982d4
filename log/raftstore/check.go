package raftstore

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"kalamlog.dev/kalam/log/internal/fileio"
)

// Check verifies the checksums of the records in the Raft logs in dir. It may run concurrently with
// writes, so it cannot verify the last record of a file.
func Check(ctx context.Context, dir string) error {
	root := os.DirFS(dir)
	names, err := fs.Glob(root, "*/*/tandb/node-*/*.log")
	if err != nil {
		return err
	}
	for _, name := range names {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err := checkTanLog(filepath.Join(dir, name)); err != nil {
			if _, gone := fs.Stat(root, name); !errors.Is(gone, fs.ErrNotExist) { // otherwise compaction removed it
				return err
			}
		}
	}
	return nil
}

var errTanChunk = errors.New("a record of the raft log has a wrong checksum")

func checkTanLog(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	l, err := readTanLog(f)
	if err != nil {
		return err
	}
	at, err := l.firstCorruption()
	switch {
	case errors.Is(err, io.EOF): // the file was closed and truncated during the check
		return nil
	case err != nil || at < 0:
		return err
	}
	return &fileio.CorruptionError{Path: path, Position: l.fileSize(at), Err: errTanChunk}
}

// firstCorruption returns the position of the first invalid chunk that is followed by a record, or
// -1.
func (l tanLog) firstCorruption() (int64, error) {
	block := make([]byte, tanBlock)
	complete := int64(-1) // position of a chunk that is known to be completely written
	for at := int64(0); at < l.size; {
		b := block[:min(tanBlock, l.size-at)]
		if _, err := l.ReadAt(b, at); err != nil {
			return -1, err
		}
		position, unsound := firstInvalidChunk(b)
		if !unsound {
			at += tanBlock
			continue
		}
		if at+int64(position) == complete {
			return complete, nil
		}
		_, end, _ := tanChunk(b, position)
		if follows, err := l.recordFollows(at, b[min(end, len(b)):]); err != nil || !follows {
			return -1, err
		}
		complete = at + int64(position) // read it again: it may have been completed meanwhile
	}
	return -1, nil
}

// firstInvalidChunk returns the position of the first invalid chunk in a block.
func firstInvalidChunk(b []byte) (position int, found bool) {
	for position+tanHeaderSize <= len(b) {
		_, end, ok := tanChunk(b, position)
		if !ok {
			return position, true
		}
		position = end
	}
	return 0, false
}
