package subscribe

import (
	"context"
	"fmt"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/archive"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/subscribe/changelog"
	"kalamlog.dev/kalam/subscribe/changeover"
	"kalamlog.dev/kalam/subscribe/compiled"
	"kalamlog.dev/kalam/subscribe/event"
	"kalamlog.dev/kalam/subscribe/feed"
	"kalamlog.dev/kalam/subscribe/scan"
	"kalamlog.dev/kalam/subscribe/stored"
	"kalamlog.dev/kalam/subscribe/visibility"
	"kalamlog.dev/kalam/subscribe/watch"
)

// rowSource is the source of a query whose rows are those of its table. It reads a view, the data files
// and the log until it has caught up with the feed, and again whenever the feed detaches it.
type rowSource struct {
	options  *Options
	log      *changelog.Log
	scanner  *scan.Scanner
	feeds    *feed.Hub
	watches  *watch.Hub
	behind   prometheus.Gauge
	request  *Request
	entry    *stored.Entry
	guard    *visibility.Guard
	out      *event.Buffer
	listener *listener

	query        *compiled.Query
	resetReason  string                 // reason to start over; empty: none
	view         *materializer.View     // source of initial
	initial      scan.Initial           // still to be sent; nil: none
	turns        scan.Turns             // of initial
	backlog      scan.Backlog           // of changes
	readyDue     bool                   // Ready is still to be sent, after initial
	from         log.Position           // the changes after it are to be sent
	receivesFrom log.Position           // listener gets the events after it
	changes      *changelog.Reader      // reads the log up to receivesFrom; nil: caught up
	skim         *watch.Skim            // has the next changes instead of changes; nil: none
	skims        bool                   // changes may have a backlog that is worth one
	changeover   *changeover.Changeover // to the caller's current visibility; nil: none
	readsHistory bool                   // it started in the past with the privilege to do so

	replay         *archive.Replay // from the earliest change until the feed is reached; nil: none
	inFiles        bool            // the next changes come from replay
	bookmarksInLog bool            // positions from the log also carry the bookmark of replay
	unknown        unknownRows
}

// start compiles the query, and opens the initial rows or the changes.
func (s *rowSource) start(ctx context.Context, compile func(*catalog.Catalog) (*compiled.Query, error)) (err error) {
	s.readyDue = true
	switch q := s.request; {
	case q.From != nil:
		s.from = *q.From
	case q.Snapshot:
		return s.openInitialRows(ctx, compile)
	default:
		if s.from, err = s.options.Materializer.Readiness().LastWhole(s.guard.Table(), s.log.Position()); err != nil {
			return err
		}
		s.guard.Check()
	}
	if s.query, err = compile(s.options.Materializer.Catalog()); err != nil {
		return err
	}
	if err := s.openReplay(ctx); err != nil || s.inFiles || s.resetReason != "" {
		return err
	}
	return s.openChanges()
}

func (s *rowSource) Query() *compiled.Query { return s.query }

// Pin does nothing, because every change has a cursor.
func (s *rowSource) Pin(log.Position) {}

func (s *rowSource) IsAt(p log.Position) bool {
	return s.changeover == nil && s.resetReason == "" && !s.readyDue && s.entry.Sent().Max(s.Position()).Covers(s.log.TablePart(s.query.Table.ID, p))
}

func (s *rowSource) Position() (read log.Position) {
	switch {
	case s.readyDue || s.listener.receiver == nil:
	case s.changes == nil:
		read = s.listener.receiver.Position()
	case len(s.changes.Pending) == 0:
		read = s.changes.Position()
	}
	return s.log.SkipOtherTables(s.query.Table, read)
}

func (s *rowSource) Restart(q *compiled.Query, reason string) {
	s.Close()
	s.query, s.resetReason = q, reason
}

