package write

import (
	"context"
	"errors"
	"math"
	"slices"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/restart"
	"kalamlog.dev/kalam/query/plan/predicate"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/read"
	"kalamlog.dev/kalam/query/read/access"
	"kalamlog.dev/kalam/query/read/exec"
	"kalamlog.dev/kalam/query/write/compiled"
	"kalamlog.dev/kalam/query/write/returning"
)

// maxExpressionBytes bounds the encoded expressions of a batch while it is built, because each
// mutation has its own copy of them. The log takes no larger batch.
const maxExpressionBytes = 16 << 20

// changer proposes a mutation for each row that a condition selects.
type changer struct {
	*statement
	table     *catalog.Table
	filter    compiled.Filter // part of the mutations, and evaluated again when they are applied
	expect    expectation
	returning *returning.Clause
	mutation  func(address mutation.Mutation) (mutation.Mutation, error)

	batch *proposal
	bytes int
	seen  policy.Bound // which rows the caller sees

	expressions int           // size of those in batch, in bytes
	search      *meter.Budget // of filter, for all rows
	versions    []log.Offset  // of the found rows in batch
	searches    int           // that have ended with errVanished
	traced      int           // changes that deletedSince has read after the last search
	stepwise    bool          // the found rows are written in several steps
	ends        []log.Offset  // of the table when a large statement searched it
	looked      int           // number of rows that were searched
}

func (c *changer) run(ctx context.Context) error {
	c.batch = c.statement.batch()
	left := predicate.Limited(c.table, c.filter.Limits, c.Restricted())
	keys, fixed := left.Keys()
	if err := c.expect.check(fixed && len(keys) <= 1); err != nil {
		return err
	}
	if c.expect.given && len(keys) == 0 && c.table.IsQueue() { // such as _job = NULL
		return checkLeaseFree(c.table, c.Text)
	}
	if fixed && (c.Isolation == nil || c.expect.given || len(keys) == 0) {
		c.Usage.Read("key", int64(len(keys)))
		return c.byKey(ctx, keys, left.NeedsRecheck())
	}
	err := c.bySearch(ctx, left)
	for errors.Is(err, errVanished) {
		c.searches, c.traced = c.searches+1, 0
		c.discard()
		c.reset()
		err = c.bySearch(ctx, left)
	}
	return err
}

// reset begins the next batch.
func (c *changer) reset() {
	c.batch, c.versions, c.bytes, c.expressions = c.statement.batch(), nil, 0, 0
}

// byKey proposes the mutations of all keys at once, without reading the rows.
func (c *changer) byKey(ctx context.Context, keys [][]datum.Value, evaluate bool) error {
	c.blind = true
	for _, key := range keys {
		m, err := c.table.KeyMutation(mutation.Patch, key)
		if err != nil {
			return err
		}
		if err := c.add(m, evaluate); err != nil {
			return err
		}
		if err := c.makeRoom(false); err != nil {
			return err
		}
	}
	return c.propose(ctx, c.table, c.batch, c.returning)
}

func (c *changer) add(address mutation.Mutation, evaluate bool) error {
	address.Miss = mutation.Skip
	m, err := c.mutation(address)
	if err != nil {
		return err
	}
	if !evaluate {
		m.Where = nil
	}
	c.batch.Mutations = append(c.batch.Mutations, c.expect.expect(m))
	c.bytes += len(m.Key) + 64
	c.expressions += m.ExpressionSize()
	return nil
}

// makeRoom sets the batch aside if it is full.
func (c *changer) makeRoom(oversized bool) error {
	full, err := c.isFull(len(c.batch.Mutations), c.bytes/2, oversized || c.expressions > maxExpressionBytes) // bytes counts each row twice
	if !full {
		return err
	}
	defer c.reset()
	return c.setAside(c.batch, nil)
}

// searchAllowance returns the budget of a search. It can be cancelled, so the number of rows has no
// limit.
func searchAllowance() meter.Allowance {
	a := meter.AllowanceOf(meter.DefaultSteps)
	a.MaxSteps = math.MaxInt64
	return a
}

// bySearch finds the rows in a view of the state and proposes their mutations.
func (c *changer) bySearch(ctx context.Context, left *predicate.Rows) error {
	if err := c.CatchUp.Wait(ctx); err != nil {
		return err
	}
	if err := c.Changes().Settle(); err != nil {
		return err
	}
	w := &writing{statement: c.statement, table: c.table, returning: c.returning}
	c.stepwise = c.Steps && c.Once.Key == "" && c.Transaction == nil
	if err := c.scan(ctx, left, w); err != nil {
		return err
	}
	if err := c.awaitFound(ctx, w); err != nil {
		return err
	}
	if w.sum.Batches == 0 {
		if c.returnsInOrder(c.returning) && !c.isLarge() {
			slices.SortFunc(c.batch.Mutations, compareAcrossPartitions)
		}
		return c.propose(ctx, c.table, c.batch, c.returning)
	}
	if err := c.flush(ctx, w); err != nil {
		return err
	}
	return w.end(ctx)
}

