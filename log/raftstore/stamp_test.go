package raftstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/lni/dragonboat/v4/raftpb"

	"kalamlog.dev/kalam/internal/testkit/suite"
)

// recycle returns the contents of a file after an earlier release has overwritten old with a log.
// Those releases wrote whole pages, and padded the last one with zeros.
func recycle(old []byte, s stamp, log []byte) []byte {
	const page = 4096
	file := make([]byte, diskSector)
	binary.LittleEndian.PutUint64(file[copy(file, recycledMagic):], uint64(s))
	for part := range slices.Chunk(log, stampedBytes) {
		file = append(binary.LittleEndian.AppendUint64(file, uint64(s)), part...)
	}
	file = append(file, zeros[:-len(file)&(page-1)]...)
	return append(file, old[min(len(file), len(old)):]...)
}

// A recycled log can be read at any offset, and the previous contents of the file are never
// returned.
func TestRecycledLogKeepsItsBytes(t *testing.T) {
	t.Parallel()
	r, path := rand.New(rand.NewPCG(1, 2)), filepath.Join(t.TempDir(), "000001.log")
	file := bytes.Repeat([]byte("old "), 100_000)
	for _, total := range []int{300_000, 20 * stampedBytes, 0, 9 * tanBlock, 500_000} { // each overwrites the previous one
		want := make([]byte, total)
		for i := range want {
			want[i] = byte(1 + r.IntN(255))
		}
		file = recycle(file, stamp(r.Uint64()), want)
		writeTestFile(t, path, file)
		if got := tansBytes(t, path); !bytes.HasPrefix(got, want) || !isZero(got[total:]) {
			t.Errorf("the log of %d bytes has others after a kill", total)
		}
		writeTestFile(t, path, file[:stampedSize(int64(total))]) // a log was truncated when it was closed
		if got := tansBytes(t, path); !bytes.Equal(got, want) {
			t.Errorf("the log of %d bytes has %d, or others", total, len(got))
		}
	}
}

// tansBytes reads a log in pieces that are not aligned with its sectors.
func tansBytes(t *testing.T, path string) []byte {
	t.Helper()
	f, err := newRaftFS().Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var all []byte
	for piece := make([]byte, 1021); ; {
		n, err := f.Read(piece)
		if all = append(all, piece[:n]...); errors.Is(err, io.EOF) {
			return all
		} else if err != nil {
			t.Fatal(err)
		}
	}
}

func writeTestFile(t *testing.T, path string, data []byte) {
	t.Helper()
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
}

func readTestFile(t *testing.T, path string) []byte {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// recycledImage is a disk image of a group whose log overwrote an older log with records of the
// same sizes. It has the log file before and after the last entry was saved.
type recycledImage struct {
	dir, log      string // log is relative to dir
	before, after []byte
}

const (
	recycledEntries = 4
	recycledTerm    = 5
)

func recycledCommand(term uint64) []byte { return bytes.Repeat([]byte{byte(term)}, 70_000) }

// plainImage saves entries of a term in a new log. It returns an image whose before and after are
// tan's bytes, without stamps.
func plainImage(t *testing.T, term, entries uint64) recycledImage {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "host", "1")
	db, _ := openTanIn(t, dir).(*logDB)
	defer db.Close()
	image := recycledImage{dir: filepath.Join(t.TempDir(), "host", "1")}
	for index := uint64(1); index <= entries; index++ {
		saveRaft(t, db, raftpb.Update{EntriesToSave: []raftpb.Entry{{Index: index, Term: term, Cmd: recycledCommand(term)}}, State: raftpb.State{Term: term}})
		logs, err := filepath.Glob(filepath.Join(dir, "tandb", "node-*", "*"+raftLogSuffix))
		if err != nil || len(logs) != 1 {
			t.Fatalf("logs: %v, %v", logs, err)
		}
		written := db.store.fs.openLog(logs[0]).length() // zeros may follow
		image.log, image.before, image.after = logs[0][len(dir):], image.after, readTestFile(t, logs[0])[:written]
	}
	copyTree(t, dir, image.dir)
	return image
}

