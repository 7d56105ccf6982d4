package materializer

import (
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sys/cpu"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/constraint"
	"kalamlog.dev/kalam/materializer/eventstream"
	"kalamlog.dev/kalam/materializer/extent"
	"kalamlog.dev/kalam/materializer/internal/keyfilter"
	"kalamlog.dev/kalam/materializer/internal/outcome"
	"kalamlog.dev/kalam/materializer/internal/overlay"
	"kalamlog.dev/kalam/materializer/internal/rowop"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/internal/viewcache"
	"kalamlog.dev/kalam/materializer/kafkastate"
	"kalamlog.dev/kalam/materializer/large"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/readable"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/materializer/tablespan"
)

// step implements log.Step. Each groupState has one, which is used again for every Raft update.
type step struct {
	m       *groupState
	batch   storage.Batch
	catalog *catalog.Catalog // with this step's changes
	spans   *tablespan.Set   // likewise
	extents *extent.Set      // likewise, except in a Preview

	// tables that are others in catalog than before the step, sorted, and maybe more
	changed []log.TableID

	parts   map[log.Partition]*part
	recent  recent
	meta    *part
	overlay overlay.Overlay
	store   keyPrefetch // see storeReader
	ordered map[storage.PartitionName]*apply.Ordered
	sorted  map[storage.PartitionName]*sortedPart
	woken   []log.TableID      // derived tables to signal when the step is committed
	samples []readable.Sample  // of their statuses
	stopped bool               // one of them has stopped
	markers []string           // keys of the captures to take when the step is committed
	bounds  []kafkastate.Bound // cached offsets to invalidate when the step is committed

	reads storage.BurstReader // behind store
	views viewcache.Cache

	plugins  []apply.Plugin
	watched  *catalog.Table  // the last table that watchersOf was asked for
	watchers []apply.Feature // of that table

	large       *large.Feature
	constraints *constraint.Enforcer
	preview     *Preview // nil in the step of a group

	// Of the batch at work:
	entry  log.EntryMeta
	reader mutation.BatchReader
	place  int // of the current mutation

	candidate *catalog.Catalog   // catalog with the batch's changes
	replaced  []*catalog.Catalog // the values of catalog before each catalog.UseDefinitions

	// tables that are others in candidate than in catalog, maybe more than once
	touched   []log.TableID
	redefined []apply.Redefinition // of touched, once the batch is accepted

	drafts   []draft
	volume   int // bytes of old and new rows in drafts
	applied  []mutation.Applied
	outcomes []byte // the encoding of applied, once the batch is accepted
	cascaded bool   // a referential action has made one of the drafts
	prefetch prefetch

	statementEnd int                       // see inStatement
	removed      map[mutation.Address]bool // see noteRemoved

	claiming bool // a Preview wants claims
	claims   []lock.Claim
	since    large.Moment // before its first read

	sorter rowSorter

	_    cpu.CacheLinePad             // the tasks of writeDrafts change keys and change for each row
	keys keyfilter.Set[log.Partition] // of the group's own step, which alone sees all writes
	_    cpu.CacheLinePad

	applier *rowop.Applier
	change  []byte
	derived draft // of Derive
}

// part is a partition that the step has touched.
type part struct {
	apply.Partition

	keys *keyfilter.Filter // nil if it has none
	rows int               // while rowSorter sorts: how many it gets, then where the next one goes
}

// recent saves the rows of a large batch two lookups each.
type recent struct {
	parts [16]*part
	table *catalog.Table
	in    *catalog.Catalog
}

// table returns a table of the step's catalog, which may be dropped, or nil.
func (s *step) table(id log.TableID) *catalog.Table {
	if r := &s.recent; r.in != s.catalog || r.table == nil || r.table.ID != id {
		r.table, r.in = s.catalog.StoredTable(id), s.catalog
	}
	return s.recent.table
}

// draft is a change of a batch that may still be refused.
type draft struct {
	part   *part
	change row.Change
	state  []byte // what the state will hold under the key; nil: nothing
	stream bool   // no state at all

	follows int32 // for a cascade, the number of outcomes before it; otherwise 0
}

