package access

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"unsafe"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/row"
)

// Pending holds the changes of a transaction that is not committed yet. Only the statements of that
// transaction see them. A nil Pending has no changes.
//
// A mutation is evaluated when its batch is applied, unless a later statement reads: Settle then
// evaluates it at once, and pins its row. The batch is refused if a pinned row has changed, so the
// transaction commits exactly what it has read.
type Pending struct {
	Batch *mutation.Batch
	Memo  map[any]any // what readers have derived from the changes, under keys of their own types

	state   *materializer.Materializer
	preview *materializer.Preview   // of the mutations that are settled
	disk    *materializer.Workspace // nil unless Spilled
	refused error                   // why the others cannot be settled
	tables  map[log.TableID]*written
	pins    map[mutation.Address]int64 // expected versions, problem.NoVersion for no row

	keysOf   *catalog.Catalog // see AdoptKeys
	counted  []log.TableID    // one for each call of count
	operands int              // see Memory
	now      int64
	expected []mutation.Mutation
	appended map[int]bool // the mutations to which Settle has assigned the next version of a stream

	extents *pendingExtents

	live     *Pending                    // nil unless this one is frozen
	frozenAt *materializer.WorkspaceMark // likewise
}

// NewPending returns a Pending without changes. Those that Add takes get the time now, in
// microseconds.
func NewPending(b *mutation.Batch, state *materializer.Materializer, now int64) *Pending {
	return &Pending{
		Batch: b, Memo: map[any]any{}, state: state, now: now, preview: state.NewPreview(now), keysOf: state.Catalog(),
		tables: map[log.TableID]*written{}, pins: map[mutation.Address]int64{}, appended: map[int]bool{}, extents: new(pendingExtents),
	}
}

// Add appends the changes of a statement.
func (p *Pending) Add(mutations []mutation.Mutation) {
	p.Batch.Mutations = append(p.Batch.Mutations, mutations...)
	for i := range mutations {
		p.count(mutations[i].Partition.Table)
		p.noteDigits(&mutations[i])
	}
	p.expectCascades(mutations)
	p.operands += operandMemory(mutations)
}

// Overlay shows a change to readers, unless its key already has one. It is never committed.
func (p *Pending) Overlay(c *row.Change) {
	if at := (mutation.Address{Partition: c.Partition, Key: string(c.Key)}); !p.Changed(at) {
		p.count(c.Partition.Table)
		p.tables[c.Partition.Table].add(at, c)
	}
}

// Catalog returns the newest catalog with the definitions that the transaction has changed.
func (p *Pending) Catalog() *catalog.Catalog { return cmp.Or(p.live, p).preview.Catalog() }

// Has reports whether the transaction has written to a table.
func (p *Pending) Has(t *catalog.Table) bool { return p.Count(t) > 0 }

// Count returns the number of the transaction's mutations of a table.
func (p *Pending) Count(t *catalog.Table) (n int) {
	if p.Spilled() {
		n = p.onDisk().Count(t)
	}
	if p != nil && p.tables[t.ID] != nil {
		n += p.tables[t.ID].mutations
	}
	return n
}

// CountByPartition returns the number of offsets that the changes will use in each partition of t.
func (p *Pending) CountByPartition(t *catalog.Table) ([]log.Offset, error) {
	counts := make([]log.Offset, t.Partitions)
	if p.Spilled() {
		for i := range counts {
			counts[i] = log.Offset(p.disk.Mark().CountIn(log.Partition{Table: t.ID, ID: log.PartitionID(i)}))
		}
		return counts, nil
	}
	err := p.Settle()
	for _, c := range p.preview.Changes() {
		if c.Partition.Table == t.ID {
			counts[c.Partition.ID]++
		}
	}
	return counts, err
}

// Effects is like Count, but omits the settled mutations that have changed nothing.
func (p *Pending) Effects(t *catalog.Table) int {
	if p.Spilled() {
		return p.disk.Mark().Count(t)
	}
	if w := p.tables[t.ID]; w != nil {
		return len(w.history)
	}
	return 0
}

// Changed reports whether a settled mutation has changed the row at an address.
func (p *Pending) Changed(at mutation.Address) bool {
	if p.Spilled() {
		_, found := p.onDisk().Find(p.Catalog().TableByID(at.Partition.Table), at.Partition.ID, []byte(at.Key))
		return found
	}
	if p == nil || p.tables[at.Partition.Table] == nil {
		return false
	}
	w := p.tables[at.Partition.Table]
	return w.rows[at] != nil || w.earlier != nil && w.earlier.at(at) != nil
}

