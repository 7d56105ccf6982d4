package raftstore

import (
	"bytes"
	"testing"

	"kalamlog.dev/kalam/log/internal/tantest"
)

func TestSoundEnd(t *testing.T) {
	t.Parallel()
	text := func(n int) []byte { return bytes.Repeat([]byte("record! "), n/8+1)[:n] }
	two := tantest.AppendRecord(tantest.AppendRecord(nil, text(500)), text(40_000))
	start := int64(len(two))
	three := tantest.AppendRecord(bytes.Clone(two), text(90_000))
	change := func(b []byte, edit func([]byte)) []byte {
		b = bytes.Clone(b)
		edit(b)
		return b
	}
	first := tantest.AppendRecord(nil, text(500))
	little := first // ends a few bytes after the start of a sector
	for n := 30_000; len(little)%diskSector != 20; n++ {
		little = tantest.AppendRecord(bytes.Clone(first), text(n))
	}
	split := first // the header of the next record spans two sectors
	for n := 30_000; len(split)%diskSector != diskSector-3; n++ {
		split = tantest.AppendRecord(bytes.Clone(first), text(n))
	}
	headless := change(tantest.AppendRecord(bytes.Clone(split), text(900)), func(b []byte) { clear(b[len(split):][:3]) })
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
		"cut short":                   {three[:len(three)-300], false, whole}, // tan accepts this
		"hole in the first chunk":     {change(three, hole(len(two)+5000)), true, start},
		"hole in a middle chunk":      {change(three, hole(len(two)+40_000)), true, start},
		"hole in the last chunk":      {change(three, hole(len(three)-5000)), true, start},
		"hole and cut short":          {change(three, hole(len(two)+5000))[:len(three)-9000], true, start},
		"a part of the head lost":     {headless, true, int64(len(split))},
		"flipped bit":                 {change(three, func(b []byte) { b[len(two)+900] ^= 8 }), false, whole},
		"hole with a record behind":   {tantest.AppendRecord(change(three, hole(len(two)+5000)), text(100)), false, whole},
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
		end, holes, err := tanLog{ReaderAt: bytes.NewReader(c.log), size: int64(len(c.log))}.validEnd()
		if err != nil || holes != c.holes || end != c.end {
			t.Errorf("%s: ends at %d, holes %v, want %d, %v: %v", name, end, holes, c.end, c.holes, err)
		}
	}
}
