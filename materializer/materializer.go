package materializer

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/extent"
	"kalamlog.dev/kalam/materializer/idempotency"
	"kalamlog.dev/kalam/materializer/internal/backpressure"
	"kalamlog.dev/kalam/materializer/internal/eventcache"
	"kalamlog.dev/kalam/materializer/kafkastate"
	"kalamlog.dev/kalam/materializer/large"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/migration"
	"kalamlog.dev/kalam/materializer/readable"
	"kalamlog.dev/kalam/materializer/revision"
	"kalamlog.dev/kalam/materializer/storage"
)

// Opener opens a backend, which calls beforeDurable as storage.Backend says.
type Opener = func(beforeDurable func() error) (storage.Backend, error)

// Options of New. Zero means default.
type Options struct {
	Backend Opener   // required: that of the first Raft group
	Others  []Opener // those of groups 2, 3 and so on, each with a store of its own
	// Initial is the number of groups with which the cluster was created, by default all of the above.
	Initial int
	// Added returns the backend of a group that is added, of so many. It is required if that can happen.
	Added func(group log.GroupID, groups int) Opener

	Clock      clock.Clock           // default the machine's
	Logger     *slog.Logger          // default discards
	Registerer prometheus.Registerer // metrics kalam_materializer_*; nil: none
	Features   *feature.State        // told the cluster's feature version; default one that stores nothing

	// ExpressionSteps is the shared steps in the budget of new batches, default expr.DefaultSteps.
	ExpressionSteps int64
	// BudgetFrom has, for some groups, the first entry from which on batches without a budget get
	// the default one. Earlier releases wrote such batches, and they have no limit otherwise.
	BudgetFrom map[log.GroupID]log.Index

	// BeforeLargeStep is large.Committer.BeforeStep, with which tests hold a commit.
	BeforeLargeStep func(ctx context.Context, done, total int)
	// BeforeCommit is called within the commit of each step, so that tests can block a group. It may be nil.
	BeforeCommit func(log.GroupID)
}

