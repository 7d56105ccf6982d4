package pgsource

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/jackc/pglogrepl"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/connectordef"
	"kalamlog.dev/kalam/query/feed"
	"kalamlog.dev/kalam/service/connector"
)

const copyHint = "run ALTER SUBSCRIPTION ... COPY to copy all tables again"

// errCopy ends the application of changes, because the tables have changed or follower.stale has grown.
var errCopy = errors.New("pgsource: a table must be copied")

// follower is one run of a subscription.
type follower struct {
	*connector.Worker
	*settings
	source *source // for queries

	position       atomic.Uint64 // the stored one: Kalam has exactly the commits before it
	last           commit        // before the position that will be stored next
	historyChecked bool          // once is enough for a run
	tables         tables
	left           []*table          // the released ones, which a table of their name can take again
	stale          map[uint32]string // the tables that need a copy, with the reasons
	serial         uint64            // see converter.hiddenKey
}

// Run implements connector.Kind.
func (Kind) Run(ctx context.Context, w *connector.Worker) (err error) {
	f := &follower{Worker: w, stale: map[uint32]string{}, serial: uint64(clock.Micros(w.Clock))}
	if f.settings, err = parseSettings(w.Connector); err != nil {
		return err
	}
	if f.source, err = f.connect(ctx, false); err != nil {
		return err
	}
	defer f.source.close(ctx)
	for copies := false; ; {
		err := f.load()
		if err == nil && (copies || len(f.stale) > 0 || f.position.Load() == 0) {
			err = f.synchronize(ctx)
			copies = err != nil
		} else if err == nil {
			err = f.follow(ctx)
		}
		if growth, ok := errors.AsType[*growthError](err); ok {
			err = f.grow(ctx, growth)
		}
		if errors.Is(err, errCopy) {
			copies = true
		} else if err != nil {
			return err
		}
	}
}

// stored is the stored position.
type stored struct {
	LSN   pglogrepl.LSN `json:"lsn"`
	Epoch uint64        `json:"epoch"` // of the definition that has stored it
	Last  commit        `json:"last"`
}

// load reads the stored state, and finds the tables that a statement has asked to copy.
func (f *follower) load() (err error) {
	var at stored
	if err := f.Read(f.PositionItem(), &at); err != nil {
		return err
	}
	if at.Epoch < f.Restarts[0] {
		at.LSN = 0
	}
	f.position.Store(uint64(at.LSN))
	f.last = at.Last
	f.tables, f.left, err = loadTables(f.Materializer, f.Connector)
	for oid, t := range f.tables {
		differs := func(c column) bool { return c.AsText != f.wantsText(t, c.Name) }
		if at.LSN == 0 || t.Copied < f.Restarts[t.Local] || t.column(differs) != nil {
			f.stale[oid] = "a statement has requested it"
		}
	}
	return err
}

func (f *follower) advance(to pglogrepl.LSN) (mutation.Mutation, error) {
	return f.Advance(stored{to, f.Epoch, f.last})
}

// grow gives a column more decimal places. No transaction may be open, because it would hold the table.
func (f *follower) grow(ctx context.Context, e *growthError) error {
	grown, err := f.Engine.Grow(ctx, e.table, e.cause)
	if connector.IsFinal(err) || err == nil && grown.Schema().Version == e.table.Schema().Version {
		return e.final
	}
	return err
}

// follow applies changes until an error occurs.
func (f *follower) follow(ctx context.Context) error {
	a, err := f.newApplier(ctx, func(ctx context.Context) (tables, error) { return f.source.survey(ctx, f.tables) })
	if err != nil {
		return err
	}
	defer a.close(ctx)
	f.Enter(connectordef.Running)
	m := f.startMonitor(ctx, a)
	defer m.stop()
	for {
		if err := a.step(ctx); err != nil {
			return cmp.Or(m.failure(), a.finish(ctx, err))
		}
		if err := a.reconcile(ctx, &m.survey); err != nil {
			return a.finish(ctx, err)
		}
	}
}

func (f *follower) definer(x *feed.Transaction) *definer {
	return &definer{settings: f.settings, x: x, owner: f.Connector, warnf: func(format string, args ...any) {
		f.Logger.Warn("a table differs from its source", "difference", fmt.Sprintf(format, args...))
	}}
}

// usesOf returns the Uses of a subscription with some tables.
func usesOf(all tables) (uses []catalog.Use) {
	for _, t := range all.sorted() {
		uses = append(uses, catalog.Use{Table: t.Local})
	}
	return uses
}
