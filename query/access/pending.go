package access

import (
	"errors"
	"iter"
	"maps"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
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
	preview *materializer.Preview // of the mutations that are settled
	refused error                 // why the others cannot be settled
	tables  map[log.TableID]*written
	pins    map[mutation.Address]int64 // expected versions, problem.NoVersion for no row

	keysOf   *catalog.Catalog // see AdoptKeys
	operands int              // see Memory
	now      int64
	expected []mutation.Mutation
	appended map[int]bool // the mutations to which Settle has assigned the next version of a stream
}

// NewPending returns a Pending without changes. Those that Add takes get the time now, in
// microseconds.
func NewPending(b *mutation.Batch, state *materializer.Materializer, now int64) *Pending {
	return &Pending{
		Batch: b, Memo: map[any]any{}, state: state, now: now, preview: state.NewPreview(now), keysOf: state.Catalog(),
		tables: map[log.TableID]*written{}, pins: map[mutation.Address]int64{}, appended: map[int]bool{},
	}
}

// Add appends the changes of a statement.
func (p *Pending) Add(mutations []mutation.Mutation) {
	p.Batch.Mutations = append(p.Batch.Mutations, mutations...)
	for i := range mutations {
		p.count(mutations[i].Partition.Table)
	}
	p.expectCascades(mutations)
	p.operands += operandMemory(mutations)
}

// Catalog returns the newest catalog with the definitions that the transaction has changed.
func (p *Pending) Catalog() *catalog.Catalog { return p.preview.Catalog() }

// Has reports whether the transaction has written to a table.
func (p *Pending) Has(t *catalog.Table) bool { return p.Count(t) > 0 }

// Count returns the number of the transaction's mutations of a table.
func (p *Pending) Count(t *catalog.Table) int {
	if p == nil || p.tables[t.ID] == nil {
		return 0
	}
	return p.tables[t.ID].mutations
}

// Changed reports whether a settled mutation has changed the row at an address.
func (p *Pending) Changed(at mutation.Address) bool {
	return p != nil && p.tables[at.Partition.Table] != nil && p.tables[at.Partition.Table].rows[at] != nil
}

// Settle evaluates the mutations that were added since its last call, and rewrites them so that
// they have the same effect when they are applied, or are refused. A statement calls it before it
// reads any table. The rows that the transaction has changed then behave as if they were locked.
//
// The error has a *rejection.Refusal if the mutations cannot be applied.
func (p *Pending) Settle() error {
	if p == nil {
		return nil
	}
	if err := p.preview.CheckCatalog(); err != nil {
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
	if w.rows[at] == nil {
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
	if !ok || refusal.Table != 0 || refusal.Mutation >= len(p.Batch.Mutations) {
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
