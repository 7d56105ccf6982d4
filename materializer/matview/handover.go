package matview

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
)

// Role tells whether a generation that does not start from scratch writes its table. The numbers are stored.
type Role byte

// The roles.
const (
	Writing Role = iota // once it is active
	Waiting             // for the handover; until then its results are discarded or held back
	Retired             // it has handed over, and ignores all changes
)

// PreviousStopped is the Message of a generation that has nothing left to continue.
const PreviousStopped = "its previous query has stopped before the new one could take over"

// publishes reports whether a generation of t passes its results to the sink. That of a waiting stream
// or queue discards them, so the handover finds nothing but new rows to append.
func (s *Status) publishes(t *catalog.Table, g *catalog.Generation) bool {
	if s.Role == Waiting {
		return t.AppendsResults() || g.KeepsRows
	}
	return g != t.Derived.Next
}

// Serves reports whether the table has had a result of this generation.
func (s *Status) Serves() bool { return s.Published > 0 && s.Role != Waiting && !s.Adopting() }

// handover makes the active generation of a view its writer. Both it and the previous one must have
// processed exactly the same changes, so that each takes effect once.
type handover struct {
	next, old *update // old is nil if next starts from now
}

// load returns the state of a generation of v, or nil if g is nil.
func (f *feature) load(v *view, g *catalog.Generation) (_ *update, err error) {
	for _, prepared := range v.generations {
		if prepared.Generation == g {
			u := &update{feature: f, view: v, generation: prepared, store: f.step.Ordered(prepared.state)}
			u.status, err = ReadStatus(u.store)
			return u, err
		}
	}
	return nil, nil
}

// handOver attempts the handover after all generations of v have received the changes of the batch.
func (f *feature) handOver(v *view, out log.Appender) (err error) {
	var h handover
	if h.next, err = f.load(v, v.Derived.Active); err != nil {
		return err
	}
	if h.old, err = f.load(v, v.Derived.Previous); err != nil {
		return err
	}
	switch ready, err := h.ready(out); {
	case err != nil:
		return err
	case h.next.generation.Start == catalog.FromPrevious && (h.old == nil || h.old.status.Stopped):
		h.next.stop(PreviousStopped)
	case !ready:
		return nil
	default:
		h.complete()
	}
	h.next.status.write(h.next.store)
	f.wake(v.Table, h.next.generation.Generation, &h.next.status)
	return cmp.Or(h.next.recordSpan(false), f.schedule(f.step.Catalog().Readers(v.ID)...))
}

// CatchUpBudgets is the work, in budgets, with which a task brings a generation closer to a handover.
const CatchUpBudgets = 10

// ready reports whether both generations are idle at the same point and time. Writes can come between
// their own tasks, so a task of either lets both catch up.
func (h handover) ready(out log.Appender) (bool, error) {
	if h.old == nil {
		return h.next.idle(), nil
	}
	f := h.next.feature
	tasked := f.task != nil && f.task.table == h.next.view.ID
	if !h.sameCursors() || !tasked && (!h.next.idle() || !h.old.idle()) {
		return false, nil
	}
	for _, u := range []*update{h.old, h.next} {
		for range 2 { // for the backlog, and then for the time
			if !u.status.Busy() && !u.overdue() {
				break
			}
			if err := u.advance(&Task{Kind: Work, Budget: CatchUpBudgets * u.generation.Budget}, out); err != nil {
				return false, err
			}
		}
	}
	return h.next.idle() && h.old.idle() && !h.next.overdue() && !h.old.overdue(), nil
}

// overdue reports whether the result may differ at the time of the current entry.
func (u *update) overdue() bool {
	now, due := u.feature.step.Entry().Timestamp, u.status.Due()
	return due != 0 && due <= now && u.status.Now < now
}

// idle reports whether the generation has processed all that it has received.
func (u *update) idle() bool {
	s, g := &u.status, u.generation.Generation
	return s.Filled(g) && !s.Feeding && !s.Busy() && !s.Unfinished(u.view.Table, g)
}

func (h handover) sameCursors() bool {
	for i, in := range h.next.generation.inputs {
		table := h.next.generation.Sources[i].Table
		if fed := h.old.status.Fed(h.old.generation.Generation, table); !in.Direct && fed != nil && !slices.Equal(fed, h.next.status.Cursors[i].Next) {
			return false
		}
	}
	return true
}

// Fed returns Cursor.Next for a table, or nil if the leader does not feed it to g.
func (s *Status) Fed(g *catalog.Generation, table log.TableID) []log.Offset {
	for i, c := range s.Cursors {
		if g.Sources[i].Table == table {
			return c.Next
		}
	}
	return nil
}

func (h handover) complete() {
	s := &h.next.status
	s.Role = Writing
	if h.old == nil {
		return
	}
	old := &h.old.status
	h.next.generation.program.Succeed(&s.Progress, &old.Progress)
	s.LastJob, s.WholeAt = old.LastJob, old.WholeAt
	if h.next.view.Kind == catalog.Stream || h.next.generation.KeepsRows {
		s.Rows = old.Rows
	}
	old.Role = Retired
	old.write(h.old.store)
}

// predecessor returns dataflow.Run.Predecessor.
func (u *update) predecessor() (p dataflow.Predecessor) {
	if g := u.view.generations[len(u.view.generations)-1]; g.Generation == u.view.Derived.Previous {
		return dataflow.Predecessor{Program: g.program, Store: u.feature.step.Ordered(g.state)}
	}
	return p
}
