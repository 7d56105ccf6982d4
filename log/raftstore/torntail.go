package raftstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
)

// A tan log consists of 32 KiB blocks, which are filled with chunks. A chunk never spans blocks:
//
//	| low half of xxhash64 of what follows length, u32 | length u16 | kind u8 | bytes |
//
// A record is either one full chunk, or a first chunk, any number of middle chunks and a last
// chunk. If the rest of a block is too short for a chunk header, it is unused.
const (
	tanBlock      = 32 << 10
	tanHeaderSize = 7
	tanFull       = 1
	tanFirst      = 2
	tanLast       = 4
	// minHoleSize is the number of zeros that count as a hole if the log ends within a sector.
	minHoleSize = 64
)

// truncation describes the bytes that were removed from the end of a file.
type truncation struct {
	path  string
	bytes int64
}

// dropTornTails truncates a torn record from the newest log file of each group in dir. After a
// power loss, the parts of a record that did not reach the disk are holes, which read as zeros. tan
// accepts an incomplete record but rejects one with holes. Neither was ever synced, so nothing in
// or after it was acknowledged. A record that is corrupt in another way, or is followed by another
// record, is left for tan to reject.
func dropTornTails(dir string) ([]truncation, error) {
	folders, err := filepath.Glob(filepath.Join(dir, "*", "*", "tandb", "node-*"))
	if err != nil {
		return nil, err
	}
	var all []truncation
	for _, folder := range folders {
		path, cut, err := dropTornTail(folder)
		if err != nil {
			return nil, fmt.Errorf("look for a torn record in %s: %w", path, err)
		}
		if cut > 0 {
			all = append(all, truncation{path, cut})
		}
	}
	return all, nil
}

// dropTornTail truncates the newest log file of one group. It returns the path of the file and the
// size of the torn part, which is 0 if it removed only trailing zeros.
func dropTornTail(folder string) (path string, cut int64, err error) {
	path, err = newestTanLog(folder)
	if path == "" || err != nil {
		return "", 0, err
	}
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return path, 0, err
	}
	defer f.Close()
	log, err := readTanLog(f)
	if err != nil {
		return path, 0, err
	}
	end, holes, err := log.validEnd()
	if err != nil || end == log.size {
		return path, 0, err
	}
	if holes {
		cut = log.size - end
	}
	return path, cut, errors.Join(f.Truncate(log.fileSize(end)), f.Sync())
}

// newestTanLog returns the log file that tan will read to its end, which is the newest file unless
// that already has an index. It returns "" if there is none.
func newestTanLog(folder string) (string, error) {
	logs, err := filepath.Glob(filepath.Join(folder, "*.log"))
	if err != nil || len(logs) == 0 {
		return "", err
	}
	newest := slices.MaxFunc(logs, func(a, b string) int { return strings.Compare(filepath.Base(a), filepath.Base(b)) })
	_, err = os.Stat(strings.TrimSuffix(newest, ".log") + ".index")
	if errors.Is(err, fs.ErrNotExist) {
		return newest, nil
	}
	return "", err
}

// validEnd returns the length of the log without trailing zeros, and without its last record if
// that record has holes. Any other corruption is left for tan to detect.
func (l tanLog) validEnd() (end int64, holes bool, err error) {
	block := make([]byte, tanBlock)
	start := int64(0) // of the current record
	for at := int64(0); at < l.size; at += tanBlock {
		b := block[:min(tanBlock, l.size-at)]
		if _, err := l.ReadAt(b, at); err != nil {
			return 0, false, fmt.Errorf("read: %w", err)
		}
		position := 0
		for position+tanHeaderSize <= len(b) {
			kind, end, ok := tanChunk(b, position)
			if !ok {
				return l.validEndBefore(start, at, b, position, end)
			}
			if position = end; kind == tanFull || kind == tanLast {
				start = at + int64(position)
			}
		}
	}
	return l.size, false, nil
}

// validEndBefore is validEnd for a log with an invalid chunk. The chunk spans position to end in
// block b, which is at offset at, and its record begins at start.
func (l tanLog) validEndBefore(start, at int64, b []byte, position, end int) (int64, bool, error) {
	empty, err := l.onlyZeros(at + int64(position))
	if err != nil || empty {
		return at + int64(position), false, err
	}
	end = min(end, len(b))
	if hole, err := l.hasHole(at+int64(position), at+int64(end)); err != nil || !hole {
		return l.size, false, err
	}
	follows, err := l.recordFollows(at, b[end:])
	if err != nil || follows {
		return l.size, false, err
	}
	return start, true, nil
}

// onlyZeros reports whether l contains only zeros from the given offset on.
func (l tanLog) onlyZeros(from int64) (bool, error) {
	part := make([]byte, tanBlock)
	for ; from < l.size; from += int64(len(part)) {
		part = part[:min(int64(len(part)), l.size-from)]
		if _, err := l.ReadAt(part, from); err != nil {
			return false, fmt.Errorf("read: %w", err)
		}
		if !isZero(part) {
			return false, nil
		}
	}
	return true, nil
}

// tanChunk returns the kind of the chunk at position, its end according to its header, and whether
// it is valid.
func tanChunk(b []byte, position int) (kind byte, end int, ok bool) {
	head := b[position : position+tanHeaderSize]
	kind = head[6]
	end = position + tanHeaderSize + int(binary.LittleEndian.Uint16(head[4:]))
	if kind < tanFull || kind > tanLast || end > len(b) {
		return kind, end, false
	}
	return kind, end, uint32(xxhash.Sum64(b[position+6:end])) == binary.LittleEndian.Uint32(head)
}

// hasHole reports whether any sector that overlaps the chunk between from and to contains only
// zeros from the start of the overlap on.
func (l tanLog) hasHole(from, to int64) (bool, error) {
	sector := make([]byte, l.sector())
	for each := int64(len(sector)); from < to; {
		next := (from/each + 1) * each
		part := sector[:min(next, l.size)-from]
		if _, err := l.ReadAt(part, from); err != nil {
			return false, fmt.Errorf("read: %w", err)
		}
		if isZero(part) && (next <= l.size || len(part) >= minHoleSize) {
			return true, nil
		}
		from = next
	}
	return false, nil
}

func isZero(b []byte) bool { return bytes.Count(b, zeros[:1]) == len(b) }

// recordFollows reports whether a record starts in rest, which is the remainder of the block at
// offset at, or in a later block.
func (l tanLog) recordFollows(at int64, rest []byte) (bool, error) {
	block := make([]byte, tanBlock)
	for {
		for position := 0; position+tanHeaderSize <= len(rest); {
			kind, end, ok := tanChunk(rest, position)
			if !ok {
				break
			}
			if kind == tanFull || kind == tanFirst {
				return true, nil
			}
			position = end
		}
		if at += tanBlock; at >= l.size {
			return false, nil
		}
		rest = block[:min(tanBlock, l.size-at)]
		if _, err := l.ReadAt(rest, at); err != nil {
			return false, fmt.Errorf("read: %w", err)
		}
	}
}
