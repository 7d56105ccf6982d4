package write

import (
	"context"
	"math"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/restart"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/policy"
)

// rowLocker runs a query with a locking clause. The query also returns the keys of its rows, which
// are then locked. If one of them has changed meanwhile, the query runs again.
type rowLocker struct {
	*statement
	*Locking
	x      *Interactive
	tables []lockedTable
	wanted int  // LIMIT plus OFFSET, or noLimit
	held   bool // only rows that are already locked qualify
}

const noLimit = math.MaxInt32

type lockedTable struct {
	parse.LockedTable
	table *catalog.Table
	ends  []log.Offset // of its partitions before the query; a later version is a concurrent change
	may   policy.Bound
	busy  bool // another transaction has locked all its rows, and the query does not wait
}

// candidate is a row of the query, with the rows of tables from which it comes.
type candidate struct {
	values []datum.Value
	rows   []lockedRow
}

type lockedRow struct {
	mutation.Mutation // a Check
	of                *lockedTable
	claim             lock.Claim
}

// LockRows runs a locking query in an interactive transaction.
func (e *Engine) LockRows(ctx context.Context, st call.Statement, terms Terms, q *Locking) (out result.Table, warnings []string, _ error) {
	l := &rowLocker{statement: e.start(st, terms, nil), Locking: q, x: terms.Interactive()}
	offset, err := l.prepare(ctx)
	var found, locked []candidate
	for spare, done := l.firstSpare(), false; err == nil && !done; spare = l.nextSpare(spare, len(found)-len(locked)) {
		fetch := min(l.wanted+spare, noLimit)
		if out.Columns, found, err = l.find(ctx, fetch); err != nil {
			break
		}
		if locked, err = l.lockAll(ctx, found); err != nil || len(locked) < l.wanted && len(found) == fetch {
			continue
		}
		l.held, out.Rows = l.wanted == noLimit, nil
		err = e.Materializer.RetryAfterCommit(ctx, func() (err error) {
			done, err = l.pin(locked)
			return err
		})
		for _, c := range locked[min(offset, len(locked)):] {
			out.Rows = append(out.Rows, c.values)
		}
	}
	return out, sourceWarnings(l.statement), err
}

// A query fetches spare rows beyond its limit, in place of those that it cannot lock.
const (
	usualSpare = 8
	// maxExactSpare is the number of skipped rows up to which a query with effects evaluates no further ones.
	maxExactSpare = 256
)

func (l *rowLocker) firstSpare() int {
	if l.hasEffects {
		return 0
	}
	return usualSpare
}

// nextSpare returns the spare rows of the next attempt. The last one has passed over skipped rows.
func (l *rowLocker) nextSpare(spare, skipped int) int {
	if l.hasEffects && skipped <= maxExactSpare {
		return skipped
	}
	return min(2*max(spare, usualSpare), noLimit)
}

// prepare resolves and locks the tables, and evaluates LIMIT and OFFSET.
func (l *rowLocker) prepare(ctx context.Context) (offset int, err error) {
	for i, item := range l.Tables {
		t, err := l.tableAt(i)
		if err != nil {
			return 0, err
		}
		if t.Kind == catalog.Stream {
			return 0, problem.New(problem.Unsupported, "%s is a stream: its rows cannot be locked", t.QualifiedName()).At(item.Table.Position)
		}
		locked := lockedTable{LockedTable: item, table: t}
		if err := l.lockTable(ctx, &locked); err != nil {
			return 0, err
		}
		if altered(l.Catalog(l.Materializer), t) {
			return 0, restart.ErrCatalogChanged
		}
		l.tables = append(l.tables, locked)
	}
	if offset, err = l.rowCount(l.offset, 0); err == nil {
		l.wanted, err = l.rowCount(l.limit, noLimit)
	}
	if l.wanted = min(l.wanted+offset, noLimit); slices.ContainsFunc(l.tables, func(t lockedTable) bool { return t.busy && t.SkipLocked }) {
		l.wanted = 0
	}
	return offset, err
}

