package read

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/plan"
	"kalamlog.dev/kalam/query/plan/predicate"
	"kalamlog.dev/kalam/query/read/access"
	"kalamlog.dev/kalam/query/read/exec"
	"kalamlog.dev/kalam/query/read/readset"
	"kalamlog.dev/kalam/query/session/isolation"
	"kalamlog.dev/kalam/query/view/align"
)

// This file reads the snapshot of a transaction. Keys and indexes are read from its view of the state. DuckDB
// reads the present tables, rewinds them, and adds the changes of the transaction.

// runIsolated runs the query on keys and indexes.
func (r *shortRead) runIsolated(ctx context.Context, c *call.Call, p *Plan) (err error) {
	x := c.Isolation
	if err := p.checkDefinitions(x.Catalog, c.Catalog(r.env.State)); err != nil {
		return err
	}
	if slices.ContainsFunc(r.Scans, func(s *plan.Scan) bool { return s.Table.ID < catalog.FirstUserTable || !x.HasIndexes(s.Table) }) {
		return errNoSnapshot
	}
	if len(r.Scans) == 0 {
		return r.runNow(ctx, p)
	}
	if r.env.View, err = x.View(); err != nil {
		return errNoSnapshot
	}
	defer r.env.View.Close()
	r.env.Catalog = x.Catalog.Version()
	if !x.IsSerializable() || c.Describe {
		return r.runOnView(ctx, p)
	}
	r.env.Serializable = true
	reads := r.recordReads()
	for i := 0; p.isOutline && i < len(reads); i++ {
		reads[i].Columns = nil // its query may also use system columns
	}
	for scan, s := range r.program.Selections(ctx, r.env) {
		if read := r.env.Reads[scan]; read != nil {
			read.Where, read.Retained = s.Admits, p.retained(c)
		}
	}
	if err = r.runOnView(ctx, p); err == nil {
		x.Record(reads...)
	}
	return err
}

// retained estimates the bytes of the constants in the conditions of p.
func (p *Plan) retained(c *call.Call) int {
	n := len(p.Text)
	for _, v := range c.Params {
		n += v.Size()
	}
	return n
}

// selections returns those of the scans of each table, or nil if package bind does not support the query.
func (p *Plan) selections(ctx context.Context, c *call.Call) map[log.TableID][]*exec.Selection {
	v, params, err := p.variantFor(c)
	if err != nil {
		return nil
	}
	all, byTable := v.program.Selections(ctx, exec.Env{Params: params, Session: c.Functions()}), map[log.TableID][]*exec.Selection{}
	for _, s := range v.Scans {
		byTable[s.Table.ID] = append(byTable[s.Table.ID], all[s])
	}
	return byTable
}

// usedColumns returns readset.Read.Columns for each table. Only the binder is certain to find all of them.
func (p *Plan) usedColumns(c *call.Call) map[log.TableID][]int {
	v, _, err := p.variantFor(c)
	if err != nil {
		return nil
	}
	byTable := map[log.TableID][]int{}
	for _, s := range v.Scans {
		places := v.placesOf(s)
		if places == nil {
			return nil
		}
		byTable[s.Table.ID] = append(places, byTable[s.Table.ID]...)
	}
	return byTable
}

// scansOf returns the uses of a table, or one without a condition if they are unknown.
func (p *Plan) scansOf(t *catalog.Table) []scan {
	scans := slices.DeleteFunc(p.scans(false), func(s scan) bool { return s.barrier != nil || s.table.ID != t.ID })
	if len(scans) == 0 || len(p.pivots) > 0 {
		return []scan{{table: t, reads: new(columnReads)}}
	}
	return scans
}

// comparisons returns the conditions of a scan that compare a column with constants.
func (p *Plan) comparisons(c *call.Call, s scan) (filter expr.Filter) {
	budget := meter.DefaultBudget()
	for _, n := range expr.Conjuncts(p.condition(c, s)) {
		if program, err := expr.CompileFilterWithin(budget, n, s.table.Fields()); err == nil && program.Limit() != nil {
			filter = append(filter, program)
		}
	}
	return filter
}

