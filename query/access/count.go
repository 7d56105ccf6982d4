package access

import (
	"slices"

	"kalamlog.dev/kalam/materializer"
)

// Count returns the number of seeks and entries on some paths, without reading their rows. It stops at
// a number above most. It also returns such a number after an error, which reading the rows reports.
func Count(v *materializer.View, paths []*Path, most int) (n int) {
	var heads []head
	for _, p := range paths {
		n += len(p.Keys) + len(p.Ranges)*len(p.Partitions)
	}
	for _, p := range paths {
		for i := 0; i < len(p.Ranges) && n <= most; i++ {
			heads = p.appendHeads(heads[:0], p.Ranges[i])
			for j := range heads {
				n += heads[j].count(p, v, most-n)
			}
		}
	}
	return n
}

func (h *head) count(p *Path, v *materializer.View, most int) (n int) {
	for ; n <= most; n++ {
		h.ready = false
		if h.advance(p, v) != nil {
			return most + 1
		}
		if !h.ready {
			break
		}
	}
	return n
}

// AreLimited reports whether all paths are Limited.
func AreLimited(paths []*Path) bool {
	return !slices.ContainsFunc(paths, func(p *Path) bool { return !p.Limited() })
}
