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
	"kalamlog.dev/kalam/query/call/restart"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan"
	"kalamlog.dev/kalam/query/plan/predicate"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/read/exec"
	"kalamlog.dev/kalam/query/read/readset"
)

// LiveQuery is a query that is executed repeatedly.
type LiveQuery struct {
	Piece      parse.Piece
	Params     []datum.Value
	Namespace  string
	Translated bool          // see call.Call
	ViewZone   string        // likewise
	Timeout    time.Duration // of each execution; 0: the engine's
	Memory     size.Bytes    // of each execution; 0: the engine's

	// Long has the result columns that are computed as long numbers, and converted before they are sent.
	Long parse.LongResults

	Sharing   Sharing
	Undivided bool     // the Evaluation has no Parts
	Earlier   *Earlier // may be nil
}

// Earlier is a divided execution of the same query. Evaluate computes only the parts that have changed since,
// if it can.
type Earlier struct {
	Driver   int       // see exec.Parts
	Horizon  int64     // see Evaluation
	Verdicts *Verdicts // nil if the execution was not shared
	// Changed returns the parts that differ at a position and a time. It reports false if all may differ.
	Changed func(ctx context.Context, at log.Position, now int64) (parts []string, ok bool)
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
	Private  bool      // no execution of the query can be shared

	Parts *exec.Parts  // nil unless the execution was divided
	Only  *exec.Subset // nil unless the rows and reads are only those of some parts

	// A result that depends on the current time, Now, holds until Horizon, or until one of its parts is Due.
	// Otherwise Horizon is 0.
	Now, Horizon int64
	Due          map[string]int64
	Unsteady     bool // see exec.Result
	Fleeting     bool // the policies may hide one of its rows before Horizon

	Scanned bool          // DuckDB has run the query
	Cost    time.Duration // the processor time; it is also set after an error
}

// Moment selects the state that Evaluate reads. The zero Moment is the present.
type Moment struct {
	Snapshot   *call.Snapshot // is read if keys and indexes suffice
	TimeTravel bool           // DuckDB also reads Snapshot, which is slower than reading the present
}

// Evaluate is like Run for a live query. out.Begin may be called again, and then discards the rows.
func (e *Engine) Evaluate(ctx context.Context, st call.Statement, p *Plan, at Moment, q *LiveQuery, out result.Sink) (ev Evaluation, err error) {
	if err := cmp.Or(e.checkRequest(st, p), p.checkLive(), e.Freshness(e.Materializer.Catalog(), st.Caller, p).Err()); err != nil {
		return ev, err
	}
	p = e.aligned(p)
	if s := at.Snapshot; s == nil || !e.canRead(ctx, s, p) {
		at = Moment{}
		if p, err = e.awaitAligned(ctx, st.Call, p, nil); err != nil {
			return ev, err
		}
	}
	x := evaluator{engine: e, statement: st, plan: p, request: q, sharing: q.Sharing, out: out, streams: streams{engine: e, call: st.Call}}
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
	if err := cmp.Or(e.checkRequest(st, p), p.checkLive(), e.Freshness(e.Materializer.Catalog(), st.Caller, p).Err()); err != nil {
		return ev, err
	}
	x := evaluator{engine: e, statement: st, plan: p}
	x.Cost = cputime.OfGoroutine(func() {
		var r shortRead
		began := e.Log.Position()
		if v.scanned {
			err = x.agreeWithScan(ctx, began, v)
			return
		}
		if err = e.prepareShort(ctx, st.Call, p, nil, &r); err == nil {
			err = x.begin(ctx, began, began, r.policies)
		}
		if err == nil && r.agrees(p, v) {
			x.Basis = x.basis(0, 0)
		}
	})
	if isFallback(err) {
		err = nil
	}
	return x.Evaluation, err
}

// agreeWithScan is Agree for an execution in DuckDB.
func (x *evaluator) agreeWithScan(ctx context.Context, began log.Position, v *Verdicts) error {
	policies, err := x.engine.bindPolicies(ctx, x.statement.Call, x.plan, nil)
	if err == nil {
		err = x.begin(ctx, began, began, slices.Collect(maps.Values(policies)))
	}
	if err != nil {
		return err
	}
	if own := x.plan.verdictsOfScan(x.statement.Call, policies); own != nil && own.outline == v.outline {
		x.Basis = x.basis(0, 0)
	}
	return nil
}

