package materializer

import (
	"slices"
	"unsafe"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/constraint"
	"kalamlog.dev/kalam/materializer/eventstream"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// previewHistory has what Preview.Restore needs besides the changes.
type previewHistory struct {
	identity    *byte // distinguishes the marks of one Preview without retaining it
	replaced    []replacedRow
	constraints constraint.History
	garbage     int // the volume of the undone changes, which the arena may still hold
}

// replacedRow is a former entry of Preview.last.
type replacedRow struct {
	at mutation.Address
	previewed
}

func (h *previewHistory) memory() int {
	return cap(h.replaced)*int(unsafe.Sizeof(replacedRow{})) + h.constraints.Memory() + h.garbage
}

// setLast records the state that the next change leaves at an address.
func (p *Preview) setLast(at mutation.Address, state []byte) {
	if old, ok := p.last[at]; ok {
		p.history.replaced = append(p.history.replaced, replacedRow{at, old})
	}
	p.last[at] = previewed{len(p.changes), state}
}

// PreviewMark is a state of a Preview.
type PreviewMark struct {
	identity                           *byte
	applied, changes, replaced, volume int
	constraints                        constraint.Mark
	anchor                             *log.Partition
}

// Mark returns the current state.
func (p *Preview) Mark() PreviewMark {
	if len(p.Applied) == 0 {
		return PreviewMark{}
	}
	h := &p.history
	if h.identity == nil {
		h.identity = new(byte)
	}
	return PreviewMark{h.identity, len(p.Applied), len(p.changes), len(h.replaced), p.volume, h.constraints.Mark(p.step.constraints), p.anchor}
}

// Restore returns to a Mark after which only rows have changed, and passes the undone changes to undo,
// the last one first. Its cost depends only on those. It does nothing and reports false if m belongs to
// another Preview, or if more has been undone than remains: a new Preview is then as cheap, and smaller.
func (p *Preview) Restore(m PreviewMark, undo func(*row.Change)) bool {
	const perMutation = 40
	h := &p.history
	garbage := h.garbage + p.volume - m.volume
	if m.identity == nil || m.identity != h.identity || garbage+(len(p.Applied)-m.applied)*perMutation > m.volume+m.applied*perMutation {
		return false
	}
	for _, c := range slices.Backward(p.changes[m.changes:]) {
		p.forget(c)
		undo(c)
	}
	for _, r := range h.replaced[m.replaced:] {
		if r.change < m.changes {
			p.last[r.at] = r.previewed
		}
	}
	for i := m.applied; i < len(p.Applied); i++ {
		delete(p.outcomes, i)
		delete(p.cascades, i)
	}
	h.constraints.Restore(p.step.constraints, m.constraints)
	h.replaced, h.garbage = slices.Delete(h.replaced, m.replaced, len(h.replaced)), garbage
	p.changes, p.volume = slices.Delete(p.changes, m.changes, len(p.changes)), m.volume
	p.Applied, p.places, p.anchor = p.Applied[:m.applied], p.places[:m.applied], m.anchor
	return true
}

// forget frees the offset of a change, and removes the entries of last that it has set.
func (p *Preview) forget(c *row.Change) {
	if at := p.step.parts[c.Partition]; at != nil {
		at.Next = c.Offset
	}
	p.keyBytes -= len(c.Key)
	delete(p.last, mutation.Address{Partition: c.Partition, Key: string(c.Key)})
	if p.hasEvents && c.Op == row.Inserted {
		id, stream, _ := eventstream.Counter(c.Partition.Table, c.Key)
		delete(p.last, mutation.Address{Partition: id, Key: string(stream)})
	}
}
