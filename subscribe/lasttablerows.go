package subscribe

import (
	"cmp"
	"container/heap"
	"context"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
)

// lastTableRows reads the n most recently changed rows of a keyed table, oldest first. No index
// has that order, so it reads all candidates and stores only the locations of the newest ones.
type lastTableRows struct {
	scan    *tableScan
	query   *liveQuery
	n       int
	found   rowHeap
	scanned bool
}

func (n *lastTableRows) read(ctx context.Context, b *batch, maxBytes int) (bool, error) {
	if !n.scanned {
		if _, err := n.scan.each(ctx, n.consider); err != nil {
			return false, err
		}
		n.scanned = true
		slices.SortFunc(n.found, rowRef.compare)
	}
	q := n.query
	for len(n.found) > 0 && b.size() < maxBytes {
		at := n.found[0]
		r, err := n.scan.view.Row(q.table, at.partition, at.key)
		if err != nil {
			return false, fmt.Errorf("read row of %s again: %w", q.table.QualifiedName(), err)
		}
		if err := q.emitInitialRow(b, r.Row, at.metadata); err != nil {
			return false, err
		}
		n.found = n.found[1:]
	}
	return len(n.found) == 0, nil
}

// consider records a matching row if it is among the newest so far.
func (n *lastTableRows) consider(p log.PartitionID, r materializer.KeyedRow) (bool, error) {
	ok, err := n.query.match(r.Row)
	if !ok || err != nil {
		return true, err
	}
	row := rowRef{metadata: metadataOf(p, r)}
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
	metadata
	key []byte
}

// compare orders references by the time of their last change.
func (a rowRef) compare(b rowRef) int {
	return cmp.Or(cmp.Compare(a.timestamp, b.timestamp), cmp.Compare(a.partition, b.partition), cmp.Compare(a.offset, b.offset))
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
