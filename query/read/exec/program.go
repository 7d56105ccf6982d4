// Package exec runs the plans of short queries on the keys and indexes of the state.
//
// It has nested loops and no statistics. An execution gives up when it has read too much or when an
// expression fails, and its caller then uses DuckDB. DESIGN.md has the rules.
package exec

import (
	"context"
	"errors"
	"slices"
	"sync"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call/hosted"
	"kalamlog.dev/kalam/query/plan"
	"kalamlog.dev/kalam/query/plan/predicate"
	"kalamlog.dev/kalam/query/read/access"
	"kalamlog.dev/kalam/query/read/readset"
	"kalamlog.dev/kalam/query/routine/callback"
)

// Guard hides rows of a table from the caller.
type Guard interface {
	Evaluate(datum.Row) (visible bool, _ error)
	// Filter returns conditions that all visible rows satisfy.
	Filter() expr.Filter
	// Paths returns paths to all visible rows that do not follow from Filter, or nil. They are shared.
	Paths(t *catalog.Table, user string) []*access.Path
}

// Env is the context of one execution.
type Env struct {
	State   *materializer.Materializer
	View    *materializer.View // nil: the newest state
	Catalog uint64             // the version with which the query was bound
	Changes *access.Pending    // of the transaction, or nil

	Params  []datum.Value
	Session expr.Session
	Calls   callback.Handler // may be nil
	Host    hosted.Source    // may be nil
	User    string           // if not empty, user tables have only the rows of this user
	Guards  map[*plan.Scan][]Guard
	Reads   map[*plan.Scan]*readset.Read // receive what each scan reads; may be nil

	SmallTable int // the number of rows up to which a table needs no index
	Room       int // the bytes that the result may take

	Serializable bool // it may read more, because DuckDB cannot report which keys it has read

	// These fields are for live queries, which have Reads.
	Divides bool    // the Result has Parts if the plan allows it
	Only    *Subset // nil: all parts
	Horizon int64   // the time up to which Result.Due is determined; 0: it is not
	Streams Streams // is needed with Divides

	refuted  []int        // the indexes of the premises that do not hold
	byGuard  []*plan.Scan // these take the paths of a guard
	bySearch []*plan.Scan // these have no orderTrial
	hidden   int          // the rows that guards have rejected in wide scans
	trial    joinTrial

	streamFactor int // see streamGrowth; 0 in the first attempt
}

// showsAll reports whether a scan has no hidden rows.
func (e *Env) showsAll(s *plan.Scan) bool {
	return len(e.Guards[s]) == 0 && (e.User == "" || s.Table.Kind != catalog.User)
}

// candidates returns the rows of a scan that its guards leave.
func (e *Env) candidates(s *plan.Scan) *predicate.Rows {
	var filter expr.Filter
	for _, g := range e.Guards[s] {
		filter = append(filter, g.Filter()...)
	}
	return predicate.Filtered(s.Table, filter, e.User).Extend(s.Extension)
}

// Result is the outcome of an execution. Read is also set after an error.
type Result struct {
	Values   []datum.Value // row after row
	Position log.Position  // zero if no table was read
	Read     int           // rows and index entries
	Path     string        // see call.Usage

	Parts *Parts           // nil unless the execution was divided
	Due   map[string]int64 // when the time alone can change a part, or with "" anything, before Env.Horizon
	// Unsteady reports that any part may change before it is due, so none can be combined with later ones.
	Unsteady bool

	buffer *[]datum.Value
}

var spareValues = sync.Pool{New: func() any { return new([]datum.Value) }}

// Release lets later executions reuse Values. Calling it is optional.
func (r *Result) Release() {
	const most = 4096
	if r.buffer != nil && cap(r.Values) <= most {
		clear(r.Values)
		*r.buffer = r.Values[:0]
		spareValues.Put(r.buffer)
	}
	r.Values, r.buffer = nil, nil
}

// Fallback is the reason why DuckDB should run a query. It may depend on hidden rows.
type Fallback struct {
	Reason string // quotes no values, because it is logged
	Detail string // a more precise reason that may quote the query, or empty
	Index  string // a CREATE INDEX statement that would avoid a scan, or empty

	lasting, always bool // it will probably recur with the same parameters, or with any
}

func (f *Fallback) Error() string { return f.Reason }