func newStep(m *groupState) *step {
	s := &step{
		m: m, parts: map[log.Partition]*part{}, meta: &part{Partition: apply.Partition{Name: statekey.Meta}},
		applier: rowop.NewApplier(), sorted: map[storage.PartitionName]*sortedPart{},
	}
	s.constraints = constraint.New(constraintStep{s})
	s.large = large.New(largeStep{s})
	s.plugins = pluginsOf(s)
	return s
}

// begin starts a new step.
func (s *step) begin() {
	s.batch = s.m.backend.NewBatch()
	s.catalog, s.changed, s.markers = s.m.Catalog(), nil, nil
	s.spans = s.m.spans.Load()
	clear(s.parts)
	s.recent = recent{}
	clear(s.ordered)
	s.watched, s.woken, s.stopped = nil, s.woken[:0], false
	s.samples = s.samples[:0]
	clear(s.sorted)
	s.bounds = s.bounds[:0]
	s.overlay.Reset() // a step that failed was not committed
}

// Apply implements log.Step.
func (s *step) Apply(meta log.EntryMeta, payload []byte, out log.Appender) ([]byte, error) {
	if err := s.reader.Reset(payload); err != nil {
		return nil, explainUnknown(err)
	}
	s.entry = meta
	for i := range s.plugins {
		if result, err := s.plugins[i].Begin(); result != nil || err != nil {
			return result, err
		}
	}
	// This follows the replay of idempotency keys, because a stale batch may repeat one that was applied.
	if stale, err := s.isStale(); stale || err != nil {
		return outcome.Stale(), err
	}
	refused, err := s.fold(meta)
	if err != nil {
		return nil, explainUnknown(err)
	}
	s.m.all.pacer.Charge(s.reader.Caller, s.applier.Meter().Worked(), len(s.applied), meta.Timestamp)
	if by := s.large.Blocker(); by != 0 {
		return outcome.FencedBy(by), nil
	}
	if refused != nil {
		s.m.metrics.refused.Inc()
		return refused, nil
	}
	if err := s.accept(out); err != nil {
		return nil, err
	}
	s.overlay.Mark()
	s.m.metrics.applied.Inc()
	s.m.metrics.changes.Add(float64(len(s.drafts)))
	return outcome.Append(nil, outcome.KindApplied, meta.Group, meta.Index, s.outcomes), nil
}

// isStale reports whether the batch was prepared before a change that it must not follow.
func (s *step) isStale() (bool, error) {
	if r := s.reader.Revision; r != 0 && r < s.m.all.revisions.Required(s.m.id) {
		return true, nil
	}
	if s.reader.CatalogChanges == 0 {
		return false, nil
	}
	if s.m.id != 1 {
		return log.Index(s.reader.CatalogChanges) < s.m.all.revisions.Fenced(s.m.id), nil
	}
	changes, err := s.m.catalogChanges(s.end)
	return changes != s.reader.CatalogChanges, err
}

// fold works out the drafts of the batch. If it is refused, what it returns is the result and
// everything is as before.
func (s *step) fold(meta log.EntryMeta) ([]byte, error) {
	s.beginFold(meta)
	defer s.store.reset()
	if err := s.prefetch.load(s, &s.reader, nil); err != nil {
		return nil, err
	}
	for i := 0; ; i++ {
		m, err := s.reader.Next()
		if err != nil {
			return nil, err
		}
		if m == nil {
			return s.finishKeys()
		}
		s.place = i
		refused, err := s.mutate(meta, i, m)
		if err == nil && s == s.m.step { // a Preview has a step of its own, and only refuses
			err = s.checkUnderstood(m, refused)
		}
		if err != nil {
			return nil, err
		}
		if refused != nil {
			return s.refuse(i, m, refused)
		}
		if s.constraints.HasActions() && !s.inStatement() {
			if result, err := s.refuseForKeys(s.constraints.Act()); result != nil || err != nil {
				return result, err
			}
		}
	}
}

