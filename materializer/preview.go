package materializer

import (
	"cmp"
	"errors"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/catalogstore"
	"kalamlog.dev/kalam/materializer/constraint"
	"kalamlog.dev/kalam/materializer/eventstream"
	"kalamlog.dev/kalam/materializer/extent"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/migration"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/row"
)

// Preview is what mutations would do if they were applied to the newest rows. The rows may have
// changed by the time they are applied. More mutations can be added to a Preview, at a cost that
// does not depend on how many it has. It is not safe for concurrent use, and must not be used while
// the Materializer is being closed.
type Preview struct {
	Applied []mutation.Applied // as in Outcome

	// Admit, if set, receives the locks that Add or Try needs, even for mutations that are refused. If
	// it fails, so does that call.
	Admit func([]lock.Claim) error

	// Visible, if set, receives the encoded row before the Where of a mutation is evaluated on it. If
	// it returns false, so does the condition. mutation is an index in the batch of Add or Try.
	Visible func(mutation int, row []byte) (bool, error)

	// Meets, if set, is called after each row operation. If it fails, so does the evaluation.
	Meets func(Contact) error

	// Commits makes Add check the deferred constraints too.
	Commits bool

	// Screening, if set, postpones checks until Commits is set.
	Screening *constraint.Screening

	// Limit, unless it is 0, is the number of rows that all mutations together may cascade to or add to
	// keys. Beyond it, or beyond what one batch may do, Add and Try stop with ErrOutgrown before Admit.
	Limit int

	workspace *Workspace // that has the changes, or nil

	state   *Materializer
	private privateCatalog
	now     int64
	step    *step    // nil until the first mutation
	parent  *Preview // the one that this was tried on, or nil
	changes []*row.Change
	places  []int                          // for each of Applied that is Done, the index of its change
	last    map[mutation.Address]previewed // the changed rows, and the counters of their streams
	volume  int                            // as in step
	history previewHistory
	extents *extent.Set

	// The results of Materializer.Anchor without and with the mutations that are being evaluated.
	anchor, proposed *log.Partition

	keyBytes  int  // of changes
	hasEvents bool // last has counters

	ignoresKeys bool
	cascades    map[int][]row.Change       // by the mutation that they follow
	outcomes    map[int]constraint.Outcome // by mutation
	missing     *rejection.Parent          // of the refusal that is being returned
}

// previewed is a row as a Preview leaves it.
type previewed struct {
	change int    // index of its last change
	state  []byte // as in draft
}

// NewPreview returns a Preview without mutations. now is the time of its changes, in microseconds.
func (m *Materializer) NewPreview(now int64) *Preview {
	return &Preview{state: m, now: now, last: map[mutation.Address]previewed{}}
}

// Inherit gives p the Admit and the Limit of the Preview that it replaces.
func (p *Preview) Inherit(old *Preview) { p.Admit, p.Limit = old.Admit, old.Limit }

// Preview works out b without proposing it. It is NewPreview followed by Add.
func (m *Materializer) Preview(b *mutation.Batch, now int64) (*Preview, error) {
	p := m.NewPreview(now)
	if err := p.Add(b); err != nil {
		return nil, err
	}
	return p, nil
}

// Add works out the mutations of b as if they followed the earlier ones in one batch. If that batch
// would be refused, p stays as it is and the error is the one that Writer.Write gives.
func (p *Preview) Add(b *mutation.Batch) error {
	if len(b.Mutations) == 0 {
		return nil
	}
	defer p.trim()
	err := p.fold(b)
	if refusal, ok := errors.AsType[*rejection.Refusal](err); ok {
		refusal.Mutation += len(p.Applied)
	}
	if err != nil {
		return err
	}
	p.anchor = p.proposed
	p.private.record(p.step)
	p.record(p.step)
	p.step.overlay.Rollback()
	p.history.constraints.Keep(p.step.constraints)
	return nil
}

