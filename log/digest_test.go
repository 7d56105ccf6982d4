package log

import (
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log/internal/entry"
)

func digestOf(t *testing.T, r *rig, id Partition, from, end Offset) Digest {
	t.Helper()
	p, err := r.store.Partition(id)
	if err != nil {
		t.Fatal(err)
	}
	d, err := p.Digest(t.Context(), from, end)
	if err != nil {
		t.Fatalf("%v from %d to %d: %v", id, from, end, err)
	}
	return d
}

func emptyRig(t *testing.T) *rig {
	t.Helper()
	r, err := openRig(vfs.NewMem())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.close)
	return r
}

// One replica only applies the entries. The other has spools, and compacts and merges its segments.
func TestDigestsDoNotDependOnSegments(t *testing.T) {
	t.Parallel()
	s := makeScript(rand.New(rand.NewPCG(1, 2)), 200)
	plain, compacted := emptyRig(t), emptyRig(t)
	for _, update := range s.updates {
		if _, err := plain.replica.Apply(update); err != nil {
			t.Fatal(err)
		}
	}
	s.spools = true
	if err := s.run(compacted); err != nil || compacted.freed == 0 {
		t.Fatalf("%d bytes were freed: %v", compacted.freed, err)
	}
	for id, changes := range s.model {
		end := Offset(len(changes))
		for _, from := range []Offset{0, end / 3, end - 1} {
			a, b := digestOf(t, plain, id, from, end), digestOf(t, compacted, id, from, end)
			if a.Changes != b.Changes {
				t.Errorf("%v from %d: %+v and %+v", id, from, a, b)
			}
		}
	}
}

func TestDigestCoversExactlyItsChanges(t *testing.T) {
	t.Parallel()
	id := Partition{Table: 1}
	rigs := map[string]*rig{}
	for _, middle := range []string{"b", "B"} {
		rigs[middle] = emptyRig(t)
		batch := batchOf(write{id, "a"}, write{id, middle}, write{id, "c"}) // one frame
		if _, err := rigs[middle].replica.Apply([]entry.Committed{{Index: 1, Data: entry.Append(nil, 1, [][]byte{batch})}}); err != nil {
			t.Fatal(err)
		}
	}
	for span, differs := range map[[2]Offset]bool{{0, 3}: true, {1, 2}: true, {0, 1}: false, {2, 3}: false} {
		if a, b := digestOf(t, rigs["b"], id, span[0], span[1]), digestOf(t, rigs["B"], id, span[0], span[1]); (a != b) != differs {
			t.Errorf("offsets %v: %+v and %+v", span, a, b)
		}
	}
	p, _ := rigs["b"].store.Partition(id)
	if _, err := p.Digest(t.Context(), 0, 4); !problem.Is(err, problem.OutOfRange) {
		t.Errorf("beyond the end: %v", err)
	}
}
