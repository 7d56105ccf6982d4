package read

import (
	"context"
	"errors"
	"slices"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/query/access"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/exec"
	"kalamlog.dev/kalam/query/plan"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/result"
)

// shortRead is one execution of a query by package exec.
type shortRead struct {
	*variant
	env      exec.Env
	policies []*policy.Bound
	exec.Result
}

func fallback(reason string) error { return &exec.Fallback{Reason: reason} }

var errNoSnapshot = fallback("the state does not have the snapshot of the transaction")

// FromState answers a query from keys and indexes. path is that of call.Usage. If it is empty and err
// is nil, DuckDB has to answer the query, and nothing was sent yet.
func (e *Engine) FromState(ctx context.Context, st call.Statement, p *Plan, changes *access.Pending, out result.Sink) (path string, err error) {
	var r shortRead
	defer r.Release()
	err = e.runShort(ctx, st.Call, p, changes, &r)
	st.Usage.Read(r.Path, int64(r.Read))
	if why, ok := errors.AsType[*exec.Fallback](err); ok {
		if st.Usage != nil {
			st.Usage.Reason, st.Usage.MissingIndex = why.Reason, why.Index
		}
		return "", nil
	}
	if err != nil {
		return "", st.Locate(err)
	}
	columns, err := e.columnsOf(ctx, st, p, r.variant)
	if err != nil {
		return "", ctx.Err() // DuckDB reports the error when it runs the query
	}
	if r.Position.IsZero() {
		r.Position = e.Log.Position()
	}
	return r.Path, r.send(columns, out, st.PlanCache)
}

// runShort runs the query, again if a table that policies read changes meanwhile.
func (e *Engine) runShort(ctx context.Context, c *call.Call, p *Plan, changes *access.Pending, r *shortRead) error {
	for range maxReopens {
		err := e.prepareShort(ctx, c, p, changes, r)
		if err == nil && c.Snapshot != nil {
			return r.runAt(ctx, c.Snapshot, p)
		} else if err == nil {
			r.Result, err = r.program.Run(ctx, r.env)
		}
		if err != nil || !slices.ContainsFunc(r.policies, func(b *policy.Bound) bool { return !e.Policies.Current(b) }) {
			return err
		}
	}
	return fallback("the tables of its policies change too often")
}

// runAt runs the query in a REPEATABLE READ transaction.
func (r *shortRead) runAt(ctx context.Context, s *call.Snapshot, p *Plan) (err error) {
	r.env.View = s.Hold()
	defer s.Unhold()
	if r.env.View == nil && len(p.Tables) > 0 || slices.ContainsFunc(r.Scans, func(s *plan.Scan) bool { return !hasPast(s.Table) }) ||
		slices.ContainsFunc(r.policies, func(b *policy.Bound) bool { return len(b.Sets) > 0 }) || s.Catalog.Version() != p.catalog {
		return errNoSnapshot
	}
	if r.Result, err = r.program.Run(ctx, r.env); errors.Is(err, storage.ErrStale) {
		return errNoSnapshot
	}
	return err
}

// prepareShort binds the query and the caller's policies.
func (e *Engine) prepareShort(ctx context.Context, c *call.Call, p *Plan, changes *access.Pending, r *shortRead) (err error) {
	if e.OnlyDuckDB || c.Local != nil && !c.Local.Settings.UsesIndexes() {
		return fallback("enable_indexscan is off")
	}
	*r = shortRead{env: exec.Env{State: e.Materializer, Catalog: p.catalog, Changes: changes, User: c.Restricted(), SmallTable: e.SmallTable, Room: c.RowLimit()}}
	if r.variant, r.env.Params, err = p.variantFor(c); err != nil {
		return err
	}
	r.env.Session.User = c.Caller.Name
	if slices.ContainsFunc(r.Inputs, func(in plan.Input) bool { return in.Call != nil }) {
		r.env.Session = c.Functions()
	}
	policies := e.Policies.In(changes)
	for _, s := range r.Scans {
		if err = r.guard(ctx, policies, c, s); err == nil && s.Within != nil {
			err = r.guard(ctx, policies.Through(s.Within), c, s)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *shortRead) guard(ctx context.Context, policies *policy.Engine, c *call.Call, s *plan.Scan) error {
	b, err := policies.For(ctx, c.Caller, s.Table, identity.Select)
	if err != nil || !b.Limited {
		return err
	}
	if r.env.Guards == nil {
		r.env.Guards = map[*plan.Scan][]exec.Guard{}
	}
	bound := new(b)
	r.env.Guards[s], r.policies = append(r.env.Guards[s], bound), append(r.policies, bound)
	return nil
}

func (r *shortRead) rows() int { return len(r.Values) / len(r.Outputs) }

func (r *shortRead) send(columns []result.Column, out result.Sink, cached string) error {
	if err := out.Begin(columns); err != nil {
		return err
	}
	for row := range slices.Chunk(r.Values, len(columns)) {
		if err := out.Row(row); err != nil {
			return err
		}
	}
	return out.End(result.Summary{RowCount: int64(r.rows()), Position: r.Position, PlanCache: cached})
}
