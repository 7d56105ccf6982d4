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

// tan's log is blocks of 32 KiB, filled with chunks that do not cross blocks:
//
//	| low half of xxhash64 of what follows length, u32 | length u16 | kind u8 | bytes |
//
// A record is one full chunk, or a first, middle ones and a last. The rest of a block too short for
// a chunk's head is unused.
const (
	tanBlock      = 32 << 10
	tanHeaderSize = 7
	tanFull       = 1
	tanFirst      = 2
	tanLast       = 4
	// tanHole is how many zero bytes count as a hole where the log ends within a sector.
	minHoleSize = 64
)

// torn is what was cut off a file.
type truncation struct {
	path  string
	bytes int64
}

// dropTornTails cuts off the newest log that tan has of each group in dir a record that a power
// loss left with holes: parts that never reached the disk read as zeros. tan copes with a record
// that is cut short and refuses one with holes, although neither was ever synced, and so nothing in
// or behind it was acknowledged. A record that is damaged in another way, or has a record behind
// it, is left for tan to refuse.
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

// dropTornTail returns how many bytes it cut off which file of one group.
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

// newestTanLog returns the log that tan will read to its end: the newest, if it has no index yet.
// It returns "" if there is none.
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

// soundEnd returns where a log ends without the zeros that were written ahead, and without its last
// record if that has holes. What else may be wrong with it is for tan to judge.
func (l tanLog) validEnd() (end int64, holes bool, err error) {
	block := make([]byte, tanBlock)
	start := int64(0) // of the record at work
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

// unsoundEnd is soundEnd for a log whose block b, which lies at the given place, has no sound chunk
// from position to end. Its record begins at start.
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

// onlyZeros reports whether l has nothing else from a place on.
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

// tanChunk returns the kind of the chunk at position, where it ends as far as its head says, and
// whether it is sound.
func tanChunk(b []byte, position int) (kind byte, end int, ok bool) {
	head := b[position : position+tanHeaderSize]
	kind = head[6]
	end = position + tanHeaderSize + int(binary.LittleEndian.Uint16(head[4:]))
	if kind < tanFull || kind > tanLast || end > len(b) {
		return kind, end, false
	}
	return kind, end, uint32(xxhash.Sum64(b[position+6:end])) == binary.LittleEndian.Uint32(head)
}

// hasHole reports whether a sector with a part of a chunk has nothing but zeros from that part on.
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

// recordFollows reports whether a record starts in rest, which is the end of the block at the given
// place, or in a block behind it.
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
