package dataflow

import (
	"bytes"
	"encoding/binary"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/storage"
)

// Predecessor is the generation that a plan with an Inheritance continues. It no longer changes.
type Predecessor struct {
	Program *Program
	Store   *apply.Ordered
}

// readError returns the error of a failed read. p may be the zero value.
func (p Predecessor) readError() error {
	if p.Store == nil {
		return nil
	}
	return p.Store.Err()
}

// The values of Progress.inheriting. The passes of takeover.passes follow.
const (
	inheritanceDone = -1
	recomputing     = 0 // the Group counts the remaining rows of its sources, and emits nothing
	firstPass       = 1
)

// Succeed continues from a plan that has processed the same changes. Neither may be Busy. If the plan
// has an Inheritance, the runs up to its first publication, or while it is Adopting, need Run.Predecessor.
func (p *Program) Succeed(next, old *Progress) {
	if p.extension != nil {
		p.extension.succeed(next, old)
		return
	}
	w := &next.Watermark
	next.inheriting, w.at, w.Late = firstPass, max(w.at, old.Watermark.at), old.Watermark.Late
	for len(w.lanes) < len(p.lanes) { // all events have expired; a watermark without lanes is not stored
		w.lanes = append(w.lanes, lane{newest: w.at})
	}
}

// heir is a Group with an Inheritance. The groups of its predecessor are the truth. It uses its own
// version of one only if that has the same rows. Any other is kept: it continues the old state.
type heir struct {
	*Inheritance
	group   *grouping
	unknown bool // some rows lack values
}

func (c *compiler) inherit(spec *Inheritance) {
	if spec == nil || c.err != nil {
		return
	}
	c.cut, c.stays = spec.Cut, c.departure(spec.Departures)
	if spec.Cut != nil || spec.Extension != nil {
		return
	}
	if spec.Leaders != nil {
		c.inheritsLeaders = true
		c.firstOf(flowplan.Top).top.inherit(spec.Leaders)
		return
	}
	op := c.firstOf(flowplan.Group)
	unknown := spec.Timed != nil || slices.ContainsFunc(spec.Aggregates, func(a Inherited) bool { return a.Unknown })
	h := &heir{spec, op.grouping, unknown}
	drain := op.drain
	c.heir, op.drain = h, func(r *Run) bool { return h.takeOver(r) && drain(r) }
}

// statePass visits the entries that have a prefix.
type statePass struct {
	store  *apply.Ordered
	prefix []byte
	visit  func(r *Run, e storage.Entry)
}

// statePrefix begins all results of op.key.
func (op *operator) statePrefix() []byte {
	return binary.AppendUvarint([]byte{keyOperator}, uint64(op.label))
}

// splitKey is the inverse of operator.key.
func splitKey(key []byte) (part int, group, rest []byte) {
	d := codec.Decoder{Src: key[1:]}
	d.Uvarint()
	part, group = int(d.Uvarint()), d.Bytes()
	delta.Intact(!d.Bad)
	return part, group, d.Src
}

// takeOver continues the passes, and reports whether the Group may handle its input.
func (h *heir) takeOver(r *Run) bool {
	if r.inheriting < firstPass {
		return true
	}
	t := &takeover{heir: h, Predecessor: r.Predecessor, old: r.Predecessor.Program.firstOf(flowplan.Group).grouping}
	if !r.continuePasses(t.passes(r)...) {
		return false
	}
	if len(h.group.keys) == 0 && !t.hadGroup(nil) { // it has a row even without input
		h.claim(r, nil)
		r.emitEmptyGroups()
	}
	return true
}

// continuePasses reports whether all passes are complete.
func (r *Run) continuePasses(passes ...statePass) bool {
	for int(r.inheriting) <= len(passes) {
		if r.budget <= 0 {
			return false
		}
		p := passes[r.inheriting-firstPass]
		page := r.charge(p.store.Scan(slices.Concat(p.prefix, r.cursor), storage.After(p.prefix), r.pageSize()))
		for _, e := range page {
			p.visit(r, e)
			r.cursor = successor(e.Key[len(p.prefix):])
		}
		if len(page) == 0 {
			r.inheriting, r.cursor = r.inheriting+1, nil
		}
	}
	r.inheriting = inheritanceDone
	return true
}

// takeover merges the state of a predecessor into that of its heir.
type takeover struct {
	*heir
	Predecessor
	old *grouping
}

func (t *takeover) passes(r *Run) []statePass {
	all := []statePass{
		{t.Store, append(t.old.statePrefix(), 0), t.adoptGroup},
		{r.store, t.group.statePrefix(), t.discardOwn},
	}
	for i, a := range t.Aggregates {
		if a.From >= 0 {
			all = append(all, statePass{t.Store, binary.AppendUvarint(t.old.statePrefix(), uint64(a.From+1)), func(r *Run, e storage.Entry) {
				if _, id, rest := splitKey(e.Key); r.get(keptKey(id)) != nil {
					r.set(t.group.key(i+1, id, rest), false, e.Value)
				}
			}})
		}
	}
	for i, fields := range t.Timed {
		to := r.program.allOf(flowplan.Temporal)[i]
		all = append(all, statePass{t.Store, t.Program.allOf(flowplan.Temporal)[i].statePrefix(), func(r *Run, e storage.Entry) { t.adoptClosed(r, e, to, fields) }})
	}
	return all
}

// keptKey marks a kept group. Its value has a byte for each aggregate and then for each result column,
// which is 1 if the value is unknown.
func keptKey(id []byte) []byte { return append([]byte{keyKept}, id...) }

// ownedKey marks the key of a result row for which the heir has state, until the first publication.
func ownedKey(key []byte) []byte { return append([]byte{keyOwned}, key...) }