// Settle evaluates the mutations that were added since its last call, and rewrites them so that
// they have the same effect when they are applied, or are refused. A statement calls it before it
// reads any table. The rows that the transaction has changed then behave as if they were locked.
//
// The error has a *rejection.Refusal if the mutations cannot be applied.
func (p *Pending) Settle() error {
	if p == nil || p.live != nil {
		return nil
	}
	if err := cmp.Or(p.preview.CheckCatalog(), p.Err()); err != nil || p.Spilled() {
		return err
	}
	from := len(p.preview.Applied)
	if p.refused != nil || from == len(p.Batch.Mutations) {
		return p.refused
	}
	added := *p.Batch
	added.Mutations = added.Mutations[from:]
	if p.refused = p.preview.Add(&added); p.refused != nil {
		return p.refused
	}
	p.settleFrom(from)
	return nil
}

// settleFrom rewrites the evaluated mutations from an index on.
func (p *Pending) settleFrom(from int) {
	for i := from; i < len(p.Batch.Mutations); i++ {
		if m := &p.Batch.Mutations[i]; p.preview.Applied[i].Done {
			p.settleDone(i, m, p.preview.Change(i))
		} else if m.Op.IsRowOp() {
			p.settleSkipped(m)
		}
		p.settleCascades(i)
	}
}

// settleDone pins the row of a mutation that makes a change, unless an earlier one has changed it.
func (p *Pending) settleDone(place int, m *mutation.Mutation, c *row.Change) {
	w, at := p.tables[m.Partition.Table], m.Address()
	if t := p.Catalog().TableByID(at.Partition.Table); t != nil && t.Kind == catalog.Stream {
		w.all = append(w.all, &writtenRow{last: c})
		return
	} else if t != nil && t.Kind == catalog.Events && c.Op == row.Inserted {
		p.appended[place] = at.Key != string(c.Key) || m.Miss == mutation.Skip
		m.Key, m.Row, m.Miss = c.Key, c.New, mutation.Refuse
		w.add(m.Address(), c)
		return
	}
	if w.rows[at] == nil && materializer.IsPinned(m) {
		m.Miss = mutation.Refuse
		if c.HasPrevious {
			m.Version = int64(c.Previous)
		} else {
			m.Op = mutation.Insert
		}
		p.Pin(m)
	}
	w.add(at, c)
}

// settleSkipped replaces a mutation that changes nothing now by one that never does.
func (p *Pending) settleSkipped(m *mutation.Mutation) {
	if at := m.Address(); m.Op == mutation.Remove && m.Where == nil && !p.Changed(at) {
		p.pins[at] = problem.NoVersion // a later INSERT relies on the key being free
	}
	*m = mutation.Mutation{
		Op: mutation.Check, Partition: m.Partition, Schema: m.Schema, Key: m.Key,
		Version: mutation.AnyVersion, Miss: mutation.Skip,
	}
}

// Pin records that m expects its row as the transaction has read it: in a version, or absent for an
// Insert. If the transaction has changed the row itself, Pin removes the version from m instead.
// That version is only an estimate, and the row is pinned already.
func (p *Pending) Pin(m *mutation.Mutation) {
	switch at := m.Address(); {
	case m.Op.IsKeyOp():
	case p.Changed(at):
		m.Version = mutation.AnyVersion
	case p.Spilled(): // the workspace expects the versions of its rows
	case m.Op == mutation.Insert:
		p.pins[at] = problem.NoVersion
	default:
		p.pins[at] = m.Version
	}
}

// Pins yields the addresses of the pinned rows.
func (p *Pending) Pins() iter.Seq[mutation.Address] { return maps.Keys(p.pins) }

// Lost reports whether err refuses the batch at a pinned row that another client has changed.
func (p *Pending) Lost(err error) (at mutation.Address, lost bool) {
	refusal, ok := errors.AsType[*rejection.Refusal](err)
	if !ok || p.Spilled() || refusal.Table != 0 || refusal.Mutation >= len(p.Batch.Mutations) {
		return at, false
	}
	at = p.Batch.Mutations[refusal.Mutation].Address()
	if p.Batch.Mutations[refusal.Mutation].Op.IsKeyOp() {
		return at, problem.Is(err, problem.VersionConflict)
	}
	version, pinned := p.pins[at]
	conflict := problem.Is(err, problem.VersionConflict) || problem.Is(err, problem.DuplicateKey)
	return at, conflict && (p.appended[refusal.Mutation] || pinned && version != refusal.Version)
}