// lockTable precedes the row locks of t. With NOWAIT or SKIP LOCKED, it waits only for an exclusive lock.
func (l *rowLocker) lockTable(ctx context.Context, t *lockedTable) error {
	table := lock.OnTable(t.table.ID, lock.KeyShare)
	if !t.NoWait && !t.SkipLocked || !l.x.engine.canSpill() {
		return l.x.Locks.Lock(ctx, table)
	}
	claims, former := append([]lock.Claim{table}, l.keyClaims(t)...), l.x.Locks.Missing([]lock.Claim{table})
	err := l.x.Locks.Try(ctx, claims...)
	if err == nil && !l.x.Locks.Holds(table) {
		if err = l.x.Locks.Lock(ctx, lock.OnTable(t.table.ID, lock.Reference)); err == nil {
			err = l.x.Locks.Try(ctx, claims...)
		}
	}
	if t.busy = len(l.x.Locks.Missing(claims)) > 0; err != nil || t.busy {
		return err
	}
	return l.Materializer.AwaitFormerHolders(ctx, former)
}

// keyClaims returns what excludes a large transaction that references more rows of t than it locks.
func (l *rowLocker) keyClaims(t *lockedTable) []lock.Claim {
	if lock.Mode(t.Strength) != lock.Update || !l.x.engine.canSpill() {
		return nil
	}
	return []lock.Claim{l.x.Locks.LockingKeys(t.table.ID)}
}

func (l *rowLocker) rowCount(n expr.Node, absent int) (int, error) {
	if n == nil {
		return absent, nil
	}
	var err error
	v, plain := l.PlainValue(n)
	if !plain {
		v, err = l.Constant(n)
	}
	if err != nil || v.IsNull() {
		return absent, err
	}
	if v, err = datum.CastValue(v, datum.Type{Kind: datum.BigInt}); err == nil && v.Int() < 0 {
		err = problem.New(problem.OutOfRange, "LIMIT and OFFSET must not be negative")
	}
	return int(min(v.Int(), noLimit)), err
}

// find runs the query for up to limit rows.
func (l *rowLocker) find(ctx context.Context, limit int) (columns []result.Column, found []candidate, err error) {
	for i := range l.tables {
		if err := l.observe(ctx, &l.tables[i]); err != nil {
			return nil, nil, err
		}
	}
	q, err := l.queryFor(limit)
	if err != nil {
		return nil, nil, err
	}
	held := new(result.Buffer)
	if err = l.run(ctx, q, held); problem.Is(err, problem.Grouping) {
		err = problem.New(problem.Unsupported, "a locking clause is not allowed with aggregates")
	}
	if err != nil {
		return nil, nil, err
	}
	r := held.Tables[0]
	n := len(r.Columns) - q.keys
	found = make([]candidate, len(r.Rows))
	for i := 0; err == nil && i < len(found); i++ {
		found[i].values = r.Rows[i][:n]
		found[i].rows, err = l.rowsOf(r.Rows[i][n:])
	}
	return r.Columns[:n], found, err
}

func (l *rowLocker) observe(ctx context.Context, t *lockedTable) (err error) {
	if !t.busy {
		if err := l.Materializer.Readiness().AwaitCommit(ctx, t.table.ID); err != nil {
			return err
		}
	}
	t.ends = make([]log.Offset, t.table.Partitions)
	for p := range t.ends {
		if t.ends[p], err = l.Materializer.VisibleEnd(log.Partition{Table: t.table.ID, ID: log.PartitionID(p)}); err != nil {
			return err
		}
	}
	t.may, err = l.policies().For(ctx, l.Caller, t.table, identity.Update, l.Now)
	return err
}

// rowsOf converts the key columns of a result row. An outer join can leave them NULL.
func (l *rowLocker) rowsOf(keys []datum.Value) (rows []lockedRow, _ error) {
	for i := range l.tables {
		t := &l.tables[i]
		key := keys[:len(t.table.Schema().Key)]
		if keys = keys[len(key):]; key[0].IsNull() {
			continue
		}
		m, err := foundMutation(t.table, mutation.Check, key)
		if err == nil {
			err = l.checkOwner(t.table, key[0])
		}
		if err != nil {
			return nil, err
		}
		claim, _ := materializer.RowClaim(t.table, mutation.Patch, m.Address())
		claim.Mode = lock.Mode(t.Strength)
		rows = append(rows, lockedRow{m, t, claim})
	}
	return rows, nil
}