// Advance runs the steps in order: reset, initial rows, attaching to the feed, and catching up.
func (s *rowSource) Advance(ctx context.Context) error {
	for {
		var err error
		switch {
		case s.guard.IsStale():
			return nil
		case s.lostHistory():
			s.readsHistory = false
			s.Restart(s.newestQuery(), historyWithheld)
		case s.changeover != nil:
			if err = s.changeOver(ctx); err == nil && s.out.HasEvents() {
				return nil
			}
		case s.resetReason != "":
			err = s.startOver(ctx)
		case s.initial != nil:
			done, failed := s.readInitial(ctx)
			if !done || failed != nil {
				return failed
			}
			s.closeView()
		case s.inFiles:
			if s.out.HasEvents() && !s.readyDue {
				return nil
			}
			err = s.replayFiles(ctx)
		case s.listener.receiver == nil:
			err = s.openChanges()
		case s.readyDue && s.isWhole(s.from):
			s.out.Batch().AddPosition(event.Ready, s.Tagged(s.from))
			s.readyDue = false
		case s.out.HasEvents():
			return nil
		case s.readyDue:
			err = s.finishSpan(ctx)
		case s.skim != nil:
			err = s.emitSkimmed(ctx)
		case s.changes != nil:
			err = s.catchUp(ctx)
		default:
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// readInitial adds initial rows, and reports whether they are complete.
func (s *rowSource) readInitial(ctx context.Context) (done bool, err error) {
	for paused := true; paused; paused = paused && !s.out.HasEvents() {
		if !s.out.HasEvents() {
			s.out.Release() // the wait for a slot may be long
		}
		paused, err = s.scanner.Step(ctx, &s.turns, func(ctx context.Context) (err error) {
			done, err = s.initial.Read(ctx, s.out.Batch(), s.out.Budget())
			return err
		})
	}
	return done, err
}

// receive waits for events from the feed. If it returns none, Advance must continue.
func (s *rowSource) receive(ctx context.Context) (*event.Delivery, error) {
	if d, err := s.listener.receive(ctx, s.from); d != nil || err != nil {
		return d, err
	}
	if _, attached := s.listener.receiver.More(); !attached {
		if at := s.listener.receiver.Position(); !s.from.Covers(at) {
			s.from = at
		}
		s.closeChanges()
	}
	return nil, nil
}

// lostHistory reports whether s is still reading earlier changes that its caller may no longer read.
func (s *rowSource) lostHistory() bool {
	if !s.readsHistory || !s.inFiles && s.changes == nil && s.changeover == nil {
		return false
	}
	return authorize.For(s.options.Materializer.Catalog(), s.guard.Caller().Caller()).RequireHistory(s.query.Table) != nil
}

// startOver adds the Reset event and opens a reader of the current rows.
func (s *rowSource) startOver(ctx context.Context) error {
	s.closeView() // if an earlier attempt was interrupted
	if err := s.openInitialRows(ctx, s.recompile); err != nil {
		return err
	}
	s.out.Batch().AddReset(s.resetReason, s.query.Tagged(s.from))
	s.resetReason, s.readyDue = "", true
	return nil
}

// recompile returns the query for the table's definition in c.
func (s *rowSource) recompile(c *catalog.Catalog) (*compiled.Query, error) {
	t := c.TableByID(s.query.Table.ID)
	if t == nil {
		return nil, event.TableDropped(s.guard.TableName())
	}
	return s.query.Recompile(t)
}

// openInitialRows opens a view, and the rows of the query that compile returns for it. It waits for the
// log, because a new view may be slightly ahead of the part of the log that readers can see.
func (s *rowSource) openInitialRows(ctx context.Context, compile func(*catalog.Catalog) (*compiled.Query, error)) (err error) {
	if s.view, err = s.options.Materializer.WholeView(ctx, s.guard.Table()); err != nil {
		return fmt.Errorf("open view: %w", err)
	}
	query, err := compile(s.view.Catalog())
	if err != nil {
		return err
	}
	s.query, s.from = query, s.view.Position()
	if err := s.log.Wait(ctx, s.from); err != nil {
		return fmt.Errorf("wait for the view's position: %w", err)
	}
	s.guard.Check()
	s.initial, err = s.scanner.Initial(s.view, s.query, s.request.LastRows)
	return err
}

// openChanges attaches to the table's feed, and opens the log if the feed is ahead of s.from. If
// changes in between have been removed, it calls followTrim.
func (s *rowSource) openChanges() error {
	err := s.log.Lost(s.from)
	if err == nil {
		s.receivesFrom, err = s.listener.attach(s.feeds, s.query, s.log.TableGroup(s.query.Table.ID))
	}
	if err == nil && !s.from.Covers(s.receivesFrom) {
		err = s.openLog()
	} else if err == nil {
		s.closeReplay()
	}
	if problem.Is(err, problem.Trimmed) {
		s.followTrim()
		return nil
	}
	return err
}

// openLog starts reading the log after s.from.
func (s *rowSource) openLog() error {
	changes, err := s.log.Changes(s.query.Table, s.from)
	if err != nil {
		return fmt.Errorf("tail %s after %s: %w", s.guard.TableName(), s.from, err)
	}
	changes.ReadWhole(s.options.Materializer)
	s.changes, s.skims = changes, true
	s.backlog.Expect(s.log.Backlog(s.query.Table, s.from))
	s.behind.Inc()
	return nil
}

// catchUp reads the log until there are events or the subscription has caught up with the feed. If
// the progress interval passes without events, it reports progress.
func (s *rowSource) catchUp(ctx context.Context) error {
	quiet, cancel := context.WithTimeout(ctx, s.options.Progress)
	defer cancel()
	defer s.backlog.End()
	for {
		if len(s.changes.Pending) > 0 && s.guard.IsOutdated() {
			return nil
		}
		err := s.emitPending()
		if s.request.Coalesce {
			s.out.Coalesce()
		}
		if err != nil || s.out.HasEvents() && !s.canCoalesceMore(ctx) {
			return err
		}
		if len(s.changes.Pending) > 0 {
			continue
		}
		if at := s.changes.Position(); at.Covers(s.receivesFrom) {
			s.from = at
			s.closeLog()
			s.closeReplay()
			return nil
		}
		s.backlog.End()
		if s.startSkim() {
			return nil
		}
		if admission.Yield(ctx) != nil {
			return context.Cause(ctx)
		}
		if quiet.Err() != nil {
			if at := s.changes.Position(); !s.out.HasEvents() && !s.entry.Sent().Covers(at) && s.isWhole(at) {
				s.out.Batch().AddPosition(event.Progress, s.Tagged(at))
			}
			return nil
		}
		if err := s.poll(ctx); problem.Is(err, problem.Trimmed) {
			s.from = s.changes.Position()
			s.followTrim()
			return nil
		} else if err != nil {
			return err
		}
	}
}

// poll reads the next changes. Data files need no turn, because they may wait for a storage.
func (s *rowSource) poll(ctx context.Context) (err error) {
	bytes := s.out.Budget()
	if !s.changes.IsInFiles() {
		if bytes, err = s.backlog.Begin(ctx, s.scanner, bytes); err != nil {
			return err
		}
	}
	err = s.changes.Poll(ctx, bytes)
	s.backlog.Record(s.changes.Pending)
	return err
}

// canCoalesceMore reports whether collected events may still be merged with later changes.
func (s *rowSource) canCoalesceMore(ctx context.Context) bool {
	return s.request.Coalesce && ctx.Err() == nil && s.out.Batch().Size() < s.out.Budget()/2
}

// emitPending converts pending changes to events, up to the budget.
func (s *rowSource) emitPending() error {
	defer func() {
		if !s.out.HasEvents() {
			s.out.Release()
		}
	}()
	for len(s.changes.Pending) > 0 && s.out.Batch().Size() < s.out.Budget() {
		if err := s.emitChange(s.changes.Take()); err != nil {
			return err
		}
	}
	return nil
}

// emitChange appends the event of a change.
func (s *rowSource) emitChange(r log.Record) error {
	if s.replay != nil {
		s.replay.SkipTo(r.Partition.ID, r.Offset+1)
	}
	if r.Data == nil { // purged
		return nil
	}
	c, err := row.DecodeChange(r)
	if err != nil {
		return fmt.Errorf("decode change %d of partition %d of %s: %w", r.Offset, r.Partition.ID, s.guard.TableName(), err)
	}
	return s.emitDecoded(&c, func() log.Position { return s.Tagged(s.changes.Cursor()) })
}

// followSchemaOf recompiles the query if c has a later schema version.
func (s *rowSource) followSchemaOf(c *row.Change) error {
	if newest := s.query.Table.Schema().Version; c.Schema > newest || c.OldSchema > newest {
		query, err := s.recompile(s.options.Materializer.Catalog())
		if err != nil {
			return err
		}
		s.query = query
	}
	return nil
}

func (s *rowSource) emitDecoded(c *row.Change, cursor func() log.Position) error {
	if err := s.followSchemaOf(c); err != nil {
		return err
	}
	rows, err := compiled.Decode(s.query.Table, *c)
	if err != nil {
		return err
	}
	return s.query.Emit(s.out.Batch(), rows, cursor)
}

func (s *rowSource) Close() {
	s.closeView()
	s.closeChanges()
	s.closeChangeover()
	s.closeReplay()
	s.listener.releaseHeld()
}

// closeChanges is the inverse of openChanges.
func (s *rowSource) closeChanges() {
	s.closeLog()
	s.listener.detach()
}

// closeLog stops reading the log.
func (s *rowSource) closeLog() {
	if s.changes != nil {
		s.changes.Close()
		s.changes, s.skim = nil, nil
		s.behind.Dec()
	}
}

func (s *rowSource) closeView() {
	if s.view == nil {
		return
	}
	if err := s.view.Close(); err != nil {
		s.options.Logger.Error("close view of live query", "id", s.entry.Key, "err", err)
	}
	s.view, s.initial, s.turns = nil, nil, scan.Turns{}
}
