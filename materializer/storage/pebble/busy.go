package pebble

import (
	"bytes"
	"slices"
	"sync"

	pebbledb "github.com/cockroachdb/pebble/v2"

	"kalamlog.dev/kalam/materializer/storage"
)

// busyPartitions gives the partitions that get much files of their own. A file with the newest keys
// of several partitions spans all their older keys, which a compaction then writes again. A file with
// those of one overlaps nothing if the keys ascend, as ids and times do. It is safe for concurrent use.
type busyPartitions struct {
	mu sync.Mutex

	// bytes, of which each flush forgets half: a small flush amid a load keeps them apart too
	written map[storage.PartitionName]int

	borders [][]byte // where the keys of each begin and end, in order
}

// busyBytes is from how many bytes on a partition is busy. Two memtables divided by it is about how
// many can be.
const busyBytes = 512 << 10

// entryBytes is about what an entry takes in a memtable besides its key and value. Without it, deletions
// could fill a memtable and make no partition busy, and each compaction would rewrite their whole table.
const entryBytes = 48

// add notes how many bytes a batch has written to each partition.
func (b *busyPartitions) add(written map[storage.PartitionName]int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.written == nil {
		b.written = map[storage.PartitionName]int{}
	}
	for p, n := range written {
		b.written[p] += n
	}
}

// flushBegins decides which partitions are busy until the next flush.
func (b *busyPartitions) flushBegins() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.borders = nil
	for p, n := range b.written {
		if n < busyBytes {
			delete(b.written, p)
			continue
		}
		b.written[p] = n / 2
		lower, upper := bounds(p, storage.Range{})
		b.borders = append(b.borders, lower, upper)
	}
	slices.SortFunc(b.borders, bytes.Compare)
}

// span implements pebbledb.SpanPolicyFunc: a file that begins with key ends before the next border.
func (b *busyPartitions) span(key []byte) (_ pebbledb.SpanPolicy, end []byte, _ error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if i := slices.IndexFunc(b.borders, func(border []byte) bool { return bytes.Compare(border, key) > 0 }); i >= 0 {
		end = b.borders[i]
	}
	return pebbledb.SpanPolicy{}, end, nil
}
