package materializer

import (
	"context"
	"errors"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/eventstream"
	"kalamlog.dev/kalam/materializer/internal/rowop"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/mutation"
)

// Locks returns the node's lock manager, which all its Writers obey.
func (m *Materializer) Locks() *lock.Manager { return &m.locks }

// StartLocks starts the lock manager. peers is nil on a node that cannot have any.
func (m *Materializer) StartLocks(l *log.Log, w *Writer, peers lock.Peers) (stop func()) {
	return m.locks.Start(lock.Options{
		Log: l, Peers: peers, Epochs: lockEpochs{m, w}, Witnesses: lockEpochs{m, w},
		Related: func(id log.TableID) bool { return m.Catalog().HasForeignKeys(id) },
		Enabled: func() bool { return peers == nil || m.features.Active() >= feature.Transactions },
		Spread:  func() bool { return peers != nil && m.features.Active() >= feature.Conversions },
		Groups:  func() int { return m.Catalog().Groups() },
		Serves:  func(node log.NodeID, g log.GroupID) bool { return mayServe(l, node, g) },
	})
}

// mayServe is false if a node is known not to serve a group. Every known node serves the first one.
func mayServe(l *log.Log, node log.NodeID, g log.GroupID) bool {
	if g == 1 || node == l.Node() {
		return l.Placement().Served().Has(g)
	}
	serving, err := l.Placement().NodesWith(log.GroupSet(0).With(g))
	if err != nil || slices.Contains(serving, node) {
		return true
	}
	known, _ := l.Placement().NodesWith(log.CatalogGroup) // after an error, no node is known
	return !slices.Contains(known, node)
}

// awaitLocks waits for the pauses and the transactions that conflict with some batches.
func (w *Writer) awaitLocks(ctx context.Context, batches ...*mutation.Batch) (lock.Pass, error) {
	if w.locking == nil {
		return lock.Pass{}, nil
	}
	defining := w.definitionClaims(ctx, batches[0])
	before, guarded := w.locking.Catalog(), false
	paused := w.locking.locks.AwaitResume(ctx, w.monitor, batches)
	pass, err := w.locking.locks.Admit(ctx, batches, func() (all []lock.Claim) {
		all, guarded = append(all, defining...), true
		for _, b := range batches {
			all = append(all, w.locking.claimsOf(b)...)
		}
		return all
	}, defining...)
	if err != nil {
		return pass, err
	}
	fenced, err := w.awaitUnfenced(ctx, batches)
	if err == nil && (guarded || paused || fenced) && isRedefined(before, w.locking.Catalog(), batches) {
		err = errRedefined()
	}
	if err != nil {
		pass.Done(ctx)
		return lock.Pass{}, err
	}
	return pass, nil
}

func errRedefined() error {
	return problem.New(problem.Overloaded, "the table was altered before the write got its locks").NothingWritten().
		WithHint("try again").Because(ErrRedefined)
}

// ErrRedefined is the cause of the error of a write that must be planned again. A migration may have
// moved the data of the columns that it was planned for.
var ErrRedefined = errors.New("materializer: the table was altered")

func isRedefined(before, now *catalog.Catalog, batches []*mutation.Batch) bool {
	return slices.ContainsFunc(batches, func(b *mutation.Batch) bool {
		return slices.ContainsFunc(b.Mutations, func(m mutation.Mutation) bool {
			old, t := before.TableByID(m.Partition.Table), now.TableByID(m.Partition.Table)
			if old == nil || old.ID < catalog.FirstUserTable || old.Derived != nil || !m.Op.IsRowOp() || m.Op == mutation.Check {
				return false
			}
			if t != nil && t.OnlyGrownSince(m.Schema) && t.PresentsRowsAs(old) && !computes(&m) { // apply converts its values
				return false
			}
			return now.Outdates(before, old) || m.Schema != t.Schema().Version
		})
	})
}

// computes reports whether m assigns a value that is not a constant.
func computes(m *mutation.Mutation) bool {
	return slices.ContainsFunc(m.Set, func(set mutation.Assignment) bool {
		_, constant := set.Expr.(expr.Literal)
		return !constant
	})
}

