package pebble

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/materializer/storage"
)

func cacheKey(r *rand.Rand) []byte {
	key := binary.BigEndian.AppendUint64(nil, 0xfe+r.Uint64N(3))
	return append(key, byte(0xfe+r.IntN(2)), byte(r.IntN(2)))[:7+r.IntN(4)]
}

// randomRead returns a function that reads a value and the first entries of a range.
func randomRead(r *rand.Rand) func(storage.Reader) string {
	key, wanted := cacheKey(r), 1+7*r.IntN(2)
	span := storage.Range{Start: key, End: [][]byte{nil, storage.After(key), cacheKey(r)}[r.IntN(3)], Reverse: r.IntN(2) == 0}
	return func(from storage.Reader) string {
		return fmt.Sprintln(from.Value("p", key)) + fmt.Sprint(storage.ReadRun(from, "p", span, wanted))
	}
}

func randomCommit(b *Backend, r *rand.Rand) error {
	batch := b.NewBatch()
	if r.IntN(40) == 0 {
		batch.DropPartition("p")
		return batch.Commit()
	}
	if exists, _ := b.PartitionExists("p"); !exists {
		batch.CreatePartition("p")
	}
	batch.Delete("p", cacheKey(r))
	n := 2
	if r.IntN(200) == 0 {
		n += stampedWrites
	}
	for range n {
		batch.Put("p", cacheKey(r), binary.BigEndian.AppendUint32(nil, r.Uint32())[:r.IntN(5)])
	}
	return batch.Commit()
}

// TestCursorsShowTheirSnapshots compares cached reads of old and new snapshots with direct ones.
func TestCursorsShowTheirSnapshots(t *testing.T) {
	b, err := Open(Options{Dir: "state", FS: vfs.NewMem(), CacheBytes: 256 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	var all sync.WaitGroup
	var writing sync.Mutex
	var direct, cached atomic.Int64
	for i := range uint64(3) {
		all.Go(func() {
			r := rand.New(rand.NewPCG(i, 1))
			for range 100 {
				s, _ := b.Snapshot()
				c := b.cache.Over(countedReads{s, &cached}, s.(*snapshot).version)
				plain := &cursor{of: s.(*snapshot).of, partitions: s.(*snapshot).partitions}
				for range 100 {
					if r.IntN(60) == 0 {
						writing.Lock()
						if err := randomCommit(b, r); err != nil {
							t.Error(err)
						}
						writing.Unlock()
					}
					read := randomRead(r)
					if got, want := read(c), read(countedReads{s, &direct}); got != want || read(plain) != want {
						t.Errorf("got\n%s\nwant\n%s", got, want)
					}
				}
				_, _ = plain.Close(), c.Close()
			}
		})
	}
	all.Wait()
	if cached.Load() >= direct.Load() {
		t.Errorf("the cache has answered none of %d reads", direct.Load())
	}
}

type countedReads struct {
	storage.Snapshot
	n *atomic.Int64
}

func (c countedReads) Value(p storage.PartitionName, key []byte) ([]byte, error) {
	c.n.Add(1)
	return c.Snapshot.Value(p, key)
}

func TestCursorReadsValuesOfManyPartitions(t *testing.T) {
	b, err := Open(Options{Dir: "state", FS: vfs.NewMem()})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	const partitions, keys = 2 * maxSeekers, 20
	r := rand.New(rand.NewPCG(1, 1))
	pick := func(n int) (storage.PartitionName, []byte) {
		return storage.PartitionName(fmt.Sprint("p", r.IntN(n))), make([]byte, r.IntN(keys))
	}
	write := func() {
		batch := b.NewBatch()
		for range partitions * keys / 4 {
			p, key := pick(partitions)
			batch.CreatePartition(p)
			batch.Put(p, key, binary.BigEndian.AppendUint32(nil, r.Uint32())[:r.IntN(5)])
			batch.Delete(p, make([]byte, r.IntN(keys)))
		}
		if err := errors.Join(batch.Commit(), b.Sync()); err != nil {
			t.Fatal(err)
		}
	}
	for range 3 {
		write()
	}
	s, _ := b.Snapshot()
	defer s.Close()
	c := storage.CursorOf(s)
	defer c.Close()
	for i := range 5000 {
		if i%1000 == 0 {
			write()
		}
		p, key := pick(partitions + 1)
		if got, want := fmt.Sprintln(c.Value(p, key)), fmt.Sprintln(s.Value(p, key)); got != want {
			t.Fatalf("key %x of %s: got %s, want %s", key, p, got, want)
		}
	}
}