// Try works out what Add would, but leaves p as it is. The result has the mutations of b alone, and
// a Refusal counts from the first of them. Its Row method also returns the rows of p. In a
// Workspace, Try omits the actions and checks that follow a statement.
func (p *Preview) Try(b *mutation.Batch) (*Preview, error) {
	tried := p.state.NewPreview(p.now)
	tried.parent = p
	if len(b.Mutations) == 0 {
		return tried, nil
	}
	if p.workspace != nil { // its step may be within a statement
		p = new(*p)
		p.step, p.Admit = nil, nil
	}
	defer p.trim()
	if err := p.fold(b); err != nil {
		return nil, err
	}
	tried.record(p.step)
	p.step.rollback()
	return tried, nil
}

// prepare gives b and its catalog to the step.
func (p *Preview) prepare(b *mutation.Batch) error {
	p.state.cacheEvents(b.Mutations)
	if err := b.CheckExpressions(); err != nil {
		return err
	}
	if err := p.begin(b); err != nil {
		return err
	}
	s := p.step
	if s.catalog = p.catalogFor(b); p.private.err != nil {
		return p.private.err
	}
	if p.state.features.Active() < feature.Safeguards {
		dropExactValues(s.catalog, b)
	}
	own := *b
	if own.KeepsDigits = p.state.features.Active() >= feature.Conversions; !own.KeepsDigits {
		if err := dropOwnDigits(s.catalog, b); err != nil {
			return err
		}
	}
	s.watched = nil // the catalog may have changed
	s.constraints.Screening = p.Screening
	return s.reader.Reset(mutation.EncodeBatch(&own))
}

// fold leaves the drafts of b in the step.
func (p *Preview) fold(b *mutation.Batch) error {
	if err := p.prepare(b); err != nil {
		return err
	}
	s := p.step
	s.since = p.state.board.Now()
	if err := p.load(b); err != nil {
		s.overlay.Rollback()
		return err
	}
	if p.Visible != nil {
		s.applier.Visible = func(row []byte) (bool, error) { return p.Visible(s.place, row) }
		defer func() { s.applier.Visible = nil }()
	}
	s.constraints.Limit, s.constraints.Partial = p.Limit, p.workspace != nil
	s.claiming, s.claims = p.Admit != nil, s.claims[:0]
	refused, err := s.fold(log.EntryMeta{Timestamp: p.now})
	if errors.Is(err, constraint.ErrLimit) || p.Limit > 0 && p.volume+s.volume > maxVolume {
		err = ErrOutgrown
	}
	if err == nil && s.claiming {
		err = p.Admit(s.claims)
	}
	if refused != nil {
		return cmp.Or(err, s.errorOf(refused, nil))
	}
	if err == nil && p.volume+s.volume > maxVolume {
		err = errVolume(s.catalog.TableByID(s.drafts[0].part.ID.Table))
	}
	if err != nil {
		s.rollback()
	}
	return err
}

// begin makes the step if there is none, and refuses mutations of another Raft group.
func (p *Preview) begin(b *mutation.Batch) (err error) {
	if p.proposed, err = p.state.Anchor(p.anchor, b.Mutations); err != nil || p.proposed == nil {
		return err
	}
	group := p.state.groupOf(*p.proposed)
	if _, _, err := group.now(); err != nil {
		return err
	}
	if group.id != 1 && migration.IsMixed(p.state.Catalog(), b.Mutations) {
		if _, _, err := p.state.now(); err != nil {
			return err
		}
	}
	if p.step == nil {
		p.step = newStep(group)
		if p.step.preview = p; p.ignoresKeys {
			p.step.plugins = slices.DeleteFunc(p.step.plugins, func(f apply.Plugin) bool { return f.Feature == p.step.constraints })
		}
		p.step.begin()
		p.step.batch.Discard() // fold does not write
	}
	p.step.m = group // the earlier mutations may all have been companions
	return nil
}