// checkLive returns an error unless the result follows from the current rows of the tables and the time.
func (p *Plan) checkLive() error {
	var why string
	hint := "run it as a SELECT"
	switch {
	case p.volatile != "":
		why, hint = "the result of "+p.volatile+" does not follow from the rows", "pass the value as a parameter"
	case p.ticking != "":
		why, hint = "the result of "+p.ticking+" changes all the time", "in the result and its order, use it only in comparisons, such as seen > now() - INTERVAL '1 minute', or pass the value as a parameter"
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
	request   *LiveQuery
	sharing   Sharing
	out       result.Sink
	streams   streams
	catalog   *catalog.Catalog // with which the query was planned and authorized
	rewound   bool             // see Basis
}

// run executes the query, and measures its cost.
func (x *evaluator) run(ctx context.Context, at Moment) error {
	err := x.plan.align.Read(ctx, func() (err error) {
		x.Cost += cputime.OfGoroutine(func() {
			err = x.fromState(ctx, at, x.request.Earlier)
			if isFallback(err) && x.Only != nil {
				err = x.fromState(ctx, at, nil)
			}
			if isFallback(err) && x.sharing == SameRows {
				x.sharing = SameConditions
				err = x.fromState(ctx, at, nil)
			}
		})
		return err
	})
	x.Cost += x.streams.cost
	if x.Scanned = isFallback(err); !x.Scanned {
		return err
	}
	x.Parts, x.Only, x.Due = nil, nil, nil
	x.setHorizon(exec.Tick)
	own := cputime.OfGoroutine(func() {
		err = x.fromDuckDB(ctx, at)
		if at.TimeTravel && err != nil && ctx.Err() == nil { // the past may be unavailable
			err = x.fromDuckDB(ctx, Moment{})
		}
	})
	x.Cost += own
	return err
}

func isFallback(err error) bool {
	_, is := errors.AsType[*exec.Fallback](err)
	return is
}

// lookAhead is the time for which an execution on keys and indexes finds the rows that will enter the result.
const lookAhead = time.Minute

func (x *evaluator) setHorizon(after time.Duration) {
	if x.Now, x.Horizon, x.Fleeting = x.statement.Now, 0, false; x.plan.timed {
		x.Horizon = x.Now + after.Microseconds()
	}
}

// expireAt lowers the horizon for a policy that reads the time. fleeting says that it is unknown when its rows change.
func (x *evaluator) expireAt(t int64, fleeting bool) {
	if fleeting {
		t, x.Unsteady, x.Fleeting = x.Now+exec.Tick.Microseconds(), true, true
	}
	x.Horizon = min(cmp.Or(x.Horizon, t), t)
}

// lookAhead replaces the guards of r that read the time, and returns the new ones.
func (r *shortRead) lookAhead(horizon int64) (all []*policy.Lookahead, _ error) {
	for _, guards := range r.env.Guards {
		for i, g := range guards {
			if b, ok := g.(*policy.Bound); ok && b.ReadsTime() {
				ahead, err := b.Lookahead(horizon)
				if err != nil {
					return nil, err
				}
				guards[i], all = ahead, append(all, ahead)
			}
		}
	}
	return all, nil
}

// selectParts restricts the execution to the parts that have changed since an earlier one, if possible.
func (x *evaluator) selectParts(ctx context.Context, earlier *Earlier) {
	if earlier == nil {
		return
	}
	if parts, ok := earlier.Changed(ctx, x.Position, x.Now); ok {
		x.Only, x.Horizon = &exec.Subset{Driver: earlier.Driver, Parts: parts}, earlier.Horizon
	}
}

func (x *evaluator) fromState(ctx context.Context, at Moment, earlier *Earlier) (err error) {
	var r shortRead
	defer r.Release()
	x.Only, x.Verdicts = nil, nil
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
	return x.execute(ctx, &r, earlier)
}

// execute runs the query on the view of r.
func (x *evaluator) execute(ctx context.Context, r *shortRead, earlier *Earlier) error {
	x.setHorizon(lookAhead)
	x.selectParts(ctx, earlier)
	timed, err := r.lookAhead(cmp.Or(x.Horizon, x.Now+lookAhead.Microseconds()))
	if err != nil {
		return err
	}
	x.Reads = r.recordReads()
	var verdicts *Verdicts
	if x.sharing != Unshared {
		verdicts = r.recordVerdicts(x.plan, x.sharing)
	}
	r.tentative = x.sharing == SameRows || x.Only != nil
	r.env.Divides, r.env.Only, r.env.Horizon, r.env.Streams = !x.request.Undivided, x.Only, x.Horizon, &x.streams
	if err := r.runOnView(ctx, x.plan); err != nil {
		return x.statement.Locate(err)
	}
	if x.Only != nil && earlier.Verdicts != nil {
		verdicts = earlier.Verdicts.with(verdicts)
	}
	if x.Only != nil && (r.rewound || (verdicts == nil) != (earlier.Verdicts == nil)) {
		return fallback("its parts do not fit the earlier ones")
	}
	x.rewound, x.Parts, x.Due, x.Unsteady = r.rewound, r.Parts, r.Due, r.Unsteady
	for _, guard := range timed {
		x.expireAt(guard.Until, guard.Unsteady)
	}
	e := x.engine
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
			if b, ok := g.(interface{ Restrict(*readset.Read) }); ok {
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
	return x.engine.inDuckDB(ctx, st, x.plan, nil, x.out, func(st call.Statement, p *Plan, out result.Sink) error {
		began := x.engine.Log.Position()
		return x.engine.overSnapshot(ctx, st, p, nil, out, func(snap *snapshot) error {
			snap.ChargeTo(&x.Cost)
			position := snap.Position
			if at.TimeTravel {
				began, position = at.Snapshot.Position, at.Snapshot.Position
			}
			x.Reads, x.rewound = x.plan.candidates(st.Call, snap), slices.ContainsFunc(p.Tables, snap.IsRewound)
			x.Verdicts = x.plan.verdictsOfScan(x.statement.Call, snap.policies)
			if x.Private = x.Verdicts == nil; x.rewound {
				x.Verdicts = nil
			}
			policies := slices.Collect(maps.Values(snap.policies))
			if slices.ContainsFunc(policies, (*policy.Bound).ReadsTime) {
				x.expireAt(0, true)
			}
			return x.begin(ctx, began, position, policies)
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
	if err := e.Policies.AwaitAccessTo(ctx, &x.statement.Caller, x.statement.CatchUp.Named); err != nil {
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
		return restart.ErrCatalogChanged
	}
	return nil
}
