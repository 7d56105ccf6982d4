package policy

import (
	"context"
	"crypto/sha256"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/row"
)

// A write binds its policies first and reads its rows afterwards. It may use these rows only if the
// results of the policies' subqueries were valid all the time, which the log of their tables tells.

// maxRebinds is how often a write begins before it fails because its policies' subqueries change.
const maxRebinds = 100

// Repeat calls attempt until it reports that the results of the subqueries were valid throughout.
// The error is that of ctx, or a *problem.Error Serialization.
func Repeat(ctx context.Context, attempt func() (valid bool)) error {
	for range maxRebinds {
		if attempt() {
			return nil
		}
		if err := ctx.Err(); err != nil {
			return err
		}
	}
	return problem.New(problem.Serialization, "the table, its rights or rows that its policies had read were changed by others each of %d times", maxRebinds).
		WithHint("try again")
}

// Valid reports whether the subqueries that have read sets have allowed at least as much at every
// position since. Changes of rows or columns that they do not select do not count. It reports
// false if the changes cannot be read.
func (e *Engine) Valid(ctx context.Context, sets []Set) bool {
	if e.Current(&Bound{Sets: sets}) {
		return true
	}
	v, err := e.state.View()
	if err != nil {
		return false
	}
	defer v.Close()
	if e.log.Wait(ctx, v.Position()) != nil { // the state has a change before the log shows it
		return false
	}
	b := &binding{Engine: e, ctx: ctx, view: v}
	// Without a strict subquery, a new value can only allow more.
	strict := slices.ContainsFunc(sets, func(s Set) bool { return s.read.strict })
	for _, s := range sets {
		ends, err := b.ends(s.Table)
		if err != nil {
			return false
		}
		harmless := func(c row.Change) bool { return s.read.survives(&c, strict) }
		for i, end := range ends {
			if !b.eachChange(log.Partition{Table: s.Table.ID, ID: log.PartitionID(i)}, s.ends[i], end, harmless) {
				return false
			}
		}
	}
	return true
}

// survives reports whether a change removes no value from the result of q and, if strict, adds none.
func (q *subquery) survives(c *row.Change, strict bool) bool {
	before, after := *q, *q
	before.found, after.found = newFound(), newFound()
	if !before.change(c.Old, 1) || !after.change(c.New, 1) {
		return false
	}
	return before.found.same(&after.found) || !strict && before.found.rows == 0
}

// basis has the sets that the writes of a transaction rely on: the earliest of each subquery.
type basis struct {
	sets  []Set
	known map[subqueryKey]bool
}

// basisKey is the key of the basis in the Memo of a transaction.
type basisKey struct{}

// subqueryKey identifies a subquery.
type subqueryKey struct {
	table  log.TableID
	strict bool
	first  bool // its tuples include NULL
	schema uint32
	nodes  [sha256.Size]byte // hash of the condition and the columns
}

func (q *subquery) key() subqueryKey {
	text := expr.SQL(expr.Array{Elems: append([]expr.Node{q.where}, q.columns...)})
	return subqueryKey{q.of.ID, q.strict, q.first != nil, q.of.Schema().Version, sha256.Sum256([]byte(text))}
}

// relyOn adds sets to the basis of the engine's transaction.
func (e *Engine) relyOn(sets []Set) {
	if len(sets) == 0 {
		return
	}
	b, ok := e.changes.Memo[basisKey{}].(*basis)
	if !ok {
		b = &basis{known: map[subqueryKey]bool{}}
		e.changes.Memo[basisKey{}] = b
	}
	for _, s := range sets {
		if key := s.read.key(); !b.known[key] {
			b.known[key], b.sets = true, append(b.sets, s)
		}
	}
}

// TransactionValid is Valid for all that Guard has read in the engine's transaction.
func (e *Engine) TransactionValid(ctx context.Context) bool {
	b, ok := e.changes.Memo[basisKey{}].(*basis)
	return !ok || e.Valid(ctx, b.sets)
}
