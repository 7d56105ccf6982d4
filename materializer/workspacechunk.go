package materializer

import (
	"cmp"
	"maps"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/constraint"
	"kalamlog.dev/kalam/materializer/internal/overlay"
	"kalamlog.dev/kalam/materializer/large"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/workspace"
)

// chunkEvaluator runs the first pass for one statement of a Workspace, and moves the writes of the step
// to disk whenever they fill its buffers. It implements constraint.Workspace.
type chunkEvaluator struct {
	preview *Preview
	store   *workspace.Store
	step    *step         // nil before the first chunk
	next    WorkspaceMark // the state that the statement will leave
	used    map[tableUse]bool
	shared  map[log.TableID]bool // see isShared
	changes int64

	chunk    Chunk
	recorded int         // the number of the step's drafts that store has
	written  log.TableID // of the last of them
	defined  []row.Change
}

type tableUse struct {
	table log.TableID
	use   Use
}

func (e *chunkEvaluator) evaluate(c Chunk) error {
	if e.next.anchor == nil && len(c.Mutations) == 0 {
		return nil
	}
	e.chunk, e.defined = c, nil
	if err := e.begin(); err != nil {
		return err
	}
	s, successors := e.step, constraint.Successors(c.Mutations)
	maps.Copy(successors, c.Successors)
	s.reads.Begin()
	defer s.reads.End()
	for i := range c.Mutations {
		s.constraints.Moving(successors[i])
		if err := e.mutate(i); err != nil {
			return err
		}
	}
	s.constraints.Moving(nil)
	if !c.More {
		if err := s.errorOf(s.finishKeys()); err != nil {
			return err
		}
	}
	s.constraints.Continue(len(c.Mutations))
	e.flush()
	if d := &e.preview.private; len(s.replaced) > 0 {
		d.catalog, d.changes = s.candidate, append(d.changes, e.defined...)
	}
	return nil
}

// begin locks the tables of the chunk, and prepares the step.
func (e *chunkEvaluator) begin() error {
	p, b := e.preview, &mutation.Batch{Mutations: e.chunk.Mutations}
	if err := p.begin(b); err != nil {
		return err
	}
	p.anchor, e.next.anchor = p.proposed, p.proposed
	if e.step == nil {
		e.step = p.step
		e.step.since = p.state.board.Now()
		e.step.constraints.Attach(e, e.store.File, e.next.postponed)
	}
	if err := p.prepare(b); err != nil {
		return err
	}
	s := e.step
	s.beginFold(log.EntryMeta{Timestamp: p.now})
	s.place, s.claiming = 0, e.chunk.Rows != nil
	for i := range b.Mutations {
		if m := &b.Mutations[i]; m.Op.IsRowOp() && m.Op != mutation.Check {
			e.Use(m.Partition.Table, UseWrite)
		}
	}
	return cmp.Or(e.store.File.Err(), s.prefetch.load(s, &s.reader, &e.store.Sweep))
}

// mutate evaluates the mutation at place.
func (e *chunkEvaluator) mutate(place int) error {
	s, drafts := e.step, len(e.step.drafts)
	m, err := s.reader.Next()
	if err != nil {
		return err
	}
	s.place = place
	if len(s.replaced) > 0 && m.Op.IsRowOp() { // the chunk may have created the table
		e.Use(m.Partition.Table, UseWrite)
	}
	refused, err := s.mutate(s.entry, place, m)
	if err = cmp.Or(err, e.store.File.Err()); err != nil {
		return err
	}
	if refused != nil {
		e.store.Restore(e.next.Version) // the error describes the row as it is without the statement
		e.forgetLookups()
		return s.errorOf(s.refuse(place, m, refused))
	}
	switch {
	case m.Op.IsKeyOp():
	case !m.Op.IsRowOp():
		e.next.definitions = append(e.next.definitions, e.chunk.Mutations[place])
	case len(s.drafts) > drafts:
		err = e.report(place, &s.drafts[drafts].change)
	}
	e.Relieve()
	return cmp.Or(err, e.store.File.Err())
}

// report handles the change that the mutation at place has made itself.
func (e *chunkEvaluator) report(place int, c *row.Change) error {
	if c.Partition.Table < catalog.FirstUserTable {
		e.define(e.chunk.Mutations[place], c)
	}
	if e.chunk.Changed == nil {
		return nil
	}
	c.Timestamp = e.preview.now
	return e.chunk.Changed(place, c)
}

// define keeps a mutation of a system table. The first one of a row expects it as it is now.
func (e *chunkEvaluator) define(m mutation.Mutation, c *row.Change) {
	t := e.step.table(m.Partition.Table)
	if changesCatalog(t) {
		e.defined = append(e.defined, *c)
	}
	e.store.Flush()
	switch _, again := e.store.Find(t, m.Partition.ID, m.Key); {
	case again, !IsPinned(&m):
	case c.HasPrevious:
		m.Miss, m.Version = mutation.Refuse, int64(c.Previous)
	default:
		m.Miss, m.Op = mutation.Refuse, mutation.Insert
	}
	e.next.definitions = append(e.next.definitions, m)
}

