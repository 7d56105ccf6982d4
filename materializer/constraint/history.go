package constraint

import (
	"slices"
	"unsafe"

	"kalamlog.dev/kalam/materializer/apply"
)

// History lets the Enforcer of a transaction in memory undo batches that it has kept. The zero value is empty.
type History struct{ undo []apply.Undo }

// Mark is the state of an Enforcer between two batches.
type Mark struct {
	undo, cascaded, built int
	postponed             Postponed
}

// Keep is Enforcer.Keep, but allows Restore to undo the batch.
func (h *History) Keep(f *Enforcer) {
	h.undo = append(h.undo, f.undo...)
	f.Keep()
}

// Mark returns the current state of f.
func (h *History) Mark(f *Enforcer) Mark {
	return Mark{len(h.undo), f.keptCascaded, f.keptBuilt, f.kept}
}

// Restore returns f to a Mark, which invalidates all later ones.
func (h *History) Restore(f *Enforcer, m Mark) {
	f.undo, f.kept, f.keptCascaded, f.keptBuilt = h.undo[m.undo:], m.postponed, m.cascaded, m.built
	f.Rollback()
	h.undo = slices.Delete(h.undo, m.undo, len(h.undo))
}

// Memory estimates the bytes that h occupies.
func (h *History) Memory() int { return cap(h.undo) * int(unsafe.Sizeof(apply.Undo{})) }
