package read

import (
	"context"
	"errors"
	"slices"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/internal/identity"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/access"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/predicate"
	"kalamlog.dev/kalam/query/result"
)

// These are the most rows, columns and bytes that a query reads from the state. If there are more,
// DuckDB answers the query, because it is faster for many rows. The result from the state is held
// in memory until it is complete, so it must be small.
const (
	maxStateRows    = 10_000
	maxStateColumns = 10_000
	maxStateBytes   = 16 << 20
)

// errLeave reports that DuckDB has to answer the query after all. Nothing was sent yet.
var errLeave = errors.New("query: not from the state")

// stateRead is one run of a statePlan.
type stateRead struct {
	*statePlan
	*access.Path
	filter   expr.Filter
	seen     *policy.Bound // which rows the caller sees
	programs []*expr.Program
	columns  []result.Column
	skip     int64
	most     int64 // the most rows of the result, -1 for all

	budget  expr.Budget // of the select list and the condition, for all rows
	looked  int         // number of rows read
	bytes   int
	room    int // bytes that the values of the result may still take
	matched int64
	kept    []stateRow
	at      log.Position
}

// stateRow is a row of the result. by has the values to sort it by, if the rows have to be sorted.
type stateRow struct {
	values []expr.Value
	by     []expr.Value
}

// FromState answers a query from the state. way says how it has found the rows: "key", "index" or
// "range". If way is empty and err is nil, DuckDB has to answer the query, and nothing was sent
// yet.
func (e *Engine) FromState(ctx context.Context, st call.Statement, p *Plan, changes *access.Pending, out result.Sink) (way string, err error) {
	if p.state == nil {
		return "", nil
	}
	r, err := e.readState(ctx, st.Call, p, changes)
	if errors.Is(err, errLeave) {
		return "", nil
	}
	if err != nil {
		return "", st.Locate(err)
	}
	return r.way(), r.answer(out, st.PlanCache)
}

// readState runs a plan for the state, again if a table that policies read changes meanwhile.
func (e *Engine) readState(ctx context.Context, c *call.Call, p *Plan, changes *access.Pending) (*stateRead, error) {
	for range maxReopens {
		r, err := e.newStateRead(ctx, c, p.state, changes)
		if err == nil {
			err = r.run(ctx, e.Materializer, p.catalog, changes)
		}
		if errors.Is(err, expr.ErrZoneRules) {
			return nil, errLeave
		}
		if err != nil || e.Policies.Current(r.seen) {
			return r, err
		}
	}
	return nil, errLeave
}

// newStateRead binds the parameters of a plan and decides how to find its rows. The error is
// errLeave if DuckDB should answer the query, or report what is wrong with it.
func (e *Engine) newStateRead(ctx context.Context, c *call.Call, k *statePlan, changes *access.Pending) (*stateRead, error) {
	seen, err := e.Policies.In(changes).For(ctx, c.Caller, k.table, identity.Select)
	if err != nil {
		return nil, err
	}
	r := &stateRead{statePlan: k, columns: k.columns, most: -1, seen: &seen, room: c.RowLimit()}
	r.budget.Reset(expr.AllowanceOf(expr.DefaultSteps))
	if err := r.findPath(c); err != nil {
		return nil, err
	}
	var ok bool
	if r.skip, ok = bound(c, k.offset, 0); !ok {
		return nil, errLeave
	}
	if r.most, ok = bound(c, k.limit, -1); !ok {
		return nil, errLeave
	}
	if err := r.compileItems(c); err != nil {
		return nil, err
	}
	if !r.worthwhile(k.where != nil || seen.Limited) {
		return nil, errLeave
	}
	return r, nil
}

