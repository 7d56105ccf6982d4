package purge

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/groupcall"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
)

// This file lets a purge cover placed groups that no node has together; see "Purges of placed groups" in
// flusher/DESIGN.md.

const (
	callCheck  groupcall.Name[viewCheck, *refusal]            = "purge: check a view"
	callAwait  groupcall.Name[log.TableID, groupcall.None]    = "purge: await a view"
	callTrace  groupcall.Name[traceRequest, *viewTrace]       = "purge: trace a view"
	callCut    groupcall.Name[log.TableID, log.Offset]        = "purge: cut a system table"
	callForget groupcall.Name[groupcall.None, groupcall.None] = "purge: forget dropped tables"
	callLost   groupcall.Name[string, bool]                   = "purge: is a position lost"
)

// serveGroups answers the calls of the nodes that lack one of this node's groups.
func (pg *Purger) serveGroups(p *log.Placement) {
	callCheck.Handle(p, func(_ context.Context, _ log.GroupID, q viewCheck) (*refusal, error) {
		return refusalOf(pg.checkHere(q))
	})
	callAwait.Handle(p, func(ctx context.Context, _ log.GroupID, id log.TableID) (none groupcall.None, _ error) {
		if d := pg.lookUp(id); d != nil {
			return none, pg.awaitFresh(ctx, d)
		}
		return none, nil
	})
	callTrace.Handle(p, pg.serveTrace)
	callCut.Handle(p, pg.cutPartition)
	callForget.Handle(p, func(ctx context.Context, g log.GroupID, none groupcall.None) (groupcall.None, error) {
		return none, pg.options.Garbage.ForgetDropped(ctx, log.GroupSet(0).With(g))
	})
	callLost.Handle(p, func(_ context.Context, _ log.GroupID, position string) (bool, error) {
		at, err := log.ParsePosition(position)
		return err == nil && pg.options.Cluster.Lost(at) != nil, err
	})
}

func (pg *Purger) placement() *log.Placement { return pg.options.Cluster.Placement() }

// elsewhere returns the group of a table, and whether this node does not serve it.
func (pg *Purger) elsewhere(id log.TableID) (log.GroupID, bool) {
	c := pg.options.Cluster.Catalog()
	return c.GroupOf(log.Partition{Table: id}), !c.Serves(id)
}

// errHandedOver is not an obstacle: another node continues the purge.
var errHandedOver = errors.New("another node maintains the next table of the purge")

// turn returns the table whose maintainer runs the purge.
func (r *record) turn() log.TableID { return cmp.Or(r.Turn, r.table) }

// hasTurn reports whether this node has to run a purge.
func (pg *Purger) hasTurn(id string) bool {
	if pg.options.Cluster.Catalog().Placed() == 0 {
		return pg.node.Leads()
	}
	r, err := pg.loadPurge(id)
	return err == nil && pg.node.Duties().Has(r.turn())
}

// takeTurn precedes the work on a table. If another node maintains it, takeTurn saves the progress for that
// node, and returns errHandedOver.
func (p *purge) takeTurn(ctx context.Context, id log.TableID) error {
	if p.options.Cluster.Catalog().Placed() == 0 || p.node.Duties().Has(id) {
		return nil
	}
	p.Turn = id
	return cmp.Or(p.save(ctx), errHandedOver)
}

// eachPending calls work for each table in Pending, on the node that maintains it.
func (p *purge) eachPending(ctx context.Context, work func(context.Context, log.TableID) error) error {
	for ; len(p.Pending) > 0; p.Pending = p.Pending[1:] {
		id := p.Pending[0]
		if id >= catalog.FirstUserTable {
			if err := p.takeTurn(ctx, id); err != nil {
				return err
			}
		}
		if err := work(ctx, id); err != nil {
			return p.about(id, err)
		}
	}
	return nil
}

// affected returns the tables in Before.
func (e *Erasure) affected() []log.TableID { return slices.Sorted(maps.Keys(e.Before)) }

