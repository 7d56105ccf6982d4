package watch

import (
	"math/rand/v2"
	"slices"
	"testing"

	"kalamlog.dev/kalam/query/read/readset"
)

func TestSpaceFindsSpans(t *testing.T) {
	n := rand.New(rand.NewPCG(1, 2)).IntN
	draw := func() (key string) {
		for range n(4) {
			key += []string{"\x00", "\x01", "\xfe", "\xff"}[n(4)]
		}
		return key
	}
	s := &space{lists: map[string]*node{}}
	var all []*node
	for range 5000 {
		all = append(all, &node{space: s, span: &readset.Span{Low: draw(), High: draw()}})
		all[len(all)-1].link()
		if i := n(400); i < len(all) {
			all[i].unlink()
			all = slices.Delete(all, i, i+1)
		}
		entry, found := []byte(draw()), map[*node]bool{}
		s.each(entry, func(x *node) { found[x] = true })
		want := slices.DeleteFunc(slices.Clone(all), func(x *node) bool { return !x.span.Contains(entry) })
		if len(found) != len(want) || slices.ContainsFunc(want, func(x *node) bool { return !found[x] }) {
			t.Fatalf("%q is in %d spans, found %d", entry, len(want), len(found))
		}
	}
}
