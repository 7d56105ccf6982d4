package access

import (
	"unsafe"

	"kalamlog.dev/kalam/materializer/mutation"
)

// Memory estimates the bytes that the changes occupy, without the encoded size of their mutations.
// TestTransactionMemoryEstimate compares the estimates with the heap.
func (p *Pending) Memory() int {
	const (
		perMutation = int(unsafe.Sizeof(mutation.Mutation{}))
		perPin      = 60
		perRow      = 110
		perSorted   = 170
	)
	n := p.preview.Memory() + (cap(p.Batch.Mutations)+cap(p.expected))*perMutation + len(p.pins)*perPin + p.operands
	for _, w := range p.tables {
		n += len(w.all) * perRow
		for _, o := range w.orders {
			n += len(o.rows) * perSorted
		}
	}
	return n
}

// Seal frees what only statements need, to make room for the commit. Batch, Catalog and Lost remain valid.
func (p *Pending) Seal() {
	p.preview.Release()
	p.tables, p.Memo = nil, nil
}

// operandMemory estimates the bytes of the assignments of a statement, which its rows may share.
func operandMemory(mutations []mutation.Mutation) (n int) {
	const perAssignment = 120
	var last *mutation.Assignment
	for i := range mutations {
		if set := mutations[i].Set; len(set) > 0 && &set[0] != last {
			n, last = n+len(set)*perAssignment, &set[0]
		}
	}
	return n
}
