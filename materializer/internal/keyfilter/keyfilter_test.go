package keyfilter

import (
	"encoding/binary"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/log"
)

// TestKeyFilter writes keys until the filters are full: none of them is ever new, and most others
// are.
func TestKeyFilter(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	var all Set[log.Partition]
	id := log.Partition{Table: 1000, ID: 3}
	all.Begin(id)
	p := all.Of(id)
	// They come in order at first, then in none: an odd factor gives each number another one.
	key := func(i int) []byte {
		if i < 0 || i > 10_000 {
			return binary.BigEndian.AppendUint64(nil, uint64(i)*0x9e3779b97f4a7c15)
		}
		return binary.BigEndian.AppendUint64(nil, uint64(i))
	}
	written := 0
	for ; !p.ended; written++ {
		if written&(written-1) == 0 {
			taken := 0
			for i := range 1000 {
				if !p.IsNew(key(-1 - i)) {
					taken++
				}
			}
			if taken > 40 {
				t.Errorf("after %d keys %d of 1000 new ones are taken for known", written, taken)
			}
			for i := range written {
				if p.IsNew(key(i)) {
					t.Fatalf("after %d keys number %d is new", written, i)
				}
			}
		}
		all.Add(p, key(written))
	}
	if written < 1_000_000 || all.bytes != 0 || len(all.of) != 0 {
		t.Errorf("%d keys, then %d bytes of %d filters are left", written, all.bytes, len(all.of))
	}
	if p.IsNew(key(-1)) {
		t.Error("a partition without a filter knows a key to be new")
	}
}

// TestKeyFiltersMakeRoom has the filter of the partition that is written to outlive the others.
func TestKeyFiltersMakeRoom(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	var all Set[log.Partition]
	fill := func(table log.TableID, keys int) *Filter {
		id := log.Partition{Table: table}
		all.Begin(id)
		p := all.Of(id)
		for i := range keys {
			all.Add(p, binary.BigEndian.AppendUint64(nil, uint64(i)))
		}
		return p
	}
	const many = 3_000_000 // the filter of as many keys takes half of the memory
	first, small, middle, last := fill(1000, many), fill(1001, 1000), fill(1002, many), fill(1003, many)
	other := binary.BigEndian.AppendUint64(nil, many+1)
	if first.IsNew(other) {
		t.Error("the filter that was used longest ago is still there")
	}
	if !small.IsNew(other) || !middle.IsNew(other) || !last.IsNew(other) {
		t.Error("a younger filter is gone")
	}
	if all.Add(first, other); all.bytes > maxFilterBytes || len(all.of) != 3 {
		t.Errorf("%d filters have %d bytes", len(all.of), all.bytes)
	}
}
