package trigger

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/constraint"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/triggerdef"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/read/access"
	"kalamlog.dev/kalam/query/write/scratch"
)

// Transaction is the interactive transaction in which a Statement writes.
type Transaction interface {
	Changes() *access.Pending
	// Lock locks t for writing, and the rows of some mutations.
	Lock(ctx context.Context, t *catalog.Table, rows ...mutation.Mutation) error
	// Evaluate adds a chunk without firing triggers. A rejection.Refusal counts from its first mutation.
	Evaluate(ctx context.Context, c Chunk) error
}

// Chunk is a part of the mutations of a Statement.
type Chunk struct {
	Table     *catalog.Table
	Mutations []mutation.Mutation
	End       *constraint.End // follows them unless it is nil
	Cascade   bool            // row policies do not apply

	// Changed receives each change. place is that of its mutation in a transaction in memory.
	Changed func(mutation, place int, c *row.Change)
}

// Row is a requested change of a row.
type Row struct {
	mutation.Mutation
	Tag    int           // identifies it in errors, unless it is 0
	Others []datum.Value // for Write.Changed
}

// Write describes a statement.
type Write struct {
	Call         *call.Call
	Transaction  Transaction
	Materializer *materializer.Materializer
	Policies     *policy.Engine

	Table    *catalog.Table
	Events   triggerdef.Events
	Assigned []int     // the columns of SET
	Conflict *Conflict // nil without ON CONFLICT

	// Sequential says that each row has its own assignments, and applies to the result of the earlier ones.
	Sequential bool

	// Changed receives the changes of the requested rows, as in Chunk.
	Changed func(r *Row, place int, c *row.Change) error
}

// Statement runs a Write. Call Begin, Add for each row, End and Finish. After an error, the transaction
// must return to an earlier savepoint.
type Statement struct {
	Write
	*agenda

	// Failed is the Tag of the row that has caused an error, or 0.
	Failed int

	state *State
	main  *pass
}

// agenda is what follows the rows. The writes in the WITH clause of a statement share one.
type agenda struct {
	hold    int // see constraint.End
	targets []*target
	changes []*changes

	queue    *scratch.Spool // of events; nil if there are none
	record   []byte
	cascades int  // in queue
	held     bool // checks are waiting for their release
}

// rowOps has the operations in the order of their BEFORE STATEMENT triggers.
var rowOps = []triggerdef.Events{triggerdef.Insert, triggerdef.Update, triggerdef.Delete, triggerdef.Truncate}

// Start returns a Statement, which must be closed.
func (s *State) Start(w Write) *Statement {
	a := s.agendas[w.Call.Whole]
	if a == nil {
		s.holds++
		a = &agenda{hold: 2 * s.holds} // call.Whole.Hold has the odd numbers
	}
	if w.Call.Whole.Waits() {
		if s.agendas == nil {
			s.agendas = map[*call.Whole]*agenda{}
		}
		s.agendas[w.Call.Whole] = a
	}
	return &Statement{Write: w, agenda: a, state: s}
}

// HasBegun reports whether the statement may have had effects.
func (s *Statement) HasBegun() bool { return s.main != nil }

// Begin fires the BEFORE STATEMENT triggers. Further calls do nothing.
func (s *Statement) Begin(ctx context.Context) (err error) {
	if s.HasBegun() {
		return nil
	}
	if s.main, err = s.newPass(s.Call, s.Table, s.Events, s.Assigned); err != nil {
		return err
	}
	return s.main.begin(ctx)
}

// Add writes a row, unless a condition or a trigger prevents that. An Insert with the option Skip is
// subject to Conflict.
func (s *Statement) Add(ctx context.Context, r *Row) error {
	p := s.main
	err := p.add(ctx, r)
	if err != nil && p.chunk.overtaken { // the error of an earlier row comes first
		err = cmp.Or(p.flush(ctx), err)
	}
	return s.blame(r.Tag, err)
}

func (s *Statement) blame(tag int, err error) error {
	if err != nil {
		s.Failed = cmp.Or(s.Failed, tag)
	}
	return err
}

// End follows the last row.
func (s *Statement) End(ctx context.Context) error {
	if err := s.main.end(ctx); err != nil {
		return err
	}
	return s.Conflict.checkOnce()
}

// Finish runs the referential actions, the checks of keys, and the AFTER triggers.
func (s *Statement) Finish(ctx context.Context) error {
	err := s.release(ctx)
	for err == nil && s.queue != nil {
		due := s.queue
		s.queue = nil
		err = due.Each(func(_, record []byte) error {
			var e event
			e.decode(bytes.Clone(record))
			return s.run(ctx, &e)
		})
		due.Close()
	}
	return err
}

// release runs the held checks, unless a referential action is still due.
func (s *Statement) release(ctx context.Context) error {
	if !s.held || s.cascades > 0 {
		return nil
	}
	s.held = false
	return s.Transaction.Evaluate(ctx, Chunk{Table: s.Table, End: &constraint.End{Release: s.hold, NoActions: true}, Cascade: true})
}

func (s *Statement) run(ctx context.Context, e *event) error {
	of := s.changes[e.changes]
	switch a := of.actions[e.action]; {
	case a.Trigger == referential:
		s.cascades--
		if err := s.cascade(ctx, a, e); err != nil {
			return s.blame(e.tag, err)
		}
		return s.release(ctx)
	case s.state.defers(a):
		e.origin = s.state.originOf(s.Call)
		return s.state.postpone(a, *e)
	case a.EachRow:
		return s.blame(e.tag, of.fire(ctx, s.Call, a, e))
	case e.tag == of.ends: // otherwise a cascade has queued it again
		return of.fire(ctx, s.Call, a, e)
	}
	return nil
}

func (s *Statement) enqueue(e event) error {
	if s.queue == nil {
		s.queue = s.state.Disk.New()
	}
	s.record = e.encode(s.record[:0])
	return s.queue.Add(nil, s.record)
}

func (s *Statement) catalog() *catalog.Catalog { return s.Transaction.Changes().Catalog() }

func (s *Statement) targetOf(table *catalog.Table) (*target, error) {
	if i := slices.IndexFunc(s.targets, func(t *target) bool { return t.table == table }); i >= 0 {
		return s.targets[i], nil
	}
	t, err := newTarget(s.catalog(), table, s.Call.Local.Settings.IsReplica())
	s.targets = append(s.targets, t)
	return t, err
}

// Close frees the temporary files. It is idempotent.
func (s *Statement) Close() {
	s.state.passes = slices.DeleteFunc(s.state.passes, func(p *pass) bool { return p.statement == s })
	if c := s.Conflict; c != nil && c.written != nil {
		c.written.Close()
	}
	delete(s.state.agendas, s.Call.Whole)
	s.close()
}

func (a *agenda) close() {
	if a.queue != nil {
		a.queue.Close()
	}
	for _, c := range a.changes {
		c.close()
	}
}