// position returns a position that includes the offsets in the record.
func (p *purge) position(ctx context.Context) (log.Position, error) {
	at, err := p.options.Cluster.Barrier(ctx)
	c := p.options.Cluster.Catalog()
	if err != nil || c.Placed() == 0 {
		return at, err
	}
	var groups log.GroupSet
	for _, id := range slices.AppendSeq(append(p.affected(), p.table), maps.Keys(p.Views)) {
		groups = groups.With(c.GroupOf(log.Partition{Table: id}))
	}
	ends, err := p.placement().Ends(ctx, groups)
	return (groups | ^c.Placed()).Of(at).Max(ends), err // the purge must not depend on other placed groups
}

// isLost reports whether a restore or a recovery has lost a part of a position.
func (pg *Purger) isLost(ctx context.Context, at log.Position) (lost bool, err error) {
	lost = pg.options.Cluster.Lost(at) != nil
	for part := range (^pg.options.Cluster.Catalog().Served()).Of(at).All() {
		if !lost && err == nil {
			lost, err = callLost.Call(ctx, pg.placement(), part.Group, at.String())
		}
	}
	return lost, err
}

// forgetDropped removes the manifests of the dropped tables in all groups.
func (pg *Purger) forgetDropped(ctx context.Context) error {
	c := pg.options.Cluster.Catalog()
	err := pg.options.Garbage.ForgetDropped(ctx, c.Served())
	for g := range (^c.Served()).All() {
		if err == nil {
			_, err = callForget.Call(ctx, pg.placement(), g, groupcall.None{})
		}
	}
	return err
}

// layout returns a number that increases whenever a replica of a placed group is added or removed.
func (pg *Purger) layout() (sum uint64) {
	for g := range pg.options.Cluster.Catalog().Placed().All() {
		a, _ := pg.placement().Assignment(g)
		sum += a.Version
	}
	return sum
}

// viewCheck asks for checkDerived, or for checkFinalRows if it has no Purged table.
type viewCheck struct{ View, Purged log.TableID }

// refusal carries an error of catalog.StoredView.Prevents, so that the view's name can still be hidden.
type refusal struct{ View, Message, Bare, Hint string }

func refusalOf(err error) (*refusal, error) {
	p := problem.As(err)
	if p == nil || p.Code != problem.DependentObjects {
		return nil, err
	}
	return &refusal{p.Subject, p.Message, p.BareMessage(), p.Hint}, nil
}

// check runs q on a node that serves the view.
func (pg *Purger) check(ctx context.Context, q viewCheck) error {
	g, elsewhere := pg.elsewhere(q.View)
	if !elsewhere {
		return pg.checkHere(q)
	}
	r, err := callCheck.Call(ctx, pg.placement(), g, q)
	if r == nil {
		return err
	}
	p := problem.New(problem.DependentObjects, "%s", r.Bare).WithPrefix("").About(r.View).WithHint("%s", r.Hint)
	p.Message = r.Message
	return p
}

func (pg *Purger) checkHere(q viewCheck) error {
	_, err := host.Read(pg.node, func(v *materializer.View) (any, error) {
		switch d, t := v.Catalog().TableByID(q.View), v.Catalog().TableByID(q.Purged); {
		case d == nil:
			return nil, nil
		case t == nil:
			return nil, checkFinalRows(v, d)
		default:
			return nil, checkDerived(v, d, t)
		}
	})
	return err
}

// awaitFresh is awaitDerived for a node that may lag behind the purge in the groups of the sources.
func (pg *Purger) awaitFresh(ctx context.Context, d *catalog.Table) error {
	if _, err := pg.options.Cluster.Barrier(ctx); err != nil {
		return err
	}
	return pg.awaitHere(ctx, d)
}

// traceRequest has the arguments of traceView. It is not stored, because it has hashes of purged values.
type traceRequest struct {
	View     log.TableID
	Schema   uint32 // the version of the view to which Paths refer
	Paths    []copyPath
	Times    map[int64]bool // of the selected changes
	Shared   bool           // a path lacks the key of the purged table
	PastOnly bool
	Created  int64 // of the job
}

func (pg *Purger) serveTrace(ctx context.Context, _ log.GroupID, q traceRequest) (*viewTrace, error) {
	d := pg.lookUp(q.View)
	if d == nil || d.Schema().Version != q.Schema {
		return nil, problem.New(problem.VersionConflict, "a view was altered meanwhile")
	}
	if err := pg.awaitFresh(ctx, d); err != nil {
		return nil, err
	}
	return pg.traceHere(ctx, d, q)
}