func (s *step) beginFold(meta log.EntryMeta) {
	s.entry = meta
	s.candidate, s.touched, s.replaced = s.catalog, s.touched[:0], nil
	clear(s.drafts)
	s.drafts, s.applied, s.volume = s.drafts[:0], s.applied[:0], 0
	s.cascaded, s.statementEnd, s.removed = false, 0, nil
	s.reserve(min(s.reader.Remaining, maxReserved))
	s.beginBudget(meta)
	s.applier.KeepsDigits = s.reader.KeepsDigits
}

// refuse undoes the batch, and returns its result if the mutation at place is refused.
func (s *step) refuse(place int, m *mutation.Raw, refused *problem.Error) ([]byte, error) {
	s.preview.noteMissing(refused)
	s.rollback()
	r, err := s.refusal(place, m)
	if err != nil {
		return nil, err
	}
	return outcome.AppendRefused(nil, rejection.InTable(refused, s.catalog.TableByID(m.Partition.Table)), r), nil
}

// maxReserved bounds the memory that a batch gets in advance, in mutations.
const maxReserved = 1 << 18

// reserve makes room for n changes. Growing with each would copy a large batch five times.
func (s *step) reserve(n int) {
	s.drafts, s.applied = slices.Grow(s.drafts, n), slices.Grow(s.applied, n)
	s.prefetch.values, s.prefetch.known = slices.Grow(s.prefetch.values[:0], n), slices.Grow(s.prefetch.known[:0], n)
	s.overlay.Reserve(n)
}

// refusal describes the row that a refused batch's mutation met, as it is without the batch.
func (s *step) refusal(place int, m *mutation.Raw) (*rejection.Refusal, error) {
	r := &rejection.Refusal{Mutation: place, Version: problem.NoVersion}
	t := s.catalog.TableByID(m.Partition.Table)
	for _, p := range s.plugins {
		if v, ok := p.Feature.(apply.Versioner); ok && p.Op == m.Op {
			r.Version = v.RefusalVersion()
		}
	}
	if m.Op == mutation.Large || m.Op == mutation.Redefine || t == nil || len(m.Key) == 0 {
		return r, nil
	}
	_, cur, err := s.row(t, place, m)
	if err != nil {
		return nil, err
	}
	if cur.Exists {
		r.Version = int64(cur.Version)
	}
	if t.ID >= catalog.FirstUserTable {
		r.Key = outcome.ConflictKey(t.Schema(), m.Key)
	}
	if t.Kind == catalog.Events && m.Op == mutation.Insert {
		r.Version, err = eventstream.Version(s, t, m.Key)
	}
	return r, err
}

func (s *step) rollback() {
	s.overlay.Rollback()
	for i := range s.plugins {
		s.plugins[i].Rollback()
	}
	for _, d := range slices.Backward(s.drafts) {
		d.part.Next = d.change.Offset
	}
}

// mutate drafts the mutation at place, or refuses it.
func (s *step) mutate(meta log.EntryMeta, place int, m *mutation.Raw) (*problem.Error, error) {
	t := s.table(m.Partition.Table)
	if t == nil || t.Dropped != nil {
		return errNoTable(m.Partition.Table), nil
	}
	if !s.Holds(m.Partition) {
		return problem.New(problem.BadRequest, "partition %d of %s does not live in Raft group %d", m.Partition.ID, t.QualifiedName(), s.m.id), nil
	}
	if !eventstream.IsRecall(m) { // it changes no row, and a large transaction needs it behind its own fence
		if refused := s.large.Admit(m.Op, t.ID); refused != nil {
			return refused, nil
		}
	}
	if s.constraints.Wants(m.Op) {
		if refused, err := s.constraints.Plan(t, m); refused != nil || err != nil {
			return refused, err
		}
	}
	for i := range s.plugins {
		if p := &s.plugins[i]; p.Op == m.Op || p.Guards != nil && p.Guards(t) && m.Op != mutation.Redefine {
			if refused, err := p.Plan(t, m); refused != nil || err != nil {
				return refused, err
			}
		}
	}
	if !m.Op.IsRowOp() {
		return nil, nil
	}
	return s.mutateRow(meta, t, place, m)
}

