package access

import (
	"slices"

	"kalamlog.dev/kalam/internal/system/baretree"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// Mark is a state of a Pending. The zero value is the empty one.
type Mark struct {
	mutations, expected int
	counted, operands   int
	preview             materializer.PreviewMark
	disk                *materializer.WorkspaceMark
}

// InMemory returns the state from which m has moved to disk, with the checks of m.
func (m Mark) InMemory() Mark {
	m.disk = nil
	return m
}

// Mark returns the current state.
func (p *Pending) Mark() Mark {
	m := Mark{mutations: len(p.Batch.Mutations), expected: len(p.expected), counted: len(p.counted), operands: p.operands}
	if p.Spilled() {
		m.disk = p.disk.Mark()
	} else if len(p.preview.Applied) == m.mutations {
		m.preview = p.preview.Mark()
	}
	return m
}

// IsAt reports whether p is on disk, and is in the state m.
func (p *Pending) IsAt(m Mark) bool {
	return p.Spilled() && p.disk.Mark() == m.disk && len(p.expected) == m.expected
}

// Truncate returns to an earlier state. If that is in memory and has fewer mutations, it may evaluate them
// again, and then fails if another client has changed one of their rows.
func (p *Pending) Truncate(m Mark) (err error) {
	expected := p.expected
	if m.expected < len(expected) {
		expected = slices.Delete(expected, m.expected, len(expected))
	}
	if m.disk != nil {
		if m.disk != p.disk.Mark() {
			p.Memo = map[any]any{}
		}
		p.disk.Restore(m.disk)
	} else if p.Spilled() || m.mutations < len(p.Batch.Mutations) && !p.undo(m) {
		p.Close()
		kept, old := p.Batch.Mutations[:m.mutations], p.preview
		p.Batch.Mutations = nil
		*p = *NewPending(p.Batch, p.state, p.now)
		err = p.Evaluate(kept)
		p.preview.Inherit(old)
	}
	p.expected = expected
	return err
}

// undo removes the mutations after m without evaluating the others, and reports whether it could.
func (p *Pending) undo(m Mark) bool {
	all := p.Batch.Mutations
	if len(p.preview.Applied) != len(all) || slices.ContainsFunc(all[m.mutations:], changesMoreThanRows) || !p.preview.Restore(m.preview, p.undoChange) {
		return false
	}
	for i := m.mutations; i < len(all); i++ {
		delete(p.appended, i)
		p.unpin(all[i].Address())
	}
	for _, id := range p.counted[m.counted:] {
		if p.tables[id].mutations--; p.tables[id].mutations == 0 {
			delete(p.tables, id)
		}
	}
	p.Batch.Mutations = slices.Delete(all, m.mutations, len(all))
	p.counted, p.operands, p.Memo = p.counted[:m.counted], m.operands, map[any]any{}
	return true
}

func changesMoreThanRows(m mutation.Mutation) bool {
	return m.Partition.Table < catalog.FirstUserTable || !m.Op.IsRowOp() && !m.Op.IsKeyOp()
}

func (p *Pending) undoChange(c *row.Change) {
	at := mutation.Address{Partition: c.Partition, Key: string(c.Key)}
	p.tables[at.Partition.Table].removeLast(at)
	p.unpin(at)
}

func (p *Pending) unpin(at mutation.Address) {
	if !p.Changed(at) {
		delete(p.pins, at)
	}
}

// removeLast undoes the last change, whose row has an address.
func (w *written) removeLast(at mutation.Address) {
	n := len(w.history) - 1
	if n < 0 || w.undo[n] == nil { // a stream has no history
		delete(w.rows, at)
		w.all = slices.Delete(w.all, len(w.all)-1, len(w.all))
	}
	if n < 0 {
		return
	}
	r := w.history[n]
	r.last = w.undo[n]
	w.history, w.undo, w.removed = slices.Delete(w.history, n, n+1), slices.Delete(w.undo, n, n+1), w.removed+1
	for id, o := range w.orders {
		if o.sorted > n && o.unsortLast(r) != nil {
			delete(w.orders, id) // the next reader reports the error
		}
	}
}

// unsortLast moves or removes a row whose last change was sorted and is undone.
func (o *writtenOrder) unsortLast(r *writtenRow) error {
	if o.sorted--; r.last != nil {
		return o.place(r)
	}
	baretree.Of(&o.entries).Delete(o.rows[r].before)
	baretree.Of(&o.entries).Delete(o.rows[r].after)
	delete(o.rows, r)
	return nil
}
