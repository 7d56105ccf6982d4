package scan

import (
	"cmp"
	"container/heap"
	"context"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/subscribe/compiled"
	"kalamlog.dev/kalam/subscribe/event"
)

// tableRows reads the matching rows of a keyed table.
type tableRows struct {
	scan  *Table
	query *compiled.Query
}

func (s *tableRows) Read(ctx context.Context, b *event.Batch, maxBytes int) (bool, error) {
	return s.scan.Each(ctx, func(p log.PartitionID, r materializer.KeyedRow) (bool, error) {
		err := s.query.EmitInitialRow(b, r.Row, MetadataOf(p, r))
		return b.Size() < maxBytes, err
	})
}

// lastTableRows reads the n most recently changed rows of a keyed table, oldest first. No index
// has that order, so it reads all candidates and stores only the locations of the newest ones.
type lastTableRows struct {
	scan    *Table
	query   *compiled.Query
	n       int
	found   rowHeap
	scanned bool
}

func (n *lastTableRows) Read(ctx context.Context, b *event.Batch, maxBytes int) (bool, error) {
	if !n.scanned {
		if _, err := n.scan.Each(ctx, n.consider); err != nil {
			return false, err
		}
		n.scanned = true
		slices.SortFunc(n.found, rowRef.compare)
	}
	q := n.query
	for len(n.found) > 0 && b.Size() < maxBytes {
		at := n.found[0]
		r, err := n.scan.view.Row(q.Table, at.Partition, at.key)
		if err != nil {
			return false, fmt.Errorf("read row of %s again: %w", q.Table.QualifiedName(), err)
		}
		if err := q.EmitInitialRow(b, r.Row, at.Metadata); err != nil {
			return false, err
		}
		n.found = n.found[1:]
	}
	return len(n.found) == 0, nil
}

// consider records a matching row if it is among the newest so far.
func (n *lastTableRows) consider(p log.PartitionID, r materializer.KeyedRow) (bool, error) {
	ok, err := n.query.Match(r.Row)
	if !ok || err != nil {
		return true, err
	}
	row := rowRef{Metadata: MetadataOf(p, r)}
	if len(n.found) == n.n {
		if row.compare(n.found[0]) < 0 {
			return true, nil
		}
		heap.Pop(&n.found)
	}
	row.key = slices.Clone(r.Key)
	heap.Push(&n.found, row)
	return true, nil
}

// rowRef refers to a current row.
type rowRef struct {
	event.Metadata
	key []byte
}

// compare orders references by the time of their last change.
func (a rowRef) compare(b rowRef) int {
	return cmp.Or(cmp.Compare(a.Timestamp, b.Timestamp), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Offset, b.Offset))
}

// rowHeap is a heap with the oldest row on top.
type rowHeap []rowRef

func (h rowHeap) Len() int { return len(h) }

func (h rowHeap) Less(i, j int) bool { return h[i].compare(h[j]) < 0 }

func (h rowHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }

func (h *rowHeap) Push(x any) { *h = append(*h, x.(rowRef)) }

func (h *rowHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