// load puts into the step's overlay the rows of b that earlier mutations have changed. It also puts
// those there that b names twice: the state may change between two reads, and both halves of an
// upsert would then be skipped.
func (p *Preview) load(b *mutation.Batch) error {
	s := p.step
	named := make(map[mutation.Address]int, len(b.Mutations))
	for i := range b.Mutations {
		m := &b.Mutations[i]
		at := m.Address()
		named[at]++
		if id, stream, _ := eventstream.Counter(at.Partition.Table, m.Key); p.hasEvents {
			if counter, ok := p.last[mutation.Address{Partition: id, Key: string(stream)}]; ok {
				s.overlay.Set(id, stream, counter.state)
			}
		}
		if row, changed := p.last[at]; changed && named[at] == 1 {
			s.overlay.Set(m.Partition, m.Key, row.state)
		} else if !changed && named[at] == 2 {
			if err := p.loadStored(m); err != nil {
				return err
			}
		}
	}
	return nil
}

func (p *Preview) loadStored(m *mutation.Mutation) error {
	s := p.step
	t := s.catalog.TableByID(m.Partition.Table)
	if t == nil || t.Kind == catalog.Stream || int(m.Partition.ID) >= t.Partitions || len(m.Key) == 0 {
		return nil
	}
	at, err := s.partOf(t, m.Partition)
	if err != nil {
		return err
	}
	state, err := s.stored(at, m.Key)
	s.overlay.Set(m.Partition, m.Key, state)
	return err
}

// record appends what the step has drafted.
func (p *Preview) record(s *step) {
	p.recordKeys(s)
	next := 0
	for _, a := range s.applied {
		for next < len(s.drafts) && s.drafts[next].follows > 0 {
			next++
		}
		p.places = append(p.places, len(p.changes)+next)
		if a.Done {
			next++
		}
	}
	p.Applied = append(p.Applied, s.applied...)
	p.volume += s.volume
	if p.changes = slices.Grow(p.changes, len(s.drafts)); len(p.last) == 0 {
		p.last = make(map[mutation.Address]previewed, len(s.drafts))
	}
	for _, d := range s.drafts {
		if !d.stream {
			p.setLast(mutation.Address{Partition: d.part.ID, Key: string(d.change.Key)}, d.state)
		}
		if t := s.catalog.TableByID(d.part.ID.Table); d.change.Op == row.Inserted && t != nil && t.Kind == catalog.Events {
			id, stream, version := eventstream.Counter(d.part.ID.Table, d.change.Key)
			p.setLast(mutation.Address{Partition: id, Key: string(stream)}, version)
			p.hasEvents = true
		}
		d.change.Timestamp = p.now
		p.changes, p.keyBytes = append(p.changes, new(d.change)), p.keyBytes+len(d.change.Key)
	}
}

// Change returns the change of the mutation with an index, which must be Done. Its Offset is the
// one that it gets if nobody else writes to the partition. Index and Batch are not known yet.
func (p *Preview) Change(mutation int) *row.Change { return p.changes[p.places[mutation]] }

// Changes returns the changes of the mutations that are Done and of their cascades, in order.
func (p *Preview) Changes() []*row.Change { return p.changes }

// Row returns the row that the mutations would leave under a key. changed is false if they would
// not touch the key. A row that they would delete has no Raw.
func (p *Preview) Row(t *catalog.Table, partition log.PartitionID, key []byte) (r KeyedRow, changed bool, err error) {
	if p.workspace != nil {
		return p.workspace.row(t, partition, key)
	}
	last, changed := p.last[mutation.Address{Partition: log.Partition{Table: t.ID, ID: partition}, Key: string(key)}]
	if !changed {
		if p.parent != nil {
			return p.parent.Row(t, partition, key)
		}
		return KeyedRow{}, false, nil
	}
	c := p.changes[last.change]
	r = KeyedRow{Key: c.Key, Raw: c.New, Version: c.Offset, Timestamp: p.now}
	if c.Op != row.Deleted {
		r.Row, err = t.DecodeRow(c.New)
	}
	return r, true, err
}

// VersionAt returns the version of the newest row at an address, or problem.NoVersion if there is
// no such row.
func (m *Materializer) VersionAt(at mutation.Address) (int64, error) {
	t := m.Catalog().TableByID(at.Partition.Table)
	if t == nil {
		return problem.NoVersion, nil
	}
	row, _, err := m.Row(t, at.Partition.ID, []byte(at.Key))
	if problem.Is(err, problem.KeyNotFound) {
		return problem.NoVersion, nil
	}
	return int64(row.Version), err
}

