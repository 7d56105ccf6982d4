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
)

// ErrLags reports that a view lacks a transaction that another table of the reader may show.
var ErrLags = errors.New("align: a materialized view is behind")

// Reader aligns one read of several tables. It is not safe for concurrent use. A nil *Reader accepts
// every snapshot.
type Reader struct {
	log    *log.Log
	state  *materializer.Materializer
	tables []log.TableID
	edges  []edge

	lagging log.TableID // the view for which Check has last failed
}

// New returns the Reader of some tables, or nil if no lag can separate them.
func New(l *log.Log, state *materializer.Materializer, tables []log.TableID) *Reader {
	c := state.Catalog()
	if len(tables) < 2 || !slices.ContainsFunc(tables, func(id log.TableID) bool { return isView(c, id) }) {
		return nil
	}
	tables = slices.Compact(slices.Sorted(slices.Values(tables)))
	edges := sharedEdges(c, tables)
	if len(edges) == 0 {
		return nil
	}
	return &Reader{log: l, state: state, tables: tables, edges: edges}
}

// Check returns ErrLags unless the tables are aligned in v.
func (r *Reader) Check(v *materializer.View) error {
	if r == nil {
		return nil
	}
	for _, e := range r.edges {
		if err := r.checkEdge(v, e); err != nil {
			r.lagging = e.view
			return err
		}
	}
	return nil
}

// checkEdge returns ErrLags if the source has changed since the published result of the view.
func (r *Reader) checkEdge(v *materializer.View, e edge) error {
	c := v.Catalog()
	view, source := c.TableByID(e.view), c.TableByID(e.source)
	if source == nil || !isView(c, e.view) {
		return nil
	}
	s, err := v.ViewStatus(view, view.Derived.Active)
	if err != nil || s.Current() && s.Serves() {
		return err
	}
	now, err := v.Ends(source)
	if err != nil {
		return err
	}
	published := log.PositionOf(log.Part{Group: r.groupOf(e), Index: log.Index(max(s.Index, 1) - 1)})
	if then, err := r.log.EndsAt(source.ID, source.Partitions, published); err != nil || !slices.Equal(then, now) {
		return ErrLags
	}
	return nil
}

func (r *Reader) groupOf(e edge) log.GroupID { return r.log.GroupOf(log.Partition{Table: e.view}) }

// CheckEnd is like Check for a position that has just been the end of the log. known is false if the state
// has passed it.
func (r *Reader) CheckEnd(end log.Position) (known bool, _ error) {
	if r == nil {
		return true, nil
	}
	v, err := r.state.View()
	if err != nil {
		return false, err
	}
	defer v.Close()
	at := v.Position()
	passed := func(e edge) bool { return at.Part(r.groupOf(e)).Index > end.Part(r.groupOf(e)).Index }
	return !slices.ContainsFunc(r.edges, passed), r.Check(v)
}

// Read calls open, which takes a snapshot and calls Check. While that returns ErrLags, Read pauses the
// writers, waits for the views, and calls it again. It returns ErrLags if the pause expires first.
//
// The caller has waited for the views with AwaitView. open must not wait for a client.
func (r *Reader) Read(ctx context.Context, open func() error) error {
	if err := open(); !errors.Is(err, ErrLags) {
		return err
	}
	return r.readPaused(ctx, open)
}

func (r *Reader) readPaused(ctx context.Context, open func() error) error {
	paused, resume := r.state.PauseSources(ctx, cmp.Or(r.lagging, r.edges[0].view), r.upstream())
	defer resume()
	err := ErrLags
	for errors.Is(err, ErrLags) && paused.Err() == nil {
		err = r.await(paused)
		if err == nil {
			err = open()
		}
	}
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return nil
}

// upstream returns the tables whose writes can separate the tables. The other sources of a view do not:
// it may stay behind them.
func (r *Reader) upstream() []log.TableID {
	c := r.state.Catalog()
	var sources []log.TableID
	for _, e := range r.edges {
		sources = append(sources, e.source)
	}
	return closure(c, causesOf, sources...)
}

// recheckInterval covers the changes that ViewChanged does not signal.
const recheckInterval = 100 * time.Millisecond

// await waits until the tables are aligned. It returns ErrLags if ctx ends first.
func (r *Reader) await(ctx context.Context) error {
	for ctx.Err() == nil {
		watched := r.lagging
		changed := r.state.ViewChanged(watched)
		if err := r.checkNow(); !errors.Is(err, ErrLags) {
			return err
		}
		if r.lagging == watched {
			select {
			case <-changed:
			case <-time.After(recheckInterval):
			case <-ctx.Done():
			}
		}
	}
	return ErrLags
}

// checkNow is Check for the present. It also fails if a view has stopped or has a partial result.
func (r *Reader) checkNow() error {
	v, err := r.state.View()
	if err != nil {
		return err
	}
	defer v.Close()
	for _, id := range r.tables {
		if p := r.state.ViewFailure(v.Catalog().TableByID(id)); p != nil {
			return p
		}
	}
	if i := slices.IndexFunc(r.edges, func(e edge) bool { return !v.IsWhole(e.view) }); i >= 0 {
		r.lagging = r.edges[i].view
		return ErrLags
	}
	return r.Check(v)
}

// Offer aligns the tables for a reader that polls CheckEnd, and that ends ctx when it has succeeded. They
// stay aligned for at most a given time.
func (r *Reader) Offer(ctx context.Context, limit time.Duration) error {
	for _, id := range r.tables {
		if c := r.state.Catalog(); isView(c, id) {
			if err := r.state.AwaitView(ctx, c.TableByID(id)); err != nil {
				return err
			}
		}
	}
	return r.readPaused(ctx, func() error { // without a pause, the poll could miss each aligned moment
		clock.Sleep(ctx, limit)
		return r.checkNow()
	})
}
