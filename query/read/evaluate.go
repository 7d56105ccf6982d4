package read

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/format/size"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/cputime"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/exec"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/predicate"
	"kalamlog.dev/kalam/query/readset"
	"kalamlog.dev/kalam/query/result"
)

// LiveQuery is a query that is executed repeatedly.
type LiveQuery struct {
	Piece      parse.Piece
	Params     []datum.Value
	Namespace  string
	Translated bool          // see call.Call
	Timeout    time.Duration // of each execution; 0: the engine's
	Memory     size.Bytes    // of each execution; 0: the engine's
	Sharing    Sharing
}

// Evaluation describes one execution of a live query.
type Evaluation struct {
	Position log.Position // of the rows, in all Raft groups
	Ordered  bool         // the query has ORDER BY
	Reads    []*readset.Read
	Basis    *Basis

	// The policies were bound between two positions that enclose Position. The rows must be discarded
	// if a change between them affects PolicyReads.
	PolicyReads         []*readset.Read
	BoundAfter, BoundBy log.Position

	Verdicts *Verdicts // nil unless other callers can share the execution

	Scanned bool          // DuckDB has run the query
	Cost    time.Duration // the processor time; it is also set after an error
}

// Moment selects the state that Evaluate reads. The zero Moment is the present.
type Moment struct {
	Snapshot   *call.Snapshot // is read if keys and indexes suffice
	TimeTravel bool           // DuckDB also reads Snapshot, which is slower than reading the present
}

// Evaluate is like Run for a live query. out.Begin may be called again, and then discards the rows.
func (e *Engine) Evaluate(ctx context.Context, st call.Statement, p *Plan, at Moment, sharing Sharing, out result.Sink) (ev Evaluation, err error) {
	if err := cmp.Or(e.checkRequest(st, p), p.checkLive()); err != nil {
		return ev, err
	}
	p = e.aligned(p)
	if s := at.Snapshot; s == nil || !e.canRead(ctx, s, p) {
		at = Moment{}
		if p, err = e.awaitAligned(ctx, st.Call, p, nil); err != nil {
			return ev, err
		}
	}
	x := evaluator{engine: e, statement: st, plan: p, sharing: sharing, out: out}
	removals, purges := e.removals(p), e.changesOf(catalog.SystemPurges)
	if err = explainLag(x.run(ctx, at)); err == nil {
		x.Ordered, x.Basis = p.planner.Ordered, x.basis(removals, purges)
	}
	return x.Evaluation, err
}

// Agree compares the caller with the verdicts of another's execution. If they agree, it returns the caller's
// Basis and the reads of its policies, and the caller may see that execution's rows while these hold.
// Otherwise Basis is nil.
func (e *Engine) Agree(ctx context.Context, st call.Statement, p *Plan, v *Verdicts) (ev Evaluation, err error) {
	if err := cmp.Or(e.checkRequest(st, p), p.checkLive()); err != nil {
		return ev, err
	}
	x := evaluator{engine: e, statement: st, plan: p}
	x.Cost = cputime.OfGoroutine(func() {
		var r shortRead
		began := e.Log.Position()
		if err = e.prepareShort(ctx, st.Call, p, nil, &r); err == nil {
			err = x.begin(ctx, began, began, r.policies)
		}
		if err == nil && r.agrees(p, v) {
			x.Basis = x.basis(0, 0)
		}
	})
	if _, unsupported := errors.AsType[*exec.Fallback](err); unsupported {
		err = nil
	}
	return x.Evaluation, err
}

// checkLive returns an error unless the result follows from the current rows of the tables.
func (p *Plan) checkLive() error {
	var why string
	hint := "run it as a SELECT"
	switch {
	case p.volatile != "":
		why, hint = "the result of "+p.volatile+" does not follow from the rows", "pass the value as a parameter"
	case len(p.past) > 0:
		why = "it reads past rows"
	case slices.ContainsFunc(p.readings, func(r reading) bool {
		return r.computed != nil || r.table != nil && r.table.ID < catalog.FirstUserTable
	}):
		why = "it reads a system table"
	default:
		return nil
	}
	return problem.New(problem.Unsupported, "this query cannot be live: %s", why).WithHint("%s", hint)
}

// evaluator is one call of Evaluate.
type evaluator struct {
	Evaluation
	engine    *Engine
	statement call.Statement
	plan      *Plan
	sharing   Sharing
	out       result.Sink
	catalog   *catalog.Catalog // with which the query was planned and authorized
	rewound   bool             // see Basis
}

// run executes the query, and measures its cost.
func (x *evaluator) run(ctx context.Context, at Moment) error {
	err := x.plan.align.Read(ctx, func() (err error) {
		x.Cost += cputime.OfGoroutine(func() {
			err = x.fromState(ctx, at)
			if _, failed := errors.AsType[*exec.Fallback](err); failed && x.sharing == SameRows {
				x.sharing = SameConditions
				err = x.fromState(ctx, at)
			}
		})
		return err
	})
	if _, x.Scanned = errors.AsType[*exec.Fallback](err); !x.Scanned {
		return err
	}
	own := cputime.OfGoroutine(func() {
		err = x.fromDuckDB(ctx, at)
		if at.TimeTravel && err != nil && ctx.Err() == nil { // the past may be unavailable
			err = x.fromDuckDB(ctx, Moment{})
		}
	})
	x.Cost += own
	return err
}