// ErrDefinitionsChanged reports that the definitions of a transaction no longer fit the catalog.
var ErrDefinitionsChanged = problem.New(problem.Serialization, "a definition or privilege that the transaction depends on was changed concurrently; nothing was committed").
	WithHint("run the transaction again")

// privateCatalog holds the definitions that the mutations of a Preview have changed.
type privateCatalog struct {
	catalog *catalog.Catalog // nil if there are no changes
	changes []row.Change
	err     error
}

// Catalog returns the newest catalog with the definitions of p. If they conflict, it returns its
// previous result, and CheckCatalog fails.
func (p *Preview) Catalog() *catalog.Catalog {
	committed, d := p.state.Catalog(), &p.private
	if d.catalog == nil {
		return committed
	}
	if d.err == nil && d.catalog.Committed() != committed {
		d.err = d.rebase(committed)
	}
	return d.catalog
}

// CheckCatalog returns ErrDefinitionsChanged if the definitions of p conflict with committed ones.
func (p *Preview) CheckCatalog() error {
	p.Catalog()
	return p.private.err
}

func (d *privateCatalog) rebase(committed *catalog.Catalog) (err error) {
	c := committed.Private()
	for i := range d.changes {
		if c, _, err = catalogstore.Apply(c, &d.changes[i]); err != nil {
			return ErrDefinitionsChanged
		}
	}
	d.catalog = c
	return nil
}

// catalogFor returns the catalog with which the evaluation of b begins. It is not that of the Raft
// group, which may not have the definition of a new table yet.
func (p *Preview) catalogFor(b *mutation.Batch) *catalog.Catalog {
	c := p.Catalog()
	if !c.IsPrivate() && slices.ContainsFunc(b.Mutations, func(m mutation.Mutation) bool { return m.Op == mutation.Redefine }) {
		return c.Private()
	}
	return c
}

// record keeps the definitions that s has drafted.
func (d *privateCatalog) record(s *step) {
	if len(s.replaced) == 0 {
		return
	}
	d.catalog, s.replaced = s.candidate, nil
	for i := range s.drafts {
		if t := s.catalog.TableByID(s.drafts[i].part.ID.Table); t != nil && changesCatalog(t) {
			d.changes = append(d.changes, s.drafts[i].change)
		}
	}
}

// maxIdlePreviewWrites is the number of mutations for which a Preview keeps its buffers between calls.
const maxIdlePreviewWrites = 64

// trim frees the buffers of a large evaluation. The arena remains, because it has the rows.
func (p *Preview) trim() {
	s := p.step
	if s == nil {
		return
	}
	s.reader = mutation.BatchReader{}
	if cap(s.drafts) > maxIdlePreviewWrites {
		s.drafts, s.applied, s.prefetch = nil, nil, prefetch{}
		s.overlay.Free()
	}
	clear(s.drafts)
	s.claims = nil
}

// Release frees the changes. Only Catalog may be called afterwards.
func (p *Preview) Release() { *p = Preview{state: p.state, private: p.private} }

// Memory estimates the bytes that p occupies.
func (p *Preview) Memory() int {
	const (
		perMutation   = 40
		perChange     = 170
		perRow        = 100
		perOutcome    = 90
		perCheck      = 350
		perDefinition = 4 << 10
		keyCopies     = 4 // including those of the transaction
	)
	s := p.step
	if s == nil {
		return 0
	}
	n := len(p.Applied)*perMutation + len(p.changes)*perChange + len(p.last)*perRow + len(p.outcomes)*perOutcome +
		s.constraints.Deferred()*perCheck + len(p.private.changes)*perDefinition +
		p.volume + p.keyBytes*keyCopies + s.applier.ProgramBytes() + p.history.memory()
	for _, o := range s.ordered {
		n += o.Memory()
	}
	return n
}