// mutateRow evaluates a row operation and drafts its change, if it has one.
func (s *step) mutateRow(meta log.EntryMeta, t *catalog.Table, place int, m *mutation.Raw) (*problem.Error, error) {
	at, cur, refused, err := s.rowFor(t, place, m)
	if refused != nil || err != nil {
		return refused, err
	}
	e, err := s.applier.Apply(t, cur, m)
	if e.Refused != nil && e.Refused.Code == problem.Internal {
		s.m.all.logger.Error("a write was refused because of a bug", "group", meta.Group, "index", meta.Index, "cause", e.Refused.Unwrap())
	}
	if err == nil && s.preview != nil && s.preview.Meets != nil {
		err = s.meet(t, m, cur.Exists, e)
	}
	if s.claiming {
		s.claimRow(t, m, e)
	}
	if err != nil || e.Refused != nil {
		return e.Refused, err
	}
	if e.Op == 0 {
		s.applied = append(s.applied, mutation.Applied{})
		return nil, nil
	}
	if s.volume += len(cur.Raw) + len(e.Row); s.volume > maxVolume {
		return errVolume(t), nil
	}
	s.applied = append(s.applied, mutation.Applied{Done: true, Partition: at.ID, Offset: at.Next})
	s.drafts = append(s.drafts, s.draft(meta, t, at, cur, m, e))
	s.noteRemoved(t, m)
	if refused := s.large.AdmitChange(t, &s.drafts[len(s.drafts)-1].change); refused != nil {
		return refused, nil
	}
	for _, f := range s.watchersOf(t) {
		if refused, err := f.Check(t, &s.drafts[len(s.drafts)-1].change); refused != nil || err != nil {
			return refused, err
		}
	}
	return nil, nil
}

func errNoTable(id log.TableID) *problem.Error {
	return problem.New(problem.UnknownTable, "the table with id %d does not exist any more", id)
}

// row returns the partition and the current row of the mutation at place; a partition that t does
// not have is nil.
func (s *step) row(t *catalog.Table, place int, m *mutation.Raw) (at *part, cur row.Stored, err error) {
	if int(m.Partition.ID) >= t.Partitions {
		return nil, row.Stored{}, nil
	}
	if at, err = s.partOf(t, m.Partition); err != nil || t.Kind == catalog.Stream {
		return at, row.Stored{}, err
	}
	cur, err = s.current(at, place, m.Key)
	return at, cur, err
}

// maxVolume bounds the old and new rows of one batch, in bytes. A small batch may change large
// rows, and all of them go to memory and disk at once.
const maxVolume = 128 << 20

func errVolume(t *catalog.Table) *problem.Error {
	return problem.New(problem.NotAtomic, "more than %d MiB of rows of %s would change at once", maxVolume>>20, t.QualifiedName()).
		WithReason(problem.Oversized).WithHint("change fewer rows at a time")
}

// draft returns the change that is the effect of m, and overlays the state with it.
func (s *step) draft(meta log.EntryMeta, t *catalog.Table, at *part, cur row.Stored, m *mutation.Raw, e rowop.Effect) draft {
	d := draft{part: at, stream: t.Kind == catalog.Stream, change: row.Change{
		Op: e.Op, Partition: at.ID, Offset: at.Next, Batch: uint32(meta.Batch), Key: m.Key, Old: cur.Raw,
		Previous: cur.Version, HasPrevious: cur.Exists, New: e.Row,
	}}
	at.Next++
	if s.preview != nil {
		s.preview.extents = s.preview.extents.With(t, e.Row)
	}
	if e.Scratch && d.stream {
		d.change.New = s.overlay.Arena.Copy(e.Row)
	}
	if !d.stream {
		if e.Op != row.Deleted {
			d.state = row.AppendStored(s.overlay.Arena.Bytes(row.MaxStoredHeader + len(e.Row))[:0], d.change.Offset, meta.Timestamp, e.Row)
			d.change.New = d.state[len(d.state)-len(e.Row):]
		}
		s.overlay.Set(at.ID, m.Key, d.state)
	}
	return d
}