// lockAll locks candidates in order until it has as many as the query wants, and returns those.
func (l *rowLocker) lockAll(ctx context.Context, found []candidate) (locked []candidate, _ error) {
	if err := l.x.reserve(min(len(found), l.wanted), 0); err != nil {
		return nil, err
	}
	for len(found) > 0 && len(locked) < l.wanted {
		n := min(len(found), l.wanted-len(locked))
		next := slices.DeleteFunc(slices.Clone(found[:n]), l.excluded)
		found = found[n:]
		if err := l.lockSome(ctx, next); err != nil {
			return nil, err
		}
		for _, c := range next {
			if i := slices.IndexFunc(c.rows, l.unlocked); i < 0 {
				locked = append(locked, c)
			} else if t := c.rows[i].of; t.NoWait {
				return nil, problem.New(problem.LockNotAvailable, "a row of %s is locked by another transaction", t.table.QualifiedName())
			}
		}
	}
	return locked, nil
}

func (l *rowLocker) lockSome(ctx context.Context, candidates []candidate) error {
	var wait, try []lock.Claim
	for _, c := range candidates {
		for _, r := range c.rows {
			switch {
			case r.of.busy:
			case r.of.NoWait || r.of.SkipLocked:
				try = append(try, r.claim)
			default:
				wait = append(wait, r.claim)
			}
		}
	}
	for i := range l.tables { // after the rows, or a large transaction that holds one could not go on to lock all
		if t := &l.tables[i]; !t.busy {
			wait = append(wait, l.keyClaims(t)...)
		}
	}
	if err := l.x.Locks.Lock(ctx, wait...); err != nil {
		return err
	}
	return l.x.Locks.Try(ctx, try...)
}

func (l *rowLocker) unlocked(r lockedRow) bool { return r.of.busy || !l.x.Locks.Holds(r.claim) }

// excluded reports whether a candidate is new since the first run, or the policies for UPDATE hide it.
func (l *rowLocker) excluded(c candidate) bool {
	return slices.ContainsFunc(c.rows, func(r lockedRow) bool {
		if l.held && l.unlocked(r) {
			return true
		}
		if !r.of.may.Limited {
			return false
		}
		row, err := l.currentRow(r.of.table, &r.Mutation)
		if err != nil {
			return l.Isolation == nil // otherwise checkSnapshot fails
		}
		shown, err := r.of.may.Shows(&row.Row)
		return err != nil || !shown
	})
}

// pin makes the commit expect the versions of the locked rows, unless one is newer than the query.
func (l *rowLocker) pin(locked []candidate) (current bool, err error) {
	var checks []mutation.Mutation
	var traced int
	current = true
	for _, c := range locked {
		for _, r := range c.rows {
			if l.Changes().Changed(r.Address()) {
				continue
			}
			if err := l.checkSnapshot(&r); err != nil {
				return false, err
			}
			if r.Version, err = l.Materializer.VersionAt(r.Address()); err != nil || r.Version == problem.NoVersion {
				l.held = false // the row may have got another key
				return false, err
			}
			if r.claim.Mode == lock.KeyShare { // others may still update the row
				r.Version = mutation.AnyVersion
			} else if r.Version >= int64(r.of.ends[r.Partition.ID]) {
				gone, _ := l.deletedSince(r.Address(), r.of.ends[r.Partition.ID], &traced) // true after an error
				current, l.held = false, l.held && !gone
			}
			r.Miss = mutation.Refuse
			checks = append(checks, r.Mutation)
		}
	}
	if !current {
		return false, nil
	}
	l.x.Locks.Relies = l.x.Locks.Relies || len(checks) > 0
	l.Changes().Expect(checks...)
	return true, l.x.count(checks...)
}