// findPath sets the path to the rows, and the filter if they need one.
func (r *stateRead) findPath(c *call.Call) error {
	if key := r.plainKey(c); key != nil && !r.seen.Limited {
		r.Path = access.ToKeys(r.table, key)
		return nil
	}
	where, err := c.Fix(c.Widen(r.where, r.table.Fields()))
	if err != nil {
		return err
	}
	if r.filter, err = expr.CompileWhere(where, r.table.Fields()); err != nil {
		return errLeave
	}
	if err := r.filter.Misread(); err != nil { // which DuckDB finds only where it evaluates the text
		return err
	}
	r.Path = access.To(predicate.Filtered(r.table, slices.Concat(r.seen.Filter(), r.filter), c.Restricted()), r.order)
	return nil
}

// bound evaluates a LIMIT or OFFSET. It returns absent if there is none. ok is false if the value
// is not a whole number of at least 0, which is then for DuckDB to judge.
func bound(c *call.Call, b parse.LimitValue, absent int64) (n int64, ok bool) {
	switch {
	case !b.Given:
		return absent, true
	case b.Param == 0:
		return b.N, b.N >= 0
	case b.Param > len(c.Params):
		return 0, false
	}
	v := c.Params[b.Param-1]
	if !v.Kind().IsInteger() {
		return 0, false
	}
	return v.Int(), v.Int() >= 0
}

// worthwhile reports whether the state may find the rows without reading the whole table. That is
// so if a condition limits the leading columns of the key or an index, or if the query only needs
// the first rows in an order that the state has.
func (r *stateRead) worthwhile(filtered bool) bool {
	if r.Limited() {
		return true
	}
	return r.most >= 0 && r.skip+r.most <= maxStateRows && (r.Ordered && len(r.order) > 0 || !filtered && len(r.order) == 0)
}

// compileItems compiles the items of the select list that are not plain columns.
func (r *stateRead) compileItems(c *call.Call) error {
	copied := false
	for i, n := range r.items {
		if r.places[i] >= 0 {
			continue
		}
		fixed, err := c.Fix(expr.ExactTexts(n, c.Params, r.table.Fields(), c.Fix))
		if err != nil {
			return errLeave
		}
		program, err := r.budget.Compile(fixed, r.table.Fields())
		if err != nil || program.Type().Kind == expr.Null {
			return errLeave
		}
		if err := program.Misread(); err != nil {
			return err
		}
		if !copied {
			r.programs, r.columns, copied = make([]*expr.Program, len(r.items)), slices.Clone(r.columns), true
		}
		r.programs[i] = program
		r.columns[i].Type = program.Type().String()
	}
	return nil
}

// run reads the rows, including the changes of a transaction. The error is errLeave if there are
// too many rows, or if the catalog has changed since the query was planned.
func (r *stateRead) run(ctx context.Context, m *materializer.Materializer, catalog uint64, changes *access.Pending) error {
	if len(r.Keys) == 1 && !changes.Has(r.Table) {
		return r.runOne(m, catalog)
	}
	v, err := m.View()
	if err != nil {
		return err
	}
	defer v.Close()
	if v.Catalog().Version() != catalog {
		return errLeave
	}
	if r.at = v.Position(); !m.IsWhole(r.Table, r.at) {
		return errLeave
	}
	return r.takeAll(ctx, changes.Rows(r.Path, v, len(r.order) > 0 && r.Ordered))
}

// takeAll adds rows to the result until it is complete, and sorts it if necessary.
func (r *stateRead) takeAll(ctx context.Context, rows access.Rows) error {
	if r.most == 0 {
		return nil
	}
	sorted := len(r.order) > 0 && r.Ordered
	for row, err := range rows {
		if err != nil {
			return err
		}
		if row.Cut && sorted {
			return errLeave
		}
		if r.looked++; r.looked%64 == 0 && ctx.Err() != nil {
			return ctx.Err()
		}
		if r.bytes += row.Row.Size(); r.looked > maxStateRows || r.bytes > maxStateBytes {
			return errLeave
		}
		if err := r.take(&row.Row); err != nil {
			return err
		}
		if r.complete() {
			break
		}
	}
	r.sort()
	return nil
}