// adoptGroup stores and emits a group of the predecessor.
func (t *takeover) adoptGroup(r *Run, e storage.Entry) {
	_, id, _ := splitKey(e.Key)
	g, keys := t.group, t.claim(r, id)
	old, own := t.old.decode(id, e.Value), g.decode(id, r.get(g.key(0, id, nil)))
	if marks := t.Store.Get(keptKey(id)); marks != nil || keys == nil || !t.sameRows(old, own) {
		own.rows = old.rows
		for i, a := range t.Aggregates {
			if a.From >= 0 {
				own.accumulators[i] = old.accumulators[a.From]
			}
		}
		r.store.Set(keptKey(id), t.marks(marks))
	}
	g.write(r, own)
	if keys == nil {
		return // the table has its row
	}
	own.keys = keys
	values, err := g.result(r, own)
	g.emitResult(r, own, values, err, 1)
	if in := g.inputs[0]; in.setTimer != nil { // as a row of the group would
		event := delta.Delta{Values: make([]datum.Value, len(in.fields)), Weight: 1}
		for i, place := range g.keys {
			event.Values[place] = keys[i]
		}
		in.setTimer(r, event)
	}
}

// sameRows reports whether the sources still had all rows of a group.
func (t *takeover) sameRows(old, own *group) bool {
	for i, a := range t.Aggregates {
		if a.From < 0 || a.Changed {
			continue
		}
		before, _ := t.old.aggregates[a.From].value(&old.accumulators[a.From]) // NULL after an overflow
		after, _ := t.group.aggregates[i].value(&own.accumulators[i])
		if !delta.SameValues([]datum.Value{before}, []datum.Value{after}) {
			return false
		}
	}
	return !t.OtherRows && old.rows == own.rows
}

// marks returns the value of keptKey. old is that of the predecessor, or nil.
func (h *heir) marks(old []byte) (marks []byte) {
	for _, a := range h.Aggregates {
		marks = append(marks, byte(oneIf(a.From < 0 || old != nil && old[a.From] != 0)))
	}
	for _, reads := range h.Reads {
		marks = append(marks, byte(oneIf(slices.ContainsFunc(reads, func(i int) bool { return marks[i] != 0 }))))
	}
	return marks
}

// claim sets ownedKey for a group, and returns its keys. It returns nil if they are too long for its ID.
func (h *heir) claim(r *Run, id []byte) []datum.Value {
	if len(id) >= maxID {
		return nil
	}
	in, keys := codec.Decoder{Src: id}, make([]datum.Value, len(h.group.keys))
	for i := range keys {
		keys[i] = delta.ReadValue(&in)
	}
	delta.Intact(!in.Bad)
	if key, err := r.sink.Key(id, rearranged(keys, h.Keys)); err == nil {
		r.store.Set(ownedKey(key), []byte{1})
	}
	return keys
}

// rearranged returns the values at some positions, and NULL for -1.
func rearranged(values []datum.Value, places []int) []datum.Value {
	all := make([]datum.Value, len(places))
	for i, place := range places {
		if place >= 0 {
			all[i] = values[place]
		}
	}
	return all
}

func (t *takeover) hadGroup(id []byte) bool { return t.Store.Get(t.old.key(0, id, nil)) != nil }

// discardOwn deletes a recomputed entry if the predecessor lacks its group or replaces its aggregate.
func (t *takeover) discardOwn(r *Run, e storage.Entry) {
	if part, id, _ := splitKey(e.Key); !t.hadGroup(id) || part > 0 && t.Aggregates[part-1].From >= 0 && r.get(keptKey(id)) != nil {
		r.set(e.Key, true, nil)
	}
}

// adoptClosed passes an entry of the predecessor's Temporal to its counterpart if the window is closed.
func (t *takeover) adoptClosed(r *Run, e storage.Entry, to *operator, fields []int) {
	_, _, rest := splitKey(e.Key)
	id, in := rest[8:], codec.Decoder{Src: e.Value}
	values := delta.ReadValues(&in)
	delta.Intact(!in.Bad)
	if len(values) == 0 || t.hadGroup(id) { // a closedRow is scheduled again by retains
		return
	}
	marks := slices.Concat(make([]byte, len(t.Aggregates)+len(t.Program.Fields())), bytes.Repeat([]byte{1}, len(t.Reads)-len(t.Program.Fields())))
	if old := t.Store.Get(keptKey(id)); old != nil {
		copy(marks[len(t.Aggregates):], old[len(t.old.aggregates):])
	}
	t.claim(r, id)
	r.store.Set(keptKey(id), marks)
	r.queues.push(to.number, delta.Delta{ID: id, Values: rearranged(values, fields), Weight: 1})
}

// mask sets the unknown values of a kept group to NULL when it leaves the Group, so that no expression
// fails for them, and again in the result. It reports whether the row is passed on.
func (h *heir) mask(r *Run, op *operator, d *delta.Delta) bool {
	isGroup := op == h.group.operator
	if isGroup && r.inheriting == recomputing {
		return false
	}
	if !h.unknown || !isGroup && op.parent != nil {
		return true
	}
	if marks := r.get(keptKey(d.ID)); marks != nil {
		d.Values = slices.Clone(d.Values)
		values := d.Values
		if isGroup {
			values = values[len(op.Keys):]
		} else {
			marks = marks[len(h.Aggregates):]
		}
		for i := range values {
			if marks[i] != 0 {
				values[i] = datum.Value{}
			}
		}
	}
	return true
}

// lacks reports whether no state is left for a row of the table. It may be asked once for each row.
func (*heir) lacks(r *Run, key []byte) bool {
	if r.get(ownedKey(key)) == nil {
		return true
	}
	r.store.Set(ownedKey(key), nil)
	return false
}
