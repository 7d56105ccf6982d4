package materializer

import (
	"context"
	"iter"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// CheckOwners refuses mutations that would give a dropped user a row in a user table of c, because a
// late worker could otherwise undo an erasure. The cause of the error is a *rejection.Refusal.
//
// The users of identity providers are not stored, so a name without a role is valid unless it is
// recorded as dropped. Even then it is valid if such a user has taken it: the caller of ctx has a
// token with that name, or the name has rows, which a user cannot have when it is dropped.
func (m *Materializer) CheckOwners(ctx context.Context, c *catalog.Catalog, mutations []mutation.Mutation) error {
	k := ownerCheck{state: m, catalog: c}
	return k.add(ctx, mutations)
}

// ownerCheck is CheckOwners for the successive parts of one transaction.
type ownerCheck struct {
	state   *Materializer
	catalog *catalog.Catalog
	valid   string          // the last owner
	created map[string]bool // the roles that the transaction has written
}

func (k *ownerCheck) add(ctx context.Context, mutations []mutation.Mutation) error {
	var t *catalog.Table
	for i := range mutations {
		m := &mutations[i]
		if m.Op != mutation.Insert && m.Op != mutation.Upsert {
			continue
		}
		if t == nil || t.ID != m.Partition.Table {
			t = k.catalog.TableByID(m.Partition.Table)
		}
		if t == nil || t.Kind != catalog.User && t.ID != catalog.SystemRoles {
			continue
		}
		first, _, ok := row.CutKeyColumn(datum.Type{Kind: datum.Text}, m.Key)
		if !ok || first.Str() == k.valid || k.created[first.Str()] {
			continue
		}
		name := first.Str()
		if t.ID == catalog.SystemRoles {
			if k.created == nil {
				k.created = map[string]bool{}
			}
			k.created[name] = true
			continue
		}
		dropped, err := k.state.isDropped(ctx, k.catalog, name)
		if err != nil {
			return err
		}
		if dropped {
			return problem.New(problem.ForeignKey, "%s cannot get a row for the user %q, who was dropped", t.QualifiedName(), name).
				WithHint("discard the row, or create the user again").Because(&rejection.Refusal{Mutation: i, Version: problem.NoVersion})
		}
		k.valid = name
	}
	return nil
}

func (m *Materializer) isDropped(ctx context.Context, c *catalog.Catalog, name string) (bool, error) {
	if c.Rights().Exists(name) && !c.Rights().IsStandard(name) {
		return false, nil
	}
	caller, _ := identity.FromContext(ctx)
	if user := caller.SignedIn(); user.Name == name && user.Login.Foreign && user.Login.Claims != "" {
		return false, nil
	}
	if recorded, _, err := m.Credential(ddl.DroppedRoleKey(name)); recorded == "" || err != nil {
		return false, err
	}
	found, err := m.hasRowsOf(name)
	return !found, err
}

// hasRowsOf reports whether a user has a committed row in any user table that this node serves.
func (m *Materializer) hasRowsOf(user string) (bool, error) {
	prefix, err := row.AppendKeyColumn(nil, datum.TextOf(user))
	if err != nil {
		return false, err
	}
	v, err := m.View()
	if err != nil {
		return false, err
	}
	defer v.Close()
	for _, t := range v.Catalog().Tables() {
		if t.Kind != catalog.User || t.Derived != nil || !v.Serves(t.ID) {
			continue
		}
		for p := range t.Partitions {
			for _, err := range v.Scan(t, log.PartitionID(p), storage.Range{Start: prefix, End: storage.After(prefix)}) {
				return true, err
			}
		}
	}
	return false, nil
}

// checkOwners is part of the authorization of every client's batch. DROP USER is a revocation, so apply
// rejects a batch that was checked before it.
func (w *Writer) checkOwners(ctx context.Context, mutations []mutation.Mutation) error {
	if w.locking == nil {
		return nil
	}
	return w.locking.CheckOwners(ctx, w.catalog(), mutations)
}

// journalOfOwners applies checkOwners to the mutations of a large transaction.
func (w *Writer) journalOfOwners(ctx context.Context, journal iter.Seq2[[]mutation.Mutation, error]) iter.Seq2[[]mutation.Mutation, error] {
	return func(yield func([]mutation.Mutation, error) bool) {
		k := ownerCheck{state: w.locking, catalog: w.catalog()}
		for ms, err := range journal {
			if err == nil {
				err = k.add(ctx, ms)
				if p := problem.As(err); p != nil {
					err = p.Because(nil) // its position is not one in the transaction
				}
			}
			if !yield(ms, err) {
				return
			}
		}
	}
}
