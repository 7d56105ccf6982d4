package layered

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/materializer/storage/pebble"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func openPebble(t *testing.T) storage.Backend {
	t.Helper()
	b, err := pebble.Open(pebble.Options{Dir: "state", FS: vfs.NewMem()})
	must(t, err)
	t.Cleanup(func() { must(t, b.Close()) })
	return b
}

// write commits the batch that seed stands for.
func write(b storage.Backend, seed uint64) error {
	r, w := rand.New(rand.NewPCG(seed, 0)), b.NewBatch()
	for range 4 {
		p, key := storage.PartitionName(strconv.Itoa(r.IntN(2))), []byte{byte(r.IntN(12))}
		switch n := r.IntN(60); {
		case n == 0:
			w.DropPartition(p)
		case n < 10:
			w.CreatePartition(p)
		case n < 25:
			w.Delete(p, key)
		default:
			w.Put(p, key, make([]byte, n%3))
		}
	}
	return w.Commit()
}

// contents describes all that can be read.
func contents(r storage.Reader) (all string) {
	for _, p := range []storage.PartitionName{"0", "1"} {
		for _, keys := range []storage.Range{{}, {Reverse: true}, {Start: []byte{3}, End: []byte{8}}, {Start: []byte{3}, End: []byte{8}, Reverse: true}} {
			for e, err := range r.Scan(p, keys) {
				all += fmt.Sprint(e, err != nil)
			}
			all += "\n"
		}
		for key := range byte(12) {
			value, err := r.Value(p, []byte{key})
			all += fmt.Sprint(string(value), errors.Is(err, storage.ErrNotFound), errors.Is(err, storage.ErrNoPartition))
		}
	}
	return all
}

func TestReadsAsIfTheBaseWereWritten(t *testing.T) {
	t.Parallel()
	base, model := openPebble(t), openPebble(t)
	for seed := range uint64(40) {
		_, _ = write(base, seed), write(model, seed)
	}
	before := contents(base)
	b, err := New(base)
	must(t, err)
	for seed := uint64(40); seed < 300; seed++ {
		snapshot, err := b.Snapshot()
		must(t, err)
		old := contents(model)
		if have, want := write(b, seed), write(model, seed); (have == nil) != (want == nil) {
			t.Fatalf("batch %d: %v, want %v", seed, have, want)
		}
		if have, want := contents(b), contents(model); have != want {
			t.Fatalf("after batch %d:\n%s\nwant\n%s", seed, have, want)
		}
		if contents(snapshot) != old {
			t.Fatalf("batch %d has changed a snapshot", seed)
		}
	}
	if contents(base) != before {
		t.Error("the base has changed")
	}
}