// claimsOf returns the locks that b needs, whichever of its conditions hold when it is applied.
func (m *Materializer) claimsOf(b *mutation.Batch) (claims []lock.Claim) {
	c, constrained := m.Catalog(), false
	var t *catalog.Table
	for i := range b.Mutations {
		mu := &b.Mutations[i]
		if id := mu.Partition.Table; t == nil || t.ID != id {
			if t = c.TableByID(id); t == nil || id < catalog.FirstUserTable {
				t = nil
				continue
			}
			claims, constrained = append(claims, lock.OnTable(id, lock.KeyShare)), constrained || c.HasKeyConstraints(id)
		}
		if claim, ok := RowClaim(t, mu.Op, mu.Address()); ok && !neverMatches(mu) {
			claim.Mode = lock.NoKeyUpdate // a preview finds the rows that foreign keys depend on
			if mu.Op == mutation.Remove {
				claim.Mode = lock.Update
			}
			claims = append(claims, claim)
		}
	}
	if constrained {
		p := m.NewPreview(clock.Micros(clock.System{}))
		p.Commits = true
		p.Admit = func(more []lock.Claim) error {
			claims = append(claims, more...)
			return nil
		}
		_ = p.Add(b) // apply reports a refusal
	}
	return claims
}

// neverMatches holds for a mutation whose row a policy hides.
func neverMatches(m *mutation.Mutation) bool {
	where, constant := m.Where.(expr.Literal)
	return constant && m.Op != mutation.Upsert && where.Value.Kind() == datum.Bool && !where.Value.Bool()
}

// RowClaim returns the lock that an operation needs to change a row, if it needs one. The events of
// a stream share a lock.
func RowClaim(t *catalog.Table, op mutation.Op, at mutation.Address) (lock.Claim, bool) {
	if t.Kind == catalog.Events {
		_, stream, _ := eventstream.Counter(t.ID, []byte(at.Key))
		at.Key = string(stream)
	}
	c := lock.Claim{Address: at, Mode: lock.Update}
	if op == mutation.Patch || op == mutation.Upsert {
		c.Mode = lock.NoKeyUpdate
	}
	return c, op.IsRowOp() && op != mutation.Check && t.Kind != catalog.Stream && t.ID >= catalog.FirstUserTable
}

// IsPinned reports whether the commit of a transaction expects the row of m in the version that m has found.
// The position of a live query is saved without locks, so only the condition of m protects that row.
func IsPinned(m *mutation.Mutation) bool {
	return m.Partition.Table != catalog.SystemLiveQueries || m.Miss != mutation.Skip || m.Op != mutation.Patch && m.Op != mutation.Remove
}

// Claiming implements apply.Step.
func (s *step) Claiming() bool { return s.claiming }

// Claim implements apply.Step.
func (s *step) Claim(c lock.Claim) {
	if s.claiming {
		s.claims = append(s.claims, lock.OnTable(c.Partition.Table, lock.KeyShare), c)
	}
}

// claimRow claims the row on which the effect of m depends. As in PostgreSQL, a row that does not
// match is not locked, unless a large commit may have written it only in part.
func (s *step) claimRow(t *catalog.Table, m *mutation.Raw, e rowop.Effect) {
	c, ok := RowClaim(t, m.Op, mutation.Address{Partition: m.Partition, Key: string(m.Key)})
	if m.Op == mutation.Insert && e.Op == 0 {
		c.Mode = lock.KeyShare // waits for a deletion of the existing row
	}
	switch {
	case !ok:
	case e.Op != 0 || e.Refused != nil || m.Op == mutation.Insert:
		s.Claim(c)
	case !s.mayHaveSeenCommit(t.ID):
	case s.isOnDisk(): // it keeps the lock, and strengthening a shared one could deadlock
		s.Claim(c)
	default:
		s.Claim(lock.Claim{Address: c.Address, Mode: lock.Share})
	}
}

// mayHaveSeenCommit reports whether a preview may have read a table between the steps of a large transaction.
func (s *step) mayHaveSeenCommit(id log.TableID) bool {
	return s.m.all.board.MayHaveApplied(id, s.since)
}
