package write

import (
	"cmp"
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/constraint"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/write/returning"
)

// MERGE and ON CONFLICT DO UPDATE can set the primary key. Apply cannot patch a key, so the
// statement evaluates the patch on the current row, and expects the version of that row.

// mayMove reports whether a column is part of a key that such a statement may set.
func mayMove(t *catalog.Table, column string) bool {
	place, ok := t.Schema().Column(column)
	return ok && t.Kind != catalog.Events && column != catalog.KeyColumn && t.Schema().IsKey(place) && column != catalog.UserColumn
}

func evaluateOn(t *catalog.Table, n expr.Node, r *row.Row) (datum.Value, error) {
	program, err := expr.CompileStored(n, t.Fields())
	if err != nil {
		return datum.Value{}, err
	}
	return program.Eval(r)
}

// patched returns the mutation that writes the result of a patch of the row old.
func (m *mover) patched(t *catalog.Table, patch mutation.Mutation, old *row.Row) (mutation.Mutation, error) {
	for i := range m.row {
		m.row[i], m.set[i] = old.Column(i), true
	}
	for _, a := range patch.Set {
		c := m.schema.Columns[a.Column]
		if c.Generated != nil {
			continue
		}
		v, err := evaluateOn(t, a.Expr, old)
		if err == nil {
			m.row[a.Column], err = (&searcher{statement: m.statement, table: t, mover: m}).computedValue(c, v)
		}
		if err != nil {
			return patch, err
		}
	}
	if err := m.checkOwner(t, m.row[m.schema.Key[0]]); err != nil {
		return patch, err
	}
	patch.Op, patch.Set, patch.Where = mutation.Remove, nil, nil
	next, err := m.draft(patch)
	if err != nil {
		err = rejection.RedactDraft(m.Catalog(m.Materializer), m.Caller, t, err)
	}
	return next, err
}

// complete adds the pending removals to b, and returns it. m may be nil.
func (m *mover) complete(b *proposal) *proposal {
	if m != nil {
		b.Mutations, b.silent = slices.Concat(m.leaving(), b.Mutations), len(m.left)
		b.links, b.moves, b.found, b.searched = m.links(b.Mutations), true, true, true
		m.reset()
	}
	return b
}

func (m *mover) reset() {
	if m != nil {
		m.left = nil
		clear(m.targets)
	}
}

// moved converts a mutation of MERGE that sets the key.
func (m *merger) moved(patch mutation.Mutation) (mutation.Mutation, error) {
	if m.fires != nil || !slices.ContainsFunc(patch.Set, func(a mutation.Assignment) bool { return m.schema.IsKey(a.Column) }) {
		return patch, nil
	}
	old, err := m.currentRow(m.table, &patch)
	if problem.Is(err, problem.KeyNotFound) { // the write finds the conflict
		patch.Op, patch.Set, patch.Moved = mutation.Remove, nil, true
		return patch, nil
	}
	if err != nil {
		return patch, err
	}
	return m.mover.patched(m.table, patch, &old.Row)
}

// mayMoveRows reports whether the statement needs runMoving. BY NAME resolves its clauses only later.
func (in *inserter) mayMoveRows() bool {
	return in.mover != nil || in.ByName && slices.ContainsFunc(in.Update, func(set parse.Set) bool { return mayMove(in.table, set.Column) })
}

// runMoving runs an INSERT whose DO UPDATE sets the key. It tries again after a duplicate, which a
// concurrent insertion may have caused.
func (in *inserter) runMoving(ctx context.Context, fresh func() (*inserter, error), ret *returning.Clause) error {
	if ret.ReadsXmax() && slices.ContainsFunc(in.Update, func(set parse.Set) bool { return mayMove(in.table, set.Column) && !in.keepsKey(set) }) {
		return problem.New(problem.Unsupported, "xmax is not supported if DO UPDATE sets the primary key")
	}
	attempt := func(ctx context.Context) error {
		next, err := fresh()
		if err != nil {
			return err
		}
		next.may = in.may
		if next.allowed, err = in.policies().Conflicts(ctx, in.Caller, in.table, in.Now); err != nil {
			return err
		}
		if err := next.draft(ctx); err != nil {
			return err
		}
		next.batch.found = true
		return in.propose(ctx, in.table, next.mover.complete(next.batch), ret)
	}
	err := in.repeat(ctx, in.table, attempt)
	if problem.Is(err, problem.DuplicateKey) && !in.isLarge() {
		return in.repeat(ctx, in.table, attempt)
	}
	return err
}

// addMoving adds an insertion to the batch, or the change of the row with which it conflicts.
func (in *inserter) addMoving(m mutation.Mutation, values []datum.Value) error {
	at, possible := in.conflicting(m)
	patch, err := in.update.patch(at, values)
	if err = cmp.Or(err, in.checkOnce(&m)); err != nil {
		return err
	}
	old, err := in.currentRow(in.table, &at)
	if err != nil && !problem.Is(err, problem.KeyNotFound) {
		return err
	}
	in.batch.probes = in.Conflict != nil
	if possible && err == nil {
		if err := in.allowed.Check(m.Row, &old.Row); err != nil {
			return err
		}
		if holds, err := in.satisfies(patch.Where, &old.Row); !holds {
			return err
		}
		patch.Version, patch.Miss = int64(old.Version), mutation.Refuse
		if m, err = in.mover.patched(in.table, patch, &old.Row); err != nil {
			return err
		}
	}
	in.batch.Mutations, in.batch.twice = append(in.batch.Mutations, m), errConflictTwice
	in.bytes += len(at.Key) + len(m.Key) + len(m.Row)
	return nil
}

func (in *inserter) satisfies(where expr.Node, r *row.Row) (bool, error) {
	if where == nil {
		return true, nil
	}
	v, err := evaluateOn(in.table, where, r)
	return err == nil && !v.IsNull() && v.Bool(), err
}

// conflicting returns insert with the address of the only row that can conflict with it, if any can.
// The write repeats the errors of the preview.
func (in *inserter) conflicting(insert mutation.Mutation) (_ mutation.Mutation, possible bool) {
	if len(in.arbiter.Keys) == 0 {
		return insert, true
	}
	b := mutation.Batch{Caller: in.Caller.Name, Mutations: []mutation.Mutation{constraint.Arbiter{Keys: in.arbiter.Keys}.Mutation(&insert), insert}}
	p, err := in.tryBatch(&b)
	if err != nil || p.Applied[1].Done {
		return insert, false
	}
	p.PinOutcome(b.Mutations, 0)
	return b.Mutations[1], true
}

// tryBatch previews b after the changes of the transaction, if there is one.
func (s *statement) tryBatch(b *mutation.Batch) (*materializer.Preview, error) {
	if s.Changes() == nil {
		p := s.Materializer.NewPreview(s.Now)
		return p, p.Add(b)
	}
	earlier, err := s.Changes().Preview()
	if err != nil {
		return nil, err
	}
	admit := earlier.Admit
	earlier.Admit = nil // the write takes the locks
	defer func() { earlier.Admit = admit }()
	return earlier.Try(b)
}