func newRecycledImage(t *testing.T) recycledImage {
	t.Helper()
	const oldStamp, newStamp = 0x0123456789abcdef, 0xfedcba9876543210
	old := recycle(nil, oldStamp, plainImage(t, recycledTerm-1, recycledEntries+1).after)
	image := plainImage(t, recycledTerm, recycledEntries)
	image.before, image.after = recycle(old, newStamp, image.before), recycle(old, newStamp, image.after)
	writeTestFile(t, image.dir+image.log, image.after)
	return image
}

// entriesWith opens tan on the image with the given log contents, verifies each entry, and returns
// the number of entries.
func (image recycledImage) entriesWith(t *testing.T, log []byte) (uint64, error) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "host", "1")
	copyTree(t, image.dir, dir)
	writeTestFile(t, dir+image.log, log)
	db := openTanIn(t, dir)
	defer db.Close()
	state, err := db.ReadRaftState(1, 1, 0)
	if err != nil {
		return 0, err
	}
	entries, _, err := db.IterateEntries(nil, 0, 1, 1, 1, state.EntryCount+1, math.MaxUint64)
	if err != nil || uint64(len(entries)) != state.EntryCount {
		t.Fatalf("%d of %d entries are read, %v", len(entries), state.EntryCount, err)
	}
	for _, e := range entries {
		if e.Term != recycledTerm || !bytes.Equal(e.Cmd, recycledCommand(recycledTerm)) {
			t.Fatalf("entry %d, of term %d, is not what was saved", e.Index, e.Term)
		}
	}
	return state.EntryCount, nil
}

// If a power loss leaves any sector of an entry unwritten, the whole entry is discarded, and the
// records of the older log do not reappear.
func TestPowerLossInARecycledLog(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	image := newRecycledImage(t)
	if got, err := image.entriesWith(t, image.after); got != recycledEntries || err != nil {
		t.Errorf("after a kill the log has %d entries, %v", got, err)
	}
	var changed []int // where the sectors of the last entry begin
	end := int(stampedSize(int64(len(bytes.TrimRight(tansBytes(t, image.dir+image.log), "\x00")))))
	for at := 0; at < end; at += diskSector {
		if !bytes.Equal(image.before[at:][:diskSector], image.after[at:][:diskSector]) {
			changed = append(changed, at)
		}
	}
	last := len(changed) - 1
	losses := [][]int{changed, changed[1:], changed[:last], changed[:1], changed[1:2], changed[last:], changed[40:110]}
	for i := range changed { // around the ends of tan's blocks, which lie within sectors
		if from := int(unstampedSize(int64(changed[i]))); (from+2*stampedBytes)%tanBlock < 3*stampedBytes {
			losses = append(losses, changed[i:i+1], changed[i:min(last, i+50)], changed[i:])
		}
	}
	for _, lost := range losses {
		log := bytes.Clone(image.after)
		for _, at := range lost {
			copy(log[at:][:diskSector], image.before[at:])
		}
		if got, err := image.entriesWith(t, log); got != recycledEntries-1 || err != nil {
			t.Errorf("without %d sectors from %d on the log has %d entries, %v", len(lost), lost[0], got, err)
		}
	}
}

// A flipped bit is not mistaken for an unwritten sector, even in the last entry.
func TestFlippedBitsInARecycledLog(t *testing.T) {
	t.Parallel()
	image := newRecycledImage(t)
	inLast := int(stampedSize(3*70_000+30_000)) / diskSector * diskSector
	for name, c := range map[string]struct {
		at      int
		refused bool
	}{
		"the magic word":            {3, false},
		"the stamp of the log":      {len(recycledMagic) + 2, false},
		"a stamp in the last entry": {inLast + 1, false},
		"the last entry":            {inLast + 100, true},
		"the first entry":           {10*diskSector + 100, true},
	} {
		log := bytes.Clone(image.after)
		log[c.at] ^= 16
		if got, err := image.entriesWith(t, log); (err != nil) != c.refused || err == nil && got != recycledEntries {
			t.Errorf("a bit of %s: %d entries, %v", name, got, err)
		}
	}
}