// openIsolated opens the snapshot in DuckDB. The error is align.ErrLags if only time travel can read it.
func (e *Engine) openIsolated(ctx context.Context, c *call.Call, p *Plan, changes *access.Pending) (*snapshot, error) {
	x := c.Isolation
	if err := p.checkDefinitions(x.Catalog, c.Catalog(e.Materializer)); err != nil {
		return nil, err
	}
	var outline *Plan
	records := x.IsSerializable() && !c.Describe
	if records {
		outline = e.outlineOf(ctx, c, p) // planning must not wait for DuckDB while snap holds a connection
	}
	snap, err := e.open(ctx, c, p, changes)
	if c.Snapshot != nil && problem.Is(err, problem.Trimmed) {
		return nil, isolation.ErrExpired
	}
	if err == nil && records {
		e.recordQuery(ctx, c, p, outline, snap, changes)
	}
	return snap, err
}

// rewindToSnapshot hides the changes in snap that follow the snapshot of the transaction.
func (e *Engine) rewindToSnapshot(ctx context.Context, x *isolation.Transaction, p *Plan, snap *snapshot, changes *access.Pending) error {
	for _, t := range p.Tables {
		switch {
		case !p.readsCurrent(t):
		case mayHaveLostRows(x, t) && p.canTravel(changes):
			return align.ErrLags
		case x.IsUnchanged(t):
		case t.ID < catalog.FirstUserTable:
			return errNotRepeatable("a system table")
		default:
			ends, _ := x.Ends(t) // nil after an error
			w, err := align.Between(ctx, e.Log, t, ends, e.Materializer.Readiness().Committed(t.ID, snap.Position))
			if err == nil {
				err = snap.Rewind(ctx, t, ends, w.Undo(p.mayReadMetadata()))
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// mayHaveLostRows reports whether retention or a purge may have removed rows of a stream, which is no change.
func mayHaveLostRows(x *isolation.Transaction, t *catalog.Table) bool {
	changed := func(id log.TableID) bool { return !x.IsUnchanged(x.Catalog.TableByID(id)) }
	return t.Kind == catalog.Stream && hasPast(t) && (changed(catalog.SystemLogStarts) || changed(catalog.SystemRemoved))
}

// canTravel reports whether time travel can read the tables of p. It does not show a transaction's own changes.
func (p *Plan) canTravel(changes *access.Pending) bool {
	return !slices.ContainsFunc(p.Tables, func(t *catalog.Table) bool { return changes.Has(t) || t.IsPrivate() })
}

// travel is FromDuckDB for a transaction whose tables cannot be rewound.
func (e *Engine) travel(ctx context.Context, st call.Statement, p *Plan, changes *access.Pending, out result.Sink) error {
	if st.Snapshot != nil || !p.canTravel(changes) {
		return isolation.ErrExpired
	}
	st.Call = new(*st.Call)
	st.Snapshot = &call.Snapshot{Catalog: st.Isolation.Catalog, Position: st.Isolation.Position}
	return e.FromDuckDB(ctx, st, p, changes, out)
}

// recordScans records the rows that DuckDB may read: those that the policies and the conditions leave.
func (p *Plan) recordScans(c *call.Call, snap *snapshot, selections map[log.TableID][]*exec.Selection) {
	columns := p.usedColumns(c)
	for _, t := range p.Tables {
		for _, s := range p.scansOf(t) {
			r := &readset.Read{Table: t, User: c.Restricted(), Retained: p.retained(c)}
			if used := columns[t.ID]; used != nil {
				r.Columns = append(s.reads.places(t), used...)
			}
			if uses := selections[t.ID]; uses != nil {
				r.Where = func(x *row.Row) bool {
					return slices.ContainsFunc(uses, func(s *exec.Selection) bool { return s.Admits(x) })
				}
			}
			keys := []policyKey{{table: t.ID}}
			if v := s.reads.within; v != nil && !v.Invoker {
				keys = append(keys, policyKey{t.ID, v.Owner})
			}
			for _, key := range keys {
				if b := snap.policies[key]; b != nil {
					b.Restrict(r)
				}
			}
			r.Filter = append(r.Filter, p.comparisons(c, s)...)
			if t.Kind == catalog.Stream {
				r.AddAll()
			} else {
				r.AddPath(access.To(predicate.Filtered(t, r.Filter, r.User), nil), nil)
			}
			c.Isolation.Record(r)
		}
	}
}
