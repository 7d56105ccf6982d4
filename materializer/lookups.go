package materializer

import (
	"bytes"
	"slices"
	"sync/atomic"

	"kalamlog.dev/kalam/internal/concurrent/parallel"
	"kalamlog.dev/kalam/materializer/storage"
)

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

func readRun(r storage.Reader, name storage.PartitionName, run []lookup, size *atomic.Int64) {
	keys := make([][]byte, len(run))
	for i := range run {
		keys[i] = run[i].key
	}
	err := storage.Values(r, name, keys, func(i int, value []byte) {
		if value == nil || size.Add(int64(len(value))) <= maxPrefetched {
			run[i].value, run[i].known = bytes.Clone(value), true
		}
	})
	for i := 0; err != nil && i < len(run); i++ {
		run[i].known = false
	}
}
