package spill

import (
	"bytes"
	"hash/maphash"
	"slices"

	"kalamlog.dev/kalam/materializer/storage"
)

// fanIn is the number of runs of a tier that are merged.
const fanIn = 4

// Tree is a log-structured merge tree without deletions. Keys that arrive in ascending order are written
// once, and others once for each tier. The zero value is empty.
type Tree struct {
	runs   []run // oldest first
	probes *probes
}

// probes decides whether a Tree and its copies need the filter. Most never do, because their lookups
// either succeed or are outside of their runs.
type probes struct {
	misses int
	seed   maphash.Seed
}

// Add stores entries, which it sorts but does not retain. Later entries replace earlier ones.
func (t *Tree) Add(f *File, entries []storage.Entry) {
	if len(entries) == 0 {
		return
	}
	if t.probes == nil {
		t.probes = &probes{seed: maphash.MakeSeed()}
	}
	slices.SortStableFunc(entries, func(a, b storage.Entry) int { return bytes.Compare(a.Key, b.Key) })
	w := t.newWriter(f)
	for i, e := range entries {
		if i+1 == len(entries) || !bytes.Equal(e.Key, entries[i+1].Key) {
			t.write(w, e, false)
		}
	}
	t.runs = slices.Clone(t.runs)
	t.push(f, w.finish())
}

func (t *Tree) newWriter(f *File) *runWriter {
	filtered := t.probes.misses > f.options.BlockBytes
	if filtered && f.filter == nil {
		f.filter = make(filter, filterBlocks*f.options.BlockBytes/8)
	}
	return &runWriter{file: f, run: run{filtered: filtered}}
}

func (t *Tree) write(w *runWriter, e storage.Entry, inFilter bool) {
	w.add(e)
	if w.run.filtered && !inFilter {
		w.file.filter.add(maphash.Bytes(t.probes.seed, e.Key))
	}
}

// push adds the newest run, and merges it with its predecessors if there are enough of its size.
func (t *Tree) push(f *File, r run) {
	if f.err != nil {
		return
	}
	if n := len(t.runs) - 1; n >= 0 && r.bytes > f.options.BlockBytes/2 {
		if before := t.runs[n]; before.filtered == r.filtered && string(before.last) < r.blocks[0].low {
			r.blocks, r.bytes, t.runs = append(before.blocks, r.blocks...), before.bytes+r.bytes, t.runs[:n]
		}
	}
	from := len(t.runs)
	for from > 0 && t.runs[from-1].tier() <= r.tier() {
		from--
	}
	t.runs = append(t.runs, r)
	if len(t.runs)-from >= fanIn {
		merged := t.merge(f, t.runs[from:])
		t.runs = slices.Delete(t.runs, from, len(t.runs))
		t.push(f, merged)
	}
}

// merge writes one run into the space of several.
func (t *Tree) merge(f *File, runs []run) run {
	w, c := t.newWriter(f), Scan(f, storage.Range{}, Tree{runs: runs})
	c.consumes = true
	for ; c.Valid(); c.Next() {
		t.write(w, c.Entry(), c.heads[0].run.filtered)
	}
	return w.finish()
}

// Get returns the value of key, which must not be modified, or nil.
func (t *Tree) Get(f *File, key []byte) []byte {
	// If any run is filtered, so is the newest.
	lacks := len(t.runs) > 0 && t.runs[len(t.runs)-1].filtered && f.filter.lacks(maphash.Bytes(t.probes.seed, key))
	misses := 0
	for i := len(t.runs) - 1; i >= 0; i-- {
		r := &t.runs[i]
		if lacks && r.filtered || bytes.Compare(key, r.last) > 0 || string(key) < r.blocks[0].low {
			continue
		}
		b := block(f.read(r.blocks[r.find(key)].extent))
		if at, found := b.find(key); found {
			return b.entry(at).Value
		}
		misses++
	}
	if misses > 0 {
		t.probes.misses += misses
	}
	return nil
}
