package materializer

import (
	"bytes"
	"slices"
	"sort"
	"sync/atomic"

	"kalamlog.dev/kalam/internal/concurrent/parallel"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/constraint"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/storage"
)

// prefetchFrom is the number of mutations from which on a batch's rows are looked up together: in
// key order one iterator finds them faster.
const prefetchFrom = 8

// prefetch holds what the backend has under the keys of a batch's mutations. The overlay goes
// before it.
type prefetch struct {
	values [][]byte // by place of the mutation; nil: none
	known  []bool
}

// load looks up the keys of all mutations that from has not read yet. It does not advance from. Only a
// large transaction has a sweep.
func (p *prefetch) load(s *step, from *mutation.BatchReader, sweep *storage.Sweep) error {
	p.values, p.known = p.values[:0], p.known[:0]
	if from.Remaining < prefetchFrom {
		return nil
	}
	r, rows := from.Clone(), lookups{}
	var keyed *catalog.Table // that has the keys
	var keys []*catalog.Key
	for i := 0; ; i++ {
		m, err := r.Next()
		if err != nil {
			return err
		}
		if m == nil {
			break
		}
		p.values, p.known = append(p.values, nil), append(p.known, false)
		t := s.table(m.Partition.Table)
		if t == nil || t.Dropped != nil || t.Kind == catalog.Stream || int(m.Partition.ID) >= t.Partitions || len(m.Key) == 0 {
			continue
		}
		if len(t.Keys) > 0 && (m.Op == mutation.Insert || m.Op == mutation.Upsert) && from == &s.reader { // a staged chunk has no checks
			if t != keyed {
				keyed, keys = t, checkedSoon(t, s.isOnDisk())
			}
			constraint.Lookups(s.catalog, t, keys, m.Row, s.store.want)
		}
		at, err := s.partOf(t, m.Partition)
		if err != nil {
			return err
		}
		if at.New && !s.isOnDisk() || at.keys.IsNew(m.Key) {
			p.known[i] = true
			continue
		}
		rows[at.Name] = append(rows[at.Name], lookup{key: m.Key, place: i})
	}
	p.scan(s, rows, sweep)
	p.read(s, rows)
	return nil
}

// checkedSoon returns the keys of t that a batch checks. A chunk leaves some to the end of its statement.
func checkedSoon(t *catalog.Table, chunk bool) []*catalog.Key {
	if !chunk {
		return t.Keys
	}
	return slices.DeleteFunc(slices.Clone(t.Keys), func(k *catalog.Key) bool { return !k.IsStrict() })
}

// scan removes from rows the keys that a sweep has looked up.
func (p *prefetch) scan(s *step, rows lookups, sweep *storage.Sweep) {
	if sweep == nil {
		return
	}
	size := 0
	for name, all := range rows {
		done := 0
		_ = sweep.Values(s.withWorkspace(s.m.backend), name, keysOfLookups(all), func(i int, value []byte) { // a later read reports errors
			if done, size = i+1, size+len(value); size <= maxPrefetched {
				p.values[all[i].place], p.known[all[i].place] = bytes.Clone(value), true
			}
		})
		rows[name] = all[done:]
	}
}

func (p *prefetch) read(s *step, rows lookups) {
	for _, all := range rows {
		slices.SortFunc(all, compareLookups)
	}
	lookUp(s.withWorkspace(s.m.backend), rows, s.store.sorted())
	for _, all := range rows {
		for _, l := range all {
			p.values[l.place], p.known[l.place] = l.value, l.known
		}
	}
}

// value returns what was found for the mutation at place.
func (p *prefetch) value(place int) (value []byte, known bool) {
	if place >= len(p.known) {
		return nil, false
	}
	return p.values[place], p.known[place]
}

// keyPrefetch is a reader that looks up the keys of a batch's constraint checks together. It must be
// reset before the store changes.
type keyPrefetch struct {
	storage.Reader
	keys lookups
}

func (p *keyPrefetch) reset() { p.keys = nil }

func (p *keyPrefetch) want(name storage.PartitionName, key []byte) {
	if p.keys == nil {
		p.keys = lookups{}
	}
	p.keys[name] = append(p.keys[name], lookup{key: key})
}

// sorted returns the distinct keys in order.
func (p *keyPrefetch) sorted() lookups {
	for name, all := range p.keys {
		slices.SortFunc(all, compareLookups)
		p.keys[name] = slices.CompactFunc(all, func(a, b lookup) bool { return bytes.Equal(a.key, b.key) })
	}
	return p.keys
}

// Value implements storage.Reader.
func (p *keyPrefetch) Value(name storage.PartitionName, key []byte) ([]byte, error) {
	all := p.keys[name]
	switch i, found := sort.Find(len(all), func(i int) int { return bytes.Compare(key, all[i].key) }); {
	case !found || !all[i].known:
		return p.Reader.Value(name, key)
	case all[i].value == nil:
		return nil, storage.ErrNotFound
	default:
		return all[i].value, nil
	}
}

// storeReader returns the reader of the committed state.
func (s *step) storeReader() *keyPrefetch {
	s.reads.Backend, s.store.Reader = s.m.backend, s.withWorkspace(&s.reads)
	return &s.store
}

// maxPrefetched bounds the bytes of the values that a batch looks up in advance.
const maxPrefetched = 32 << 20

// lookupRun is the number of keys that one task finds with one iterator.
const lookupRun = 128

// lookup is a key that a batch will need. If it is not known, because of an error or the memory limit,
// the batch reads it again. The result of the batch therefore does not depend on the order of the tasks.
type lookup struct {
	key, value []byte // value is nil for a missing key
	known      bool
	place      int // of its mutation, for a row
}

func compareLookups(a, b lookup) int { return bytes.Compare(a.key, b.key) }

// lookups holds keys by their partition.
type lookups map[storage.PartitionName][]lookup

// lookUp reads the values of keys that are sorted.
func lookUp(r storage.Reader, sets ...lookups) {
	var names []storage.PartitionName
	var runs [][]lookup
	keys := 0
	for _, set := range sets {
		for name, all := range set {
			for run := range slices.Chunk(all, lookupRun) {
				names, runs, keys = append(names, name), append(runs, run), keys+len(run)
			}
		}
	}
	var size atomic.Int64
	read := func(i int) { readRun(r, names[i], runs[i], &size) }
	if keys > lookupRun {
		parallel.For(len(runs), read)
		return
	}
	for i := range runs {
		read(i)
	}
}

func keysOfLookups(run []lookup) [][]byte {
	keys := make([][]byte, len(run))
	for i := range run {
		keys[i] = run[i].key
	}
	return keys
}

func readRun(r storage.Reader, name storage.PartitionName, run []lookup, size *atomic.Int64) {
	err := storage.Values(r, name, keysOfLookups(run), func(i int, value []byte) {
		if value == nil || size.Add(int64(len(value))) <= maxPrefetched {
			run[i].value, run[i].known = bytes.Clone(value), true
		}
	})
	for i := 0; err != nil && i < len(run); i++ {
		run[i].known = false
	}
}