// Stale looks for a pinned row that another client has changed.
func (p *Pending) Stale() (at mutation.Address, stale bool) {
	for at, version := range p.pins {
		if now, err := p.state.VersionAt(at); err == nil && now != version {
			return at, true
		}
	}
	return at, false
}

// Preview settles the changes and returns what they do.
func (p *Pending) Preview() (*materializer.Preview, error) { return p.preview, p.Settle() }

// Admit sets materializer.Preview.Admit for all evaluations.
func (p *Pending) Admit(f func([]lock.Claim) error) { p.preview.Admit = f }

// Evaluate adds and settles mutations, or changes nothing if it fails. All earlier mutations must be
// settled.
func (p *Pending) Evaluate(mutations []mutation.Mutation) error {
	if p.Spilled() {
		return p.Write(context.Background(), materializer.Chunk{Mutations: mutations})
	}
	from, added := len(p.Batch.Mutations), *p.Batch
	added.Mutations = mutations
	if err := p.preview.Add(&added); err != nil {
		return err
	}
	p.Add(mutations)
	p.settleFrom(from)
	return nil
}

// Expect records checks of committed rows, which the commit must pass before its first mutation.
func (p *Pending) Expect(checks ...mutation.Mutation) { p.expected = append(p.expected, checks...) }

// Expected returns the checks of Expect.
func (p *Pending) Expected() []mutation.Mutation { return slices.Clip(p.expected) }

// count records that a table has one more change, and returns its changed rows.
func (p *Pending) count(id log.TableID) *written {
	if p.tables[id] == nil {
		p.tables[id] = &written{rows: map[mutation.Address]*writtenRow{}}
	}
	p.tables[id].mutations++
	p.counted = append(p.counted, id)
	return p.tables[id]
}

// expectCascades makes Has true for the tables that a statement may change through foreign keys.
func (p *Pending) expectCascades(statement []mutation.Mutation) {
	i := slices.IndexFunc(statement, func(m mutation.Mutation) bool { return m.Op.IsRowOp() && m.Op != mutation.Insert })
	if i >= 0 {
		for _, id := range p.Catalog().CascadesTo(statement[i].Partition.Table) {
			p.count(id)
		}
	}
}

// settleCascades records the changes that follow the mutation with an index. That mutation is
// refused if it finds other rows when it is applied.
func (p *Pending) settleCascades(i int) {
	if p.Batch.Mutations[i].Op.IsKeyOp() {
		p.preview.PinOutcome(p.Batch.Mutations, i)
	}
	for _, c := range p.preview.Cascades(i) {
		at := mutation.Address{Partition: c.Partition, Key: string(c.Key)}
		if c.HasPrevious && !p.Changed(at) {
			p.pins[at] = int64(c.Previous)
		}
		p.count(c.Partition.Table).add(at, &c)
	}
}

// AdoptKeys evaluates the mutations again if one of their tables has got a key concurrently, so that
// later statements find their entries in it. If that fails, p is unchanged.
func (p *Pending) AdoptKeys() error {
	now := p.state.Catalog()
	if now == p.keysOf || !p.lacksKeys(now) {
		p.keysOf = now
		return nil
	}
	if p.Spilled() {
		return materializer.ErrDefinitionsChanged
	}
	batch := *p.Batch
	batch.Mutations = nil
	again := NewPending(&batch, p.state, p.now)
	if err := again.Evaluate(p.Batch.Mutations); err != nil {
		return err
	}
	again.preview.Inherit(p.preview)
	again.expected = p.expected
	*p = *again
	return nil
}

func (p *Pending) lacksKeys(now *catalog.Catalog) bool {
	for _, id := range p.Tables() {
		isNew := func(k *catalog.Key) bool { return p.keysOf.TableByID(id).KeyByID(k.ID) == nil }
		if t := now.TableByID(id); t != nil && slices.ContainsFunc(t.Keys, isNew) {
			return true
		}
	}
	return false
}

// Memory estimates the bytes that the changes occupy, without the encoded size of their mutations.
// TestTransactionMemoryEstimate compares the estimates with the heap.
func (p *Pending) Memory() int {
	const (
		perMutation = int(unsafe.Sizeof(mutation.Mutation{}))
		perPin      = 60
		perRow      = 118
		perSorted   = 170
	)
	n := p.preview.Memory() + (cap(p.Batch.Mutations)+cap(p.expected))*perMutation + len(p.pins)*perPin + p.operands
	if p.Spilled() {
		n += p.disk.Memory()
	}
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
	if p.Spilled() {
		return
	}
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
