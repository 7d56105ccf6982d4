package align

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
)

// ErrLags reports that a view lacks a transaction that another table of the reader may show.
var ErrLags = errors.New("align: a materialized view is behind")

// Reader aligns one read of several tables. It is safe for concurrent use. A nil *Reader accepts
// every state.
type Reader struct {
	log    *log.Log
	state  *materializer.Materializer
	tables []log.TableID
	views  []log.TableID // among the tables
	gaps   *gaps

	rewinds bool
	start   log.Position // if it rewinds
}

// New returns the Reader of some tables, or nil if no lag can separate them.
func New(l *log.Log, state *materializer.Materializer, tables []log.TableID) *Reader {
	c := state.Catalog()
	if !slices.ContainsFunc(tables, func(id log.TableID) bool { return isView(c.TableByID(id)) }) {
		return nil
	}
	r := &Reader{log: l, state: state, gaps: new(gaps)}
	for _, id := range tables {
		if t := c.TableByID(id); Covers(t) && !slices.Contains(r.tables, id) {
			r.tables = append(r.tables, id)
			if isView(t) {
				r.views = append(r.views, id)
			}
		}
	}
	if len(r.tables) < 2 {
		return nil
	}
	return r
}

// Succeed lets a new Reader reuse what an earlier one has found in the log. Both may be nil.
func (r *Reader) Succeed(earlier *Reader) {
	if r != nil && earlier != nil {
		r.gaps = earlier.gaps
	}
}

// Rewinding returns a Reader that may rewind tables as far as the present state. The caller waits for the
// views afterward.
func (r *Reader) Rewinding() *Reader {
	if r == nil {
		return nil
	}
	q := *r
	q.rewinds, q.start = true, r.state.Position()
	return &q
}

// Align returns the tables to rewind in the state at a recent position, or ErrLags if that does not help.
func (r *Reader) Align(ctx context.Context, at log.Position) ([]Rewind, error) {
	if r == nil {
		return nil, nil
	}
	s := search{Reader: r, catalog: r.state.Catalog(), position: at}
	if err := s.run(ctx); err != nil {
		return nil, err
	}
	return s.outcome(ctx)
}

// CheckUnchanged returns ErrLags if t has changed since the start of a Reader that has rewound tables.
func (r *Reader) CheckUnchanged(ctx context.Context, t *catalog.Table) error {
	s := search{Reader: r, position: r.state.Position()}
	then, now, err := s.offsetsSince(ctx, s.pointAt(t, r.start))
	if err == nil && !slices.Equal(then, now) {
		return ErrLags
	}
	return err
}

// Check returns ErrLags unless the tables agree at a recent position. A view with a partial result counts
// with its last complete one.
func (r *Reader) Check(ctx context.Context, at log.Position) error {
	if r == nil {
		return nil
	}
	exact := *r
	exact.rewinds = false
	_, err := exact.Align(ctx, at)
	return err
}

// Read calls open, which takes a snapshot and calls Align or Check. While that returns ErrLags, Read pauses
// the writers, waits for the views, and calls it again. It returns ErrLags if the pause expires first.
//
// The caller has waited for the views with AwaitView. open must not wait for a client.
func (r *Reader) Read(ctx context.Context, open func() error) error {
	err := open()
	if errors.Is(err, errLargeTransaction) {
		if err := r.awaitViews(ctx); err != nil {
			return err
		}
		err = open()
	}
	if !errors.Is(err, ErrLags) {
		return err
	}
	return r.readPaused(ctx, open)
}

// recheckInterval is how often a reader looks at its views during a pause.
const recheckInterval = 5 * time.Millisecond

func (r *Reader) readPaused(ctx context.Context, open func() error) error {
	// A single view only has to pass the last change of the other tables.
	others := slices.DeleteFunc(slices.Clone(r.tables), func(id log.TableID) bool { return len(r.views) == 1 && id == r.views[0] })
	paused, resume := r.state.PauseSources(ctx, r.laggingView(), Upstream(r.state.Catalog(), others))
	defer resume()
	err := ErrLags
	for errors.Is(err, ErrLags) && paused.Err() == nil {
		clock.Sleep(paused, recheckInterval)
		if err = r.checkNow(ctx); err == nil {
			err = open()
		}
	}
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return nil
}

// laggingView returns the view to which a pause is attributed.
func (r *Reader) laggingView() log.TableID {
	for _, id := range r.views {
		if t := r.state.Catalog().TableByID(id); isView(t) {
			if s, err := r.state.Readiness().ViewStatus(t, t.Derived.Active); err == nil && !s.Current() {
				return id
			}
		}
	}
	return r.views[0]
}

// checkNow returns the error of Align for the present. It also fails if a view has stopped or has a partial
// result.
func (r *Reader) checkNow(ctx context.Context) error {
	at, whole := r.state.Position(), true
	for _, id := range r.views {
		t := r.state.Catalog().TableByID(id)
		if p := r.state.Readiness().ViewFailure(t); p != nil {
			return p
		}
		whole = whole && (t == nil || r.state.Readiness().IsWhole(t, at))
	}
	if !whole {
		return ErrLags
	}
	_, err := r.Align(ctx, at)
	return err
}

// Offer aligns the tables for a reader that polls Check, and that ends ctx when it has succeeded. They
// stay aligned for at most a given time.
func (r *Reader) Offer(ctx context.Context, limit time.Duration) error {
	if err := r.awaitViews(ctx); err != nil {
		return err
	}
	return r.readPaused(ctx, func() error { // without a pause, the poll could miss each aligned moment
		clock.Sleep(ctx, limit)
		return r.checkNow(ctx)
	})
}

func (r *Reader) awaitViews(ctx context.Context) error {
	for _, id := range r.views {
		if t := r.state.Catalog().TableByID(id); t != nil {
			if err := r.state.Readiness().AwaitView(ctx, t); err != nil {
				return err
			}
		}
	}
	return nil
}
