package log

import (
	"bytes"
	"encoding/binary"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cespare/xxhash/v2"
)

// appendTanRecord appends a record as tan writes it to a log that ends at the end of a record.
func appendTanRecord(log, record []byte) []byte {
	for first := true; ; first = false {
		if left := tanBlock - len(log)%tanBlock; left < tanHead {
			log = append(log, make([]byte, left)...)
		}
		n := min(len(record), tanBlock-len(log)%tanBlock-tanHead)
		last := n == len(record)
		kind := byte(3)
		switch {
		case first && last:
			kind = tanFull
		case first:
			kind = tanFirst
		case last:
			kind = tanLast
		}
		body := append([]byte{kind}, record[:n]...)
		log = binary.LittleEndian.AppendUint32(log, uint32(xxhash.Sum64(body)))
		log = binary.LittleEndian.AppendUint16(log, uint16(n))
		log = append(log, body...)
		if record = record[n:]; last {
			return log
		}
	}
}

func TestSoundEnd(t *testing.T) {
	t.Parallel()
	text := func(n int) []byte { return bytes.Repeat([]byte("record! "), n/8+1)[:n] }
	two := appendTanRecord(appendTanRecord(nil, text(500)), text(40_000))
	start := int64(len(two))
	three := appendTanRecord(bytes.Clone(two), text(90_000))
	change := func(b []byte, edit func([]byte)) []byte {
		b = bytes.Clone(b)
		edit(b)
		return b
	}
	first := appendTanRecord(nil, text(500))
	little := first // ends a few bytes behind the beginning of a sector
	for n := 30_000; len(little)%diskSector != 20; n++ {
		little = appendTanRecord(bytes.Clone(first), text(n))
	}
	split := first // ends so that the head of the next record lies in two sectors
	for n := 30_000; len(split)%diskSector != diskSector-3; n++ {
		split = appendTanRecord(bytes.Clone(first), text(n))
	}
	headless := change(appendTanRecord(bytes.Clone(split), text(900)), func(b []byte) { clear(b[len(split):][:3]) })
	ahead := func(b []byte) []byte { return append(bytes.Clone(b), make([]byte, 100_000)...) }
	hole := func(at int) func([]byte) {
		return func(b []byte) { clear(b[at/diskSector*diskSector:][:4096]) }
	}
	whole := int64(-1)
	for name, c := range map[string]struct {
		log   []byte
		holes bool
		end   int64
	}{
		"empty":                       {nil, false, whole},
		"whole":                       {three, false, whole},
		"cut short":                   {three[:len(three)-300], false, whole}, // tan copes
		"hole in the first chunk":     {change(three, hole(len(two)+5000)), true, start},
		"hole in a middle chunk":      {change(three, hole(len(two)+40_000)), true, start},
		"hole in the last chunk":      {change(three, hole(len(three)-5000)), true, start},
		"hole and cut short":          {change(three, hole(len(two)+5000))[:len(three)-9000], true, start},
		"a part of the head lost":     {headless, true, int64(len(split))},
		"flipped bit":                 {change(three, func(b []byte) { b[len(two)+900] ^= 8 }), false, whole},
		"hole with a record behind":   {appendTanRecord(change(three, hole(len(two)+5000)), text(100)), false, whole},
		"hole in a record in between": {change(three, hole(9000)), false, whole},
		"zeros ahead":                 {ahead(three), false, int64(len(three))},
		"zeros ahead of a new log":    {ahead(nil), false, 0},
		"zeros ahead, hole":           {ahead(change(three, hole(len(three)-5000))), true, start},
		"zeros ahead, end lost":       {ahead(little[:len(little)-20]), true, int64(len(first))},
		"zeros ahead, flipped bit":    {ahead(change(three, func(b []byte) { b[len(three)-900] ^= 8 })), false, whole},
	} {
		if c.end == whole {
			c.end = int64(len(c.log))
		}
		end, holes, err := tanLog{ReaderAt: bytes.NewReader(c.log), size: int64(len(c.log))}.soundEnd()
		if err != nil || holes != c.holes || end != c.end {
			t.Errorf("%s: ends at %d, holes %v, want %d, %v: %v", name, end, holes, c.end, c.holes, err)
		}
	}
}

// A power loss in the middle of writing a record must not keep a node from starting: nothing of it
// was acknowledged.
func TestOpenAfterPowerLossWithinARaftWrite(t *testing.T) {
	t.Parallel()
	image := crashImage(t, 60)
	want := func(dir string) string {
		got, refused := openInChild(t, dir)
		if refused {
			t.Fatalf("refused: %s", got)
		}
		return got
	}
	clean := filepath.Join(t.TempDir(), "clean")
	copyTree(t, image, clean)
	folders, err := filepath.Glob(filepath.Join(image, "raft", "*", "*", "tandb", "node-*"))
	if err != nil || len(folders) != 1 {
		t.Fatalf("folders of raft logs: %v, %v", folders, err)
	}
	path, err := newestTanLog(folders[0])
	if err != nil || path == "" {
		t.Fatalf("no log: %v", err)
	}
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	whole := appendTanRecord(data, []byte(strings.Repeat("never synced ", 2000)))
	hole := whole[(len(data)/diskSector+3)*diskSector:]
	clear(hole[:min(4096, len(hole))])
	if err := os.WriteFile(path, whole, 0o644); err != nil {
		t.Fatal(err)
	}
	if a, b := want(clean), want(image); a != b {
		t.Errorf("after power loss: %s, want %s", b, a)
	}
}
