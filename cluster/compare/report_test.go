package compare

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/storage"
)

// sending returns a replica that sends each digest in a chunk of its own, and then ends with err.
func sending(node log.NodeID, err error, digests ...catalog.Digest) *replica {
	return &replica{node: node, next: func() (chunk, error) {
		if len(digests) == 0 {
			return chunk{Last: true}, err
		}
		one := chunk{Digests: digests[:1]}
		digests = digests[1:]
		return one, nil
	}}
}

func TestMerge(t *testing.T) {
	m, err := materializer.New(materializer.Options{Backend: func(func() error) (storage.Backend, error) { return nil, errors.ErrUnsupported }})
	if err != nil {
		t.Fatal(err)
	}
	role := func(name string, sum uint64) catalog.Digest {
		return catalog.Digest{Partition: "t/14/0", Key: name + "\x00\x01", Sum: sum}
	}
	end := func(offset uint64) catalog.Digest {
		return catalog.Digest{Partition: "meta", Key: "e\x00\x00\x00\x0e\x00\x00", Sum: offset}
	}
	extra := []catalog.Digest{end(3), role("ann", 1), role("bob", 1), role("eve", 1)}
	for i := range 20 {
		extra = append(extra, catalog.Digest{Partition: "t/2000/0", Key: string(rune('a' + i))})
	}
	r := newReport([]log.Member{{Replica: 1}, {Replica: 2}, {Replica: 3}, {Replica: 4}}, m.Catalog)
	r.merge([]*replica{
		sending(1, nil, extra...),
		sending(2, nil, end(2), role("ann", 1), role("eve", 2)),
		sending(3, nil, end(3), role("ann", 1), role("bob", 1), role("eve", 1)),
		sending(4, errors.New("the link broke"), end(3), role("ann", 1)),
	})
	result := r.finish()
	want := []string{
		"{system.roles end offset of partition 0 3 on nodes 1, 3, 4; 2 on node 2}",
		"{system.roles row (bob) one value on nodes 1, 3; missing on node 2}",
		"{system.roles row (eve) one value on nodes 1, 3; another value on node 2}",
		"{table 2000 row (61) one value on node 1; missing on nodes 2, 3}",
	}
	for i, d := range result.Differences[:len(want)] {
		if got := fmt.Sprint(d); got != want[i] {
			t.Errorf("got %s, want %s", got, want[i])
		}
	}
	if result.Entries != 24 || result.DifferenceCount != 23 || len(result.Differences) != 3+maxListedPerTable ||
		!slices.Equal(result.Nodes, []uint64{1, 2, 3}) || !slices.Equal(result.Problems, []string{"node 4 was not compared: the link broke"}) {
		t.Errorf("the result is %+v", result)
	}
}