// runOne reads the row of a single key, without a snapshot of the state.
func (r *stateRead) runOne(m *materializer.Materializer, catalog uint64) error {
	p, key, err := access.AddressOf(r.Table, r.Keys[0])
	if err != nil {
		return err
	}
	row, at, err := m.Row(r.Table, p, key)
	if m.Catalog().Version() != catalog {
		return errLeave
	}
	r.at = at
	if problem.Is(err, problem.KeyNotFound) || err == nil && r.complete() {
		return nil
	}
	if err != nil {
		return err
	}
	r.looked = 1
	if err := r.take(&row.Row); err != nil {
		return err
	}
	r.sort()
	return nil
}

// take adds a row to the result if it fulfils the condition.
func (r *stateRead) take(row *row.Row) error {
	if shown, err := r.seen.Evaluate(row); err != nil {
		return errLeave // over budget: DuckDB decides, as it does in a scan
	} else if !shown {
		return nil
	}
	over := r.budget.Over(row)
	if ok, err := r.filter.Match(over); err != nil {
		return errLeave // DuckDB may not evaluate this part, or reports the error in its own words
	} else if !ok {
		return nil
	}
	r.matched++
	if r.count || !r.sorted() && r.matched <= r.skip {
		return nil
	}
	out := stateRow{values: make([]expr.Value, len(r.items))}
	for i, place := range r.places {
		if place >= 0 {
			if out.values[i] = row.Column(place); !r.fits(out.values[i]) {
				return errLeave
			}
			continue
		}
		var err error
		if out.values[i], err = r.programs[i].Eval(over); err != nil {
			return errLeave
		}
		if r.bytes += out.values[i].Size(); r.bytes > maxStateBytes {
			return errLeave
		}
	}
	if r.sorted() {
		for _, o := range r.order {
			v := row.Column(o.Place)
			if !r.fits(v) {
				return errLeave
			}
			out.by = append(out.by, v)
		}
	}
	r.kept = append(r.kept, out)
	return nil
}

// fits reports whether the result has room for another value of a column.
func (r *stateRead) fits(v expr.Value) bool {
	r.room -= v.Size()
	return r.room >= 0
}

// sorted reports whether the rows have to be sorted after they were read.
func (r *stateRead) sorted() bool { return len(r.order) > 0 && !r.Ordered }

// complete reports whether further rows cannot change the result.
func (r *stateRead) complete() bool {
	return r.most >= 0 && !r.sorted() && int64(len(r.kept)) >= r.most
}

// sort sorts the rows if necessary, and then applies OFFSET and LIMIT.
func (r *stateRead) sort() {
	if !r.sorted() {
		return
	}
	slices.SortStableFunc(r.kept, func(a, b stateRow) int {
		for i, o := range r.order {
			if c := compareBy(o, a.by[i], b.by[i]); c != 0 {
				return c
			}
		}
		return 0
	})
	r.kept = r.kept[min(r.skip, int64(len(r.kept))):]
	if r.most >= 0 {
		r.kept = r.kept[:min(r.most, int64(len(r.kept)))]
	}
}

func compareBy(o access.Order, a, b expr.Value) int {
	c := expr.Compare(a, b)
	if a.IsNull() || b.IsNull() {
		if o.NullsFirst {
			return -c
		}
		return c // NULL is greatest
	}
	if o.Desc {
		return -c
	}
	return c
}

// way returns how the rows were found, as the metrics name it.
func (r *stateRead) way() string {
	switch {
	case r.Keys != nil:
		return "key"
	case r.Index != nil:
		return "index"
	}
	return "range"
}

// answered returns the number of rows in the result.
func (r *stateRead) answered() int {
	if r.count {
		return 1
	}
	return len(r.kept)
}

func (r *stateRead) answer(out result.Sink, cached string) error {
	if err := out.Begin(r.columns); err != nil {
		return err
	}
	if r.count {
		r.kept = []stateRow{{values: []expr.Value{expr.IntOf(expr.BigInt, r.matched)}}}
	}
	for _, row := range r.kept {
		if err := out.Row(row.values); err != nil {
			return err
		}
	}
	return out.End(result.Summary{RowCount: int64(len(r.kept)), Position: r.at, PlanCache: cached})
}