// accept appends the drafts to the log and writes their state.
func (s *step) accept(out log.Appender) error {
	if len(s.replaced) > 0 {
		s.installDefinitions()
		if err := s.beginLogs(out); err != nil {
			return err
		}
	}
	if err := s.writeDrafts(out); err != nil {
		return err
	}
	s.listRedefinitions()
	if err := s.beginLogs(out); err != nil {
		return err
	}
	s.reads.Begin()
	defer s.reads.End()
	for i := range s.plugins {
		if err := s.plugins[i].Accept(out); err != nil {
			return err
		}
	}
	return nil
}

// partOf returns the step's record of a partition.
func (s *step) partOf(t *catalog.Table, id log.Partition) (*part, error) {
	recent := &s.recent.parts[int(id.ID)%len(s.recent.parts)]
	if *recent == nil || (*recent).ID != id {
		*recent = s.parts[id]
	}
	if *recent != nil {
		return *recent, nil
	}
	holder := s.holder(id)
	next, err := holder.End(id)
	if err != nil {
		return nil, err
	}
	p := &part{Partition: apply.Partition{ID: id, Next: max(next, t.FirstOffset), New: t.IsNew() || holder.Catalog().StoredTable(t.ID) == nil}}
	if id.ID >= log.FirstBatches {
		p.Name = statekey.Producers(t.ID)
	} else {
		p.Name, p.keys = t.StatePartition(id.ID), s.keys.Of(id)
	}
	s.parts[id] = p
	return p, nil
}

// current returns the row under key for the mutation at place, with the step's own writes.
func (s *step) current(at *part, place int, key []byte) (row.Stored, error) {
	raw, ok := s.overlay.Lookup(at.ID, key)
	if !ok {
		raw, ok = s.prefetch.value(place)
	}
	var err error
	if !ok {
		raw, err = s.stored(at, key)
	}
	if err != nil || raw == nil {
		return row.Stored{}, err
	}
	state, _, err := row.DecodeStored(raw)
	return state, err
}

// read returns the value of key with the step's own writes, nil if there is none.
func (s *step) read(at *part, key []byte) ([]byte, error) {
	if v, ok := s.overlay.Lookup(at.ID, key); ok {
		return v, nil
	}
	return s.stored(at, key)
}

// stored returns the committed value of key, nil if there is none. In a Preview, the earlier
// mutations count as committed.
func (s *step) stored(at *part, key []byte) ([]byte, error) {
	if s.preview != nil {
		if r, ok := s.preview.last[mutation.Address{Partition: at.ID, Key: string(key)}]; ok {
			return r.state, nil
		}
	}
	if at.New && !s.isOnDisk() || at.keys.IsNew(key) {
		return nil, nil
	}
	v, err := s.storeReader().Value(at.Name, key)
	if errors.Is(err, storage.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read state: %w", err)
	}
	return v, nil
}

// Commit implements log.Step.
func (s *step) Commit(c log.Checkpoint, ends map[log.Partition]log.Offset) error {
	for id, end := range ends {
		p := s.parts[id]
		if p != nil && p.Next != end {
			s.batch.Discard()
			return fmt.Errorf("commit entry %d: the log ends table %d, partition %d at %d, the state at %d", c.Index, id.Table, id.ID, end, p.Next)
		}
	}
	for name, o := range s.ordered {
		o.Flush(s.views.Writer(name, s.batch))
	}
	defer s.releaseMemory()
	return s.m.commit(s, c, ends)
}

// releaseMemory frees the memory of an unusually large step, so that an idle node does not keep it.
func (s *step) releaseMemory() {
	s.overlay.Reset()
	clear(s.ordered)
	clear(s.sorted)
	s.reader = mutation.BatchReader{} // it points into the entry
	s.outcomes, s.redefined, s.derived = nil, nil, draft{}
	s.applier.Begin(meter.Allowance{}, nil)
	if cap(s.drafts) > overlay.MaxIdleWrites {
		s.drafts, s.sorter.writes, s.applied, s.prefetch = nil, nil, nil, prefetch{}
	}
	if cap(s.change) > overlay.ArenaChunk {
		s.change = nil
	}
	s.applier.Trim(overlay.ArenaChunk)
}