func (o *Options) setDefaults() error {
	if o.Backend == nil {
		return errors.New("materializer: Options.Backend is nil")
	}
	if o.ExpressionSteps == 0 {
		o.ExpressionSteps = meter.DefaultSteps
	}
	if o.Features == nil {
		o.Features = feature.NewState(feature.Options{})
	}
	if o.Clock == nil {
		o.Clock = clock.System{}
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	return nil
}

// Materializer has the state of all Raft groups. It implements log.Fold for the first of them,
// which has the catalog; Others are the Folds of the rest. The methods of log.Fold are for the log;
// all others are safe for concurrent use once the log is open.
type Materializer struct {
	*groupState
	growth growth

	clock      clock.Clock
	logger     *slog.Logger
	features   *feature.State
	steps      int64 // Options.ExpressionSteps
	budgetFrom map[log.GroupID]log.Index
	leases     leases

	joined   atomic.Pointer[catalog.Catalog]
	joining  sync.Mutex // guards what joined is made of, and outdated
	versions uint64     // catalog.Others.Versions

	allExtents atomic.Pointer[extent.Set] // of all groups

	accessFence atomic.Pointer[log.Position] // see AccessFence; written with joining held
	revisions   *revision.Gate

	// tables whose group lacks the newest definition
	outdated map[log.TableID]bool

	locks lock.Manager // shared by its Writers
	pacer backpressure.Pacer
	kafka kafkastate.Reader

	readiness *readable.Tracker

	files  atomic.Pointer[EventFiles]
	events eventcache.Cache

	board           *large.Board
	migrations      *migration.Board
	beforeLargeStep func(ctx context.Context, done, total int)
	beforeCommit    func(log.GroupID)

	notifying sync.Mutex // held while listeners are called
	notified  *catalog.Catalog
	listeners []func(*catalog.Catalog)
	droppers  []func(log.TableID)

	generalListeners []func(*catalog.Catalog)
}

var (
	_ log.Fold        = (*Materializer)(nil)
	_ log.GrowingFold = (*Materializer)(nil)
	_ log.Fold        = (*groupState)(nil)
	_ log.Step        = (*step)(nil)
	_ apply.Step      = (*step)(nil)
)

// New returns a Materializer whose Open has yet to be called; until then its catalog holds the
// system tables alone.
func New(o Options) (*Materializer, error) {
	if err := o.setDefaults(); err != nil {
		return nil, err
	}
	m := &Materializer{
		outdated: map[log.TableID]bool{}, clock: o.Clock, logger: o.Logger,
		features: o.Features, steps: o.ExpressionSteps, budgetFrom: o.BudgetFrom,
		board: large.NewBoard(o.Registerer), beforeLargeStep: o.BeforeLargeStep, beforeCommit: o.BeforeCommit,
	}
	m.migrations = migration.NewBoard()
	m.revisions = revision.NewGate(log.MaxGroups)
	m.readiness = readable.New(trackedState{m}, o.Clock)
	m.kafka = kafkastate.Reader{Backend: m.backendOf, Start: m.RowsStart}
	m.growth.initial, m.growth.backend = cmp.Or(o.Initial, len(o.Others)+1), o.Added
	metrics := newMetrics(o.Registerer, m, o.Clock)
	var all []*groupState
	for i, open := range append([]Opener{o.Backend}, o.Others...) {
		all = append(all, newGroupState(m, log.GroupID(i+1), open, metrics))
	}
	m.growth.states.Store(&all)
	m.groupState = all[0]
	m.publish(m.groupState, m.groupState.Catalog(), nil)
	return m, nil
}

// Others returns the Folds of the groups behind the first: log.Options.Others.
func (m *Materializer) Others() []log.Fold {
	var folds []log.Fold
	for _, g := range m.states()[1:] {
		folds = append(folds, g)
	}
	return folds
}

// Catalog returns the newest catalog that is applied here.
func (m *Materializer) Catalog() *catalog.Catalog { return m.joined.Load() }

// Position returns the position of the newest state, in the groups that this node serves.
func (m *Materializer) Position() log.Position {
	states := m.states()
	parts := make([]log.Part, len(states))
	for i, g := range states {
		if !g.unserved.Load() {
			at, _ := g.visible()
			parts[i] = at.part()
		}
	}
	return log.PositionOf(parts...)
}

// End returns the end offset of p in the stored state. See also VisibleEnd.
func (m *Materializer) End(p log.Partition) (log.Offset, error) { return m.groupOf(p).servedEnd(p) }

// Exists reports whether the table's Raft group knows it. A group learns of a new or a dropped
// table a little after the catalog.
func (m *Materializer) Exists(t log.TableID) bool {
	return m.groupOf(log.Partition{Table: t}).Catalog().StoredTable(t) != nil
}

// IdempotencyStats returns what is known of idempotency keys as of the last commit, over all
// groups.
func (m *Materializer) IdempotencyStats() idempotency.Stats {
	var all idempotency.Stats
	for _, g := range m.groups() {
		_, stats := g.visible()
		all = all.With(stats)
	}
	return all
}

// OnCatalogChange registers f, which is called with each new catalog: by the apply goroutine after
// a commit, and once when the state is open. It is called for the present catalog only if a
// materialized view stops. f must be quick and must not write.
func (m *Materializer) OnCatalogChange(f func(*catalog.Catalog)) {
	m.notifying.Lock()
	defer m.notifying.Unlock()
	m.listeners = append(m.listeners, f)
}

// OnGeneralChange is like OnCatalogChange, but omits the changes that concern only one user.
func (m *Materializer) OnGeneralChange(f func(*catalog.Catalog)) {
	m.notifying.Lock()
	defer m.notifying.Unlock()
	m.generalListeners = append(m.generalListeners, f)
}

// OnDrop registers f, which is called with each table that is dropped: by the apply goroutine of
// the table's group, after the commit. Nothing writes to the table any more then. f must be quick.
func (m *Materializer) OnDrop(f func(log.TableID)) {
	m.notifying.Lock()
	defer m.notifying.Unlock()
	m.droppers = append(m.droppers, f)
}

// notifyCatalog calls the listeners with the newest catalog, unless they have been called with it.
func (m *Materializer) notifyCatalog() {
	m.notifying.Lock()
	defer m.notifying.Unlock()
	c := m.Catalog()
	if c == m.notified {
		return
	}
	before := m.notified
	m.notified = c
	for _, f := range m.listeners {
		f(c)
	}
	// A table that stops lagging changes no version.
	if before != nil && c.Version() != before.Version() && c.GeneralVersion() == before.GeneralVersion() && slices.Equal(c.Unfinished(), before.Unfinished()) {
		return
	}
	for _, f := range m.generalListeners {
		f(c)
	}
}

// notifyAgain calls the listeners even if the catalog is unchanged, because a view may have stopped.
func (m *Materializer) notifyAgain() {
	m.notifying.Lock()
	m.notified = nil
	m.notifying.Unlock()
	m.notifyCatalog()
}

// notifyDropped calls the listeners for each table of g that was in before and is not in its
// catalog any more. changed are the tables that may have been dropped.
func (m *Materializer) notifyDropped(g *groupState, before *catalog.Catalog, changed []log.TableID) {
	m.notifying.Lock()
	defer m.notifying.Unlock()
	after := g.Catalog()
	for _, id := range changed {
		if before.StoredTable(id) == nil || after.StoredTable(id) != nil || !g.holds(log.Partition{Table: id}) {
			continue
		}
		for _, f := range m.droppers {
			f(id)
		}
	}
}
