package spill

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kalamlog.dev/kalam/materializer/storage"
)

func newFile(t *testing.T, blockBytes int) *File {
	dir := t.TempDir()
	f, err := Create(Options{Dir: dir, BlockBytes: blockBytes})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(f.Close)
	if names, err := os.ReadDir(dir); len(names) > 0 || err != nil {
		t.Fatalf("a crash would leave %v, %v", names, err)
	}
	return f
}

// model is a Tree and a Log with what they should contain.
type model struct {
	tree    Tree
	log     Log
	entries map[string]string
	records string
	size    int64
}

func (m model) clone() model {
	m.entries = maps.Clone(m.entries)
	return m
}

func keyOf(n int) []byte { return bytes.TrimRight(fmt.Appendf(nil, "k%04d", n), "0") }

func (m *model) write(f *File, rng *rand.Rand, step int) {
	var entries []storage.Entry
	for i := range rng.IntN(30) {
		key, value := keyOf(rng.IntN(2000)), strings.Repeat(strconv.Itoa(i), rng.IntN(1<<rng.IntN(7)))
		if step%20 < 8 {
			key = keyOf(step*30 + i)
		}
		entries = append(entries, storage.Entry{Key: key, Value: []byte(value)})
		m.log.Append(f, func(dst []byte) []byte { return append(dst, key...) })
		m.entries[string(key)], m.records = value, m.records+string(key)
	}
	m.tree.Add(f, entries)
}

func (m *model) check(t *testing.T, f *File, rng *rand.Rand) {
	for range 20 {
		key := keyOf(rng.IntN(3000))
		want, exists := m.entries[string(key)]
		if got := m.tree.Get(f, key); string(got) != want || exists != (got != nil) {
			t.Fatalf("%s is %q, want %q", key, got, want)
		}
	}
	bound := func() []byte { return [][]byte{nil, keyOf(rng.IntN(3000))}[rng.IntN(2)] }
	r := storage.Range{Start: bound(), End: bound(), Reverse: rng.IntN(2) == 0}
	var got, want []string
	for _, key := range slices.Sorted(maps.Keys(m.entries)) {
		if key >= string(r.Start) && (r.End == nil || key < string(r.End)) {
			want = append(want, key+"="+m.entries[key])
		}
	}
	for c := Scan(f, r, m.tree); c.Valid(); c.Next() {
		got = append(got, string(c.Entry().Key)+"="+string(c.Entry().Value))
	}
	if r.Reverse {
		slices.Reverse(got)
	}
	if !slices.Equal(got, want) || f.Err() != nil {
		t.Fatalf("%+v has %v, want %v: %v", r, got, want, f.Err())
	}
	if got := bytes.Join(slices.Collect(m.log.Pages(f, Position{})), nil); string(got) != m.records {
		t.Fatalf("the log has %s, want %s", got, m.records)
	}
}

func TestRandomOperations(t *testing.T) {
	for seed := range uint64(4) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			f, rng := newFile(t, 32<<seed), rand.New(rand.NewPCG(seed, 1))
			pins := []model{{entries: map[string]string{}}}
			m := pins[0].clone()
			for step := range 200 {
				m.write(f, rng, step)
				switch rng.IntN(30) {
				case 0, 1, 2:
					m.size = f.Pin()
					pins = append(pins, m.clone())
				case 3:
					pins = pins[:max(1, len(pins)-rng.IntN(2))]
					m = pins[len(pins)-1].clone()
					f.Rewind(m.size)
				}
				m.check(t, f, rng)
				pins[rng.IntN(len(pins))].check(t, f, rng)
			}
			if f.filter == nil {
				t.Error("the filter was not used")
			}
		})
	}
}

func TestCostOfALoad(t *testing.T) {
	const keys = 100_000
	for _, c := range []struct{ stride, runs, accesses int }{{1, 1, 1}, {61_803, 16, 12}} {
		f, m, accesses := newFile(t, 256), Map{}, 0
		f.Interrupt = func() error { accesses++; return nil }
		for i := range keys {
			key := strconv.Itoa(keys + i*c.stride%keys)
			if m.Get(f, key) != "" {
				t.Fatalf("%s exists", key)
			}
			m.Set(f, key, key)
		}
		blocks := 0
		for _, r := range m.older.runs {
			blocks += len(r.blocks)
		}
		if len(m.older.runs) > c.runs || accesses > c.accesses*blocks || f.size > int64(blocks)*300 || m.Get(f, "100000") != "100000" {
			t.Errorf("%+v: %d runs, %d blocks, %d accesses, %d bytes", c, len(m.older.runs), blocks, accesses, f.size)
		}
	}
}

func TestDamageIsAnError(t *testing.T) {
	f, tree := newFile(t, 0), Tree{}
	tree.Add(f, []storage.Entry{{Key: []byte("k"), Value: []byte("value")}})
	f.file.WriteAt([]byte("x"), 3)
	if got := tree.Get(f, []byte("k")); got != nil || !errors.Is(f.Err(), storage.ErrDamaged) {
		t.Errorf("got %q, %v", got, f.Err())
	}
}