// scan passes the rows that may match to found.
func (c *changer) scan(ctx context.Context, left *predicate.Rows, w *writing) error {
	v, err := c.view(ctx)
	if err != nil {
		return err
	}
	defer v.Close()
	if c.permit.Outdated() || altered(c.Catalog(v), c.table) {
		return restart.ErrCatalogChanged
	}
	c.search, c.batch.found = meter.NewBudget(searchAllowance()), true
	paths, before := c.pathsTo(ctx, c.Catalog(v), left), c.looked
	defer func() { recordSearch(c.Usage, paths[0], left, int64(c.looked-before)) }()
	for row, err := range c.Changes().RowsOnAny(paths, v) {
		if err != nil {
			return err
		}
		if err := c.found(ctx, w, row.Partition, row.KeyedRow); err != nil {
			return err
		}
	}
	if c.isLarge() {
		c.ends, err = c.table.Ends(v.End)
	}
	return err
}

// plannedPaths returns read.PathsTo for the condition, from the plan of an earlier execution if possible.
func (c *changer) plannedPaths(ctx context.Context, in *catalog.Catalog, rows *predicate.Rows) []*access.Path {
	params, kept := c.filter.Inputs()
	if !kept {
		return read.PathsTo(ctx, in, rows, c.filter.Where)
	}
	// rows has the prefix of a pattern, which suffices for a plain index.
	where := func() expr.Node { return c.filter.Template(len(c.table.ComputingIndexes()) > 0) }
	paths, planned := c.kept.search.PathsTo(ctx, in, rows, params, where)
	if planned {
		c.Compilations.Add(1)
	}
	return paths
}

// withinPolicies replaces paths that scan all of t, if the policies select a range such as a tenant's.
func (s *statement) withinPolicies(ctx context.Context, in *catalog.Catalog, t *catalog.Table, seen *policy.Bound, where expr.Node, paths []*access.Path) []*access.Path {
	if !seen.Limited || access.AreLimited(paths) {
		return paths
	}
	where = seen.Narrow(where)
	if narrow := read.PathsTo(ctx, in, predicate.Of(t, where, s.Restricted()), where); len(narrow) > 0 && access.AreLimited(narrow) {
		return narrow
	}
	return paths
}

// view returns a view of the state, and sets c.seen to the rows that the caller sees in it.
func (c *changer) view(ctx context.Context) (v *materializer.View, err error) {
	if c.Isolation != nil {
		return c.snapshot(ctx)
	}
	if changing := policy.Repeat(ctx, func() bool {
		if c.seen, err = c.policies().For(ctx, c.Caller, c.table, identity.Select, c.Now); err != nil {
			return true
		}
		if v, err = c.Materializer.WholeView(ctx, c.table.ID); err != nil || c.Policies.Valid(ctx, c.seen.Sets) {
			return true
		}
		v.Close()
		return false
	}); changing != nil {
		return nil, changing
	}
	return v, err
}

// rowsPerYield is the number of rows between two calls of admission.Yield.
const rowsPerYield = 64

func (c *changer) found(ctx context.Context, w *writing, p log.PartitionID, row materializer.KeyedRow) error {
	if c.looked++; c.looked%rowsPerYield == 0 && admission.Yield(ctx) != nil {
		return ctx.Err()
	}
	if shown, err := c.seen.Shows(&row.Row); !shown {
		return err
	}
	if ok, err := c.filter.Match(c.search, &row.Row); err != nil || !ok {
		return err
	}
	address := mutation.Mutation{
		Op: mutation.Patch, Schema: c.table.Schema().Version, Version: mutation.AnyVersion,
		Partition: log.Partition{Table: c.table.ID, ID: p}, Key: row.Key,
	}
	if err := c.add(address, c.filter.Where != nil); err != nil {
		return err
	}
	c.versions = append(c.versions, row.Version)
	c.bytes += 2 * row.Row.Size()
	if !c.stepwise {
		n := len(c.batch.Mutations)
		if err := c.collected.count(n, c.bytes/2); err != nil {
			return err
		}
		return c.makeRoom(n > maxAtomicRows || c.bytes > maxAtomicBytes)
	}
	if len(c.batch.Mutations) < maxStepRows && c.bytes+c.expressions < maxStepBytes {
		return nil
	}
	return c.flush(ctx, w)
}

// flush writes the batch as a step, unless it is empty.
func (c *changer) flush(ctx context.Context, w *writing) error {
	if len(c.batch.Mutations) == 0 {
		return nil
	}
	defer c.reset()
	return w.step(ctx, c.batch)
}

// recordSearch records how UPDATE or DELETE has found its rows.
func recordSearch(u *call.Usage, path *access.Path, where *predicate.Rows, rows int64) {
	switch {
	case u == nil:
	case path.Keys != nil:
		u.Read("key", rows)
	case path.Index != nil:
		u.Read("index", rows)
	case path.Limited():
		u.Read("range", rows)
	default:
		u.Read("scan", rows)
		u.MissingIndex = exec.IndexFor(where)
	}
}