func (x *evaluator) fromState(ctx context.Context, at Moment) (err error) {
	var r shortRead
	defer r.Release()
	e, began := x.engine, x.engine.Log.Position()
	if err := e.prepareShort(ctx, x.statement.Call, x.plan, nil, &r); err != nil {
		return err
	}
	if s := at.Snapshot; s != nil {
		r.env.View = s.Hold()
		defer s.Unhold()
	}
	switch {
	case r.env.View != nil:
		began = at.Snapshot.Position
	case at.TimeTravel:
		return errNoSnapshot
	default:
		if r.env.View, err = e.Materializer.View(); err != nil {
			return err
		}
		defer r.env.View.Close()
	}
	if err := x.begin(ctx, began, r.env.View.Position(), r.policies); err != nil {
		return err
	}
	x.Reads = r.recordReads()
	var verdicts *Verdicts
	if x.sharing != Unshared {
		verdicts, r.tentative = r.recordVerdicts(x.plan, x.sharing), x.sharing == SameRows
	}
	if err := r.runOnView(ctx, x.plan); err != nil {
		return x.statement.Locate(err)
	}
	x.rewound = r.rewound
	columns, err := e.columnsOf(ctx, x.statement, x.plan, r.variant)
	if err != nil {
		return fallback("DuckDB rejects it")
	}
	if !r.rewound { // which depends on the tables of the caller's policies
		x.Verdicts = verdicts
	}
	return r.send(columns, x.out, "")
}

// placesOf returns readset.Read.Columns for a scan.
func (v *variant) placesOf(s *plan.Scan) []int {
	places := []int{}
	for place, c := range s.Columns {
		if !v.Used.Has(c) {
			continue
		}
		if place >= len(s.Table.Schema().Columns) {
			return nil
		}
		places = append(places, place)
	}
	return places
}

// recordReads returns the reads that the next execution fills.
func (r *shortRead) recordReads() (all []*readset.Read) {
	r.env.Reads = make(map[*plan.Scan]*readset.Read, len(r.Scans))
	for _, s := range r.Scans {
		read := &readset.Read{Table: s.Table, Columns: r.placesOf(s), User: r.env.User}
		for _, g := range r.env.Guards[s] {
			if b, ok := g.(*policy.Bound); ok {
				b.Restrict(read)
			}
		}
		r.env.Reads[s], all = read, append(all, read)
	}
	return all
}

func (x *evaluator) fromDuckDB(ctx context.Context, at Moment) error {
	st := x.statement
	if at.TimeTravel {
		st.Call = new(*st.Call)
		st.Snapshot = at.Snapshot
	}
	return x.engine.inDuckDB(ctx, st, x.plan, x.out, func(st call.Statement, p *Plan, out result.Sink) error {
		began := x.engine.Log.Position()
		return x.engine.overSnapshot(ctx, st, p, nil, out, func(snap *snapshot) error {
			snap.ChargeTo(&x.Cost)
			position := snap.Position
			if at.TimeTravel {
				began, position = at.Snapshot.Position, at.Snapshot.Position
			}
			x.Reads, x.rewound = x.plan.candidates(st.Call, snap), slices.ContainsFunc(p.Tables, snap.IsRewound)
			return x.begin(ctx, began, position, slices.Collect(maps.Values(snap.policies)))
		})
	})
}

// candidates returns the rows that DuckDB may read: those that the constant conditions leave.
func (p *Plan) candidates(c *call.Call, snap *snapshot) (all []*readset.Read) {
	for _, t := range p.Tables {
		scans := slices.DeleteFunc(p.scans(false), func(s scan) bool { return s.table != t || s.barrier != nil })
		if len(scans) == 0 || snap.shared {
			scans = []scan{{table: t, reads: new(columnReads)}}
		}
		for _, s := range scans {
			r := &readset.Read{Table: t}
			if b := snap.policies[policyKey{table: t.ID}]; b != nil {
				b.Restrict(r)
			}
			r.AddCandidates(predicate.Of(t, both(snap.policies.condition(s), p.condition(c, s)), c.Restricted()))
			all = append(all, r)
		}
	}
	return all
}

// begin records that the rows are read at a position, under policies that were bound after began.
func (x *evaluator) begin(ctx context.Context, began, position log.Position, policies []*policy.Bound) error {
	e := x.engine
	// The rows may follow a revocation in a Raft group that lags on this node.
	if err := e.Policies.AwaitAccess(ctx, &x.statement.Caller); err != nil {
		return err
	}
	// The position of the state omits entries that change nothing.
	x.Position, x.BoundAfter, x.PolicyReads = began.Max(position), began, nil
	for _, b := range policies {
		reads, err := b.Trace()
		if err != nil {
			return err
		}
		x.PolicyReads = append(x.PolicyReads, reads...)
	}
	if len(x.PolicyReads) > 0 {
		v, err := e.Materializer.View()
		if err != nil {
			return err
		}
		x.BoundBy = v.Position()
		v.Close()
	}
	if x.catalog = e.Materializer.Catalog(); x.catalog.Version() != x.plan.catalog && !x.catalog.OnlyTemporarySince(x.plan.catalog) {
		return duck.ErrCatalogChanged
	}
	return nil
}
