package faultfs

import (
	"cmp"
	"errors"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
)

// pageSize is the unit in which a disk keeps or loses data, in bytes.
const pageSize = 4096

// pages holds the undo record for a file's unsynced changes.
type pages struct {
	file   *os.File
	synced int64 // size at the last sync
	// old holds the synced content of each page modified since the last sync, by page number. Pages
	// beyond the synced size are empty.
	old map[int64][]byte
}

func sortedFiles(m map[fileID]*pages) []*pages {
	ids := slices.SortedFunc(maps.Keys(m), func(a, b fileID) int { return cmp.Or(cmp.Compare(a.dev, b.dev), cmp.Compare(a.ino, b.ino)) })
	files := make([]*pages, len(ids))
	for i, id := range ids {
		files[i] = m[id]
	}
	return files
}

// save records the content of the bytes [from, to) before they are modified.
func (p *pages) save(from, to int64) error {
	for n := from / pageSize; n*pageSize < to; n++ {
		if _, saved := p.old[n]; saved {
			continue
		}
		page := make([]byte, max(0, min(pageSize, p.synced-n*pageSize)))
		// The file may have been truncated below its synced size. The removed pages were saved at
		// that time.
		if _, err := p.file.ReadAt(page, n*pageSize); err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		p.old[n] = page
	}
	return nil
}

// rollBack keeps about keep percent of the modified pages and reverts the others to their synced
// content.
func (p *pages) rollBack(keep int, rnd *rand.Rand) error {
	st, err := p.file.Stat()
	if err != nil {
		return err
	}
	now := st.Size()
	if now < p.synced { // truncation is one inode update, which survives entirely or not at all
		if rnd.IntN(100) < keep {
			return nil
		}
		keep = 0
	}
	size := p.synced
	for _, n := range slices.Sorted(maps.Keys(p.old)) {
		if rnd.IntN(100) < keep {
			size = max(size, min(now, (n+1)*pageSize))
			continue
		}
		// A lost page reads as zeros if a later page survives.
		page := make([]byte, pageSize)
		copy(page, p.old[n])
		if _, err := p.file.WriteAt(page, n*pageSize); err != nil {
			return err
		}
	}
	return p.file.Truncate(size)
}