// Use implements constraint.Workspace.
func (e *chunkEvaluator) Use(id log.TableID, use Use) {
	if e.used[tableUse{id, use}] {
		return
	}
	s, file := e.step, e.store.File
	t := s.candidate.TableByID(id)
	if t == nil || id < catalog.FirstUserTable || file.Err() != nil {
		return
	}
	e.used[tableUse{id, use}] = true
	if e.chunk.Lock != nil && use != constraint.UseBuild {
		e.forgetLookups() // the tables may change during the wait
		file.Fail(e.chunk.Lock(id, use))
	}
	shared := e.isShared(id)
	if _, known := e.next.tables[id]; !known && use != UseParent && use != UseSettled && use != UseReference {
		e.next.tables[id] = large.Table{ID: id, Definition: s.candidate.Committed().TableByID(id), Catalog: s.candidate, KeepsKeys: true}
	}
	if assumed := e.next.tables[id]; use == UseRemoval {
		assumed.KeepsKeys = false
		e.next.tables[id] = assumed
	}
	if use == UseWrite {
		file.Fail(e.beginWrites(t, shared))
	}
}

// HoldParent implements constraint.Workspace.
func (e *chunkEvaluator) HoldParent(at mutation.Address) bool {
	id, file := at.Partition.Table, e.store.File
	if e.chunk.Rows != nil {
		e.lockRows(maxPendingClaims)
		return false
	}
	whole := tableUse{id, UseParent}
	if e.used[whole] || file.Err() != nil {
		return false
	}
	if e.chunk.LockParent == nil {
		e.Use(id, UseParent)
		return e.used[whole]
	}
	locked, err := e.chunk.LockParent(lock.Claim{Address: at, Mode: lock.KeyShare})
	if file.Fail(err); locked {
		e.forgetLookups()
	}
	return locked
}

// beginWrites continues the offsets of t from its end. Unless t is shared, the commit expects that end.
func (e *chunkEvaluator) beginWrites(t *catalog.Table, shared bool) error {
	s, assumed := e.step, e.next.tables[t.ID]
	current := !assumed.Written || assumed.Ends == nil
	if current {
		assumed.Ends = make([]log.Offset, t.Partitions)
	}
	for i := range assumed.Ends {
		id := log.Partition{Table: t.ID, ID: log.PartitionID(i)}
		at, err := s.partOf(t, id)
		if err == nil && current {
			assumed.Ends[i], err = s.holder(id).End(id)
		}
		if err != nil {
			return err
		}
		at.Next = max(assumed.Ends[i], t.FirstOffset) + log.Offset(e.store.CountIn(id))
	}
	if shared {
		assumed.Ends = nil
	}
	e.next.tables[t.ID] = assumed
	return nil
}

// Relieve implements constraint.Workspace.
func (e *chunkEvaluator) Relieve() {
	const perDraft, buffers = 400, 4
	e.record()
	e.lockRows(maxPendingClaims)
	size := e.step.volume + len(e.step.drafts)*perDraft
	for _, o := range e.step.ordered {
		size += o.Memory()
	}
	if size > buffers*e.store.File.BufferBytes() {
		if e.flush(); !e.chunk.More && e.chunk.Progress != nil {
			e.chunk.Progress(e.changes)
		}
	}
}

// record passes the new drafts to the store.
func (e *chunkEvaluator) record() {
	for s := e.step; e.recorded < len(s.drafts); e.recorded++ {
		c := &s.drafts[e.recorded].change
		c.Timestamp = e.preview.now
		id := c.Partition.Table
		if e.isShared(id) {
			e.store.ExpectReplaced(s.table(id), c)
		}
		e.store.Record(s.table(id), c)
		e.changes++
		if id != e.written && id >= catalog.FirstUserTable {
			t := e.next.tables[id]
			t.Written = true
			e.next.tables[id], e.written = t, id
		}
	}
}

// flush moves all writes of the step to disk.
func (e *chunkEvaluator) flush() {
	s := e.step
	for name, o := range s.ordered {
		o.Drain(func(key, value []byte) { e.store.Set(name, key, value) })
	}
	e.store.Flush()
	s.constraints.Stored()
	s.overlay.Rollback()
	s.overlay.Arena = overlay.Arena{} // definitions and results refer to the rows
	clear(s.drafts)
	s.drafts, s.volume, e.recorded = s.drafts[:0], 0, 0
	s.beginBudget(s.entry)
	e.forgetLookups()
}

func (e *chunkEvaluator) forgetLookups() {
	clear(e.step.prefetch.known)
	clear(e.step.prefetch.values)
	e.step.store.reset()
	e.step.reads.Refresh()
}

// end returns the state after the last chunk.
func (e *chunkEvaluator) end() *WorkspaceMark {
	m := e.next
	if s := e.step; s != nil {
		s.constraints.Keep()
		m.postponed = s.constraints.Postponed()
		clear(s.ordered)
		e.preview.trim()
	}
	m.Version, m.private = e.store.Snapshot(), e.preview.private
	*e = chunkEvaluator{} // the Enforcer still refers to it
	return &m
}
