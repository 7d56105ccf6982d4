package derived

import (
	"context"
	"hash/maphash"
	"maps"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read/access"
	"kalamlog.dev/kalam/query/write"
)

// A view with manual refresh should have the rows as of its statement, but is built after the commit.
// The statement therefore runs the query for its errors, and the commit checks that the result stands.

var digestSeed = maphash.MakeSeed()

// rehearse runs the query of a view with manual refresh in the transaction that will build it.
func (s *Definer) rehearse(ctx context.Context, name parse.TableName) (err error) {
	tx := s.Transaction()
	t := tx.Catalog().TableNamed(s.NamespaceOf(name), name.Name)
	if t == nil || t.Derived == nil || t.Derived.Next == nil || t.Derived.Next.Refresh != catalog.ManualRefresh {
		return nil
	}
	r := write.Refresh{View: t.ID, Now: s.Now, Sources: sourceChanges(tx.Changes(), t)}
	r.Digest, err = s.digest(ctx, tx, t, r.Now)
	tx.Refreshes = append(tx.Refreshes, r)
	return err
}

// CheckRefreshes precedes the commit of tx. It fails if tx has changed the result of a view's query
// since it last refreshed that view.
func (s *Definer) CheckRefreshes(ctx context.Context, tx *write.Interactive) error {
	seen := map[log.TableID]bool{}
	for _, r := range slices.Backward(tx.Refreshes) {
		t := tx.Catalog().TableByID(r.View)
		if seen[r.View] || t == nil || t.Derived.Next == nil || t.Derived.Next.Refresh != catalog.ManualRefresh {
			continue
		}
		seen[r.View] = true
		if maps.Equal(r.Sources, sourceChanges(tx.Changes(), t)) {
			continue
		}
		digest, err := s.digest(ctx, tx, t, r.Now)
		if err != nil {
			return err
		}
		if digest == 0 || digest != r.Digest {
			return problem.New(problem.Unsupported, "a transaction cannot change the sources of the materialized view %s after creating or refreshing it", t.QualifiedName()).
				WithHint("the view is built at COMMIT; refresh it after the last write, or write in a later transaction")
		}
	}
	return nil
}

// digest hashes the result of the next query of t, in any order. It returns 0 if a transaction cannot
// run the query, for example because it reads another view that awaits the commit.
func (s *Definer) digest(ctx context.Context, tx *write.Interactive, t *catalog.Table, now int64) (uint64, error) {
	sum, v := uint64(1), tx.Catalog().RefreshedQuery(t, t.Derived.Next)
	v.Query = parse.WholeNumbers(v.Query)
	c := call.Call{Now: now, IDs: s.IDs, Quota: s.Quota, CatchUp: s.CatchUp, Definitions: tx}
	err := s.Reads.RunAsOwner(ctx, c, tx.Catalog(), v, t.Derived.Next, tx.Changes(), result.Rows(func(values []datum.Value) error {
		var h maphash.Hash
		h.SetSeed(digestSeed)
		for _, value := range values {
			maphash.WriteComparable(&h, value.IsNull())
			maphash.WriteComparable(&h, maphash.String(digestSeed, value.String()))
		}
		sum += h.Sum64()
		return nil
	}))
	switch p := problem.As(err); {
	case err == nil || p == nil || ctx.Err() != nil:
		return sum, err
	case p.Code == problem.Unsupported:
		return 0, nil
	case s.mayRefreshAs(v.Owner) != nil: // the message can quote source rows
		return 0, problem.New(p.Code, "%s cannot be built: %s", t.QualifiedName(), hiddenCause)
	}
	return 0, err
}

// sourceChanges counts the changes of a transaction to each table that affects the next query of view.
func sourceChanges(changes *access.Pending, view *catalog.Table) map[log.TableID]int {
	c, counts := changes.Catalog(), map[log.TableID]int{}
	for tables := Reach(c, view.Derived.Next).Tables; len(tables) > 0; tables = tables[1:] {
		t := tables[0]
		switch _, seen := counts[t.ID]; {
		case seen:
		case t.Derived != nil:
			counts[t.ID] = 0
			if g := t.Derived.Generations()[0]; g.Refresh == 0 {
				tables = append(tables, Reach(c, g).Tables...)
			} else if t.IsPrivate() {
				counts[t.ID] = int(t.Derived.Last)
			}
		case t.Kind == catalog.Stream:
			counts[t.ID] = changes.Count(t)
		default:
			counts[t.ID] = changes.Effects(t)
		}
	}
	return counts
}