// Program is an executable query. It is safe for concurrent use.
type Program struct {
	query   *plan.Query
	runs    sync.Pool
	backoff backoff
	clock   *clockUses // nil if it does not read the time
	empty   tree       // serves until the inputs have values

	mu    sync.RWMutex
	trees map[string]*tree // by the shape of the guards
}

// tree is the operators of a query.
type tree struct {
	root estimate
	lazy []*subquery // by column

	division *division // may be nil
}

const maxTrees = 8

// New returns the program of a query.
func New(q *plan.Query) *Program {
	return &Program{query: q, clock: findClock(q), empty: tree{lazy: make([]*subquery, len(q.Fields))}, trees: map[string]*tree{}}
}

// tree returns the operators for an execution. They differ if guards restrict indexed columns, or if
// the parameters rule out a partial index.
func (p *Program) tree(e *Env) *tree {
	shape := make([]byte, 0, 64)
	if e.User != "" {
		shape = append(shape, 'u')
	}
	if e.Divides {
		shape = append(shape, 'd')
	}
	for _, i := range e.refuted {
		shape = append(shape, 'p', byte(i>>16), byte(i>>8), byte(i))
	}
	for i, s := range p.query.Scans {
		if slices.Contains(e.bySearch, s) {
			shape = append(shape, 's', byte(i>>8), byte(i))
		}
		if e.trial.avoided == s {
			shape = append(shape, 'a', byte(i>>8), byte(i))
		}
		if len(e.Guards[s]) == 0 {
			continue
		}
		if slices.Contains(e.byGuard, s) {
			shape = append(shape, 'g', byte(i))
		}
		columns := e.candidates(s).Columns()
		shape = append(shape, byte(i), byte(len(columns)))
		for _, c := range columns {
			shape = append(shape, byte(c.Place>>8), byte(c.Place), classOf(&c))
		}
	}
	p.mu.RLock()
	t := p.trees[string(shape)]
	p.mu.RUnlock()
	if t != nil {
		return t
	}
	t = newTree(p.query, e)
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.trees) == maxTrees {
		clear(p.trees)
	}
	p.trees[string(shape)] = t
	return t
}

func classOf(c *predicate.Column) (class byte) {
	if c.Listed && len(c.Values) <= predicate.MaxLookups {
		class = 1 + byte(min(len(c.Values), 2))
	}
	if c.Ranged {
		class += 4
	}
	return class
}

// Run executes the query. The error is a *Fallback unless the state cannot be read or ctx has ended.
func (p *Program) Run(ctx context.Context, e Env) (Result, error) {
	if e.Calls != nil && len(p.query.Scans) == 0 && !p.query.Hosts { // its cost depends only on the callbacks
		return p.Attempt(ctx, e)
	}
	if f := p.backoff.skips(&e); f != nil {
		return Result{}, f
	}
	r, err := p.Attempt(ctx, e)
	p.backoff.record(&e, err)
	return r, err
}

// Attempt is like Run, but ignores the fallbacks of earlier executions.
func (p *Program) Attempt(ctx context.Context, e Env) (Result, error) {
	e.trial.open = len(p.query.Scans) > 1 && e.Calls == nil
	for read := 0; ; {
		r, err := p.execute(ctx, e)
		r.Read += read
		switch replan, ok := errors.AsType[replanError](err); {
		case e.trial.repeats(err):
		case errors.Is(err, errMoreOfStream):
			e.streamFactor = max(e.streamFactor, 1) * streamGrowth
		case !ok:
			return r, err
		case replan.bySearch:
			e.bySearch = append(e.bySearch, replan.scan)
		default:
			e.byGuard = append(e.byGuard, replan.scan)
		}
		read = r.Read
		r.Release()
	}
}

func (p *Program) execute(ctx context.Context, e Env) (Result, error) {
	if e.Calls != nil {
		e.Calls.Begin(false)
	}
	if e.Divides { // an earlier attempt may have had other parts
		for _, r := range e.Reads {
			r.Spaces, r.Drives = nil, false
		}
	}
	x, err := p.start(ctx, e)
	defer p.finish(x)
	if err != nil {
		return x.result, err
	}
	x.result.buffer, _ = spareValues.Get().(*[]datum.Value)
	x.result.Values = *x.result.buffer
	switch d := x.tree.division; {
	case d != nil:
		err = x.runDivided(d)
	case e.Only != nil:
		err = errOtherDriver
	default:
		err = x.tree.root.op.run(x, x.output)
	}
	return x.result, err
}
