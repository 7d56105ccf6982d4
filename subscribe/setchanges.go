package subscribe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/policy"
)

// maxInterim is the number of changes to its subquery sets by which a subscription may lag without
// a reset.
const maxInterim = 128

var errInterimUnknown = errors.New("subscribe: the earlier sets of the policies are not known")

// setChange is a log entry that changed one of the subquery sets of a visibilityState.
type setChange struct {
	part      log.Part
	timestamp int64
}

// awaitState waits until the log covers the state's position, and returns that position. The state
// is committed first, so it may be slightly ahead.
func (r *Registry) awaitState(ctx context.Context) (log.Position, error) {
	view, err := r.options.Materializer.View()
	if err != nil {
		return log.Position{}, fmt.Errorf("open view: %w", err)
	}
	at := view.Position()
	if err := view.Close(); err != nil {
		return log.Position{}, fmt.Errorf("close view: %w", err)
	}
	return at, r.options.Log.Wait(ctx, at)
}

// setsUnchanged reports whether the sets of vs are unchanged from vs.checked to the end of the log.
// It reads the changes that the feeds have not published yet.
func (r *Registry) setsUnchanged(vs *visibilityState) bool {
	end := r.options.Log.Position()
	for _, rc := range vs.watches {
		from := vs.checked.Max(rc.position())
		if changes, err := r.setChanges(rc.query(), from, 0); err != nil || len(changes) > 0 {
			return false
		}
	}
	vs.checked = end
	return true
}

// setChanges returns the entries after a position that changed the set that q watches. It stops as
// soon as it has found more than limit.
func (r *Registry) setChanges(q *liveQuery, from log.Position, limit int) ([]setChange, error) {
	group, scratch := r.options.Log.GroupOf(log.Partition{Table: q.table.ID}), r.getBatch()
	defer r.putBatch(scratch)
	var found []setChange
	err := r.eachChange(q.table, from, func(c row.Change) bool {
		if len(found) > 0 && found[len(found)-1].part.Index == c.Index {
			return true
		}
		scratch.reset()
		rows, err := decodeRows(q.table, c)
		if err == nil {
			err = q.emit(scratch, rows, noCursor)
		}
		if err != nil || len(scratch.events) > 0 {
			found = append(found, setChange{log.Part{Group: group, Index: c.Index}, c.Timestamp})
		}
		return len(found) <= limit
	})
	return found, err
}

// setChangesSince returns, in order, the changes to sets that are not earlier than first, a change
// of another table. Entries of different Raft groups are ordered by their timestamps.
func (r *Registry) setChangesSince(sets []policy.Set, first row.Change) ([]setChange, error) {
	l := r.options.Log
	var all []setChange
	for _, set := range sets {
		q, err := watchQuery(set)
		if err != nil {
			return nil, err
		}
		t, group := set.Table, l.GroupOf(log.Partition{Table: set.Table.ID})
		from := log.PositionOf(log.Part{Group: group, Index: first.Index - 1})
		if group != l.GroupOf(first.Partition) {
			if from, err = l.PositionAtTime(t.ID, t.Partitions, first.Timestamp); err != nil {
				return nil, err
			}
		}
		changes, err := r.setChanges(q, from, maxInterim)
		if err != nil {
			return nil, err
		}
		all = append(all, changes...)
	}
	slices.SortStableFunc(all, func(a, b setChange) int {
		return cmp.Or(cmp.Compare(a.timestamp, b.timestamp), cmp.Compare(a.part.Index, b.part.Index))
	})
	if all = slices.Compact(all); len(all) > maxInterim {
		return nil, errInterimUnknown
	}
	return all, nil
}

// interimQueries returns the other forms that the query now has had for the caller of vs since the
// first change of its table after from. A row version from that interval may have been overwritten
// while one of those forms hid it. Stream rows are never overwritten, so a stream has no interim
// queries.
func (r *Registry) interimQueries(ctx context.Context, vs *visibilityState, now *liveQuery, from log.Position) ([]*liveQuery, error) {
	if len(vs.watches) == 0 || now.table.Kind == catalog.Stream {
		return nil, nil
	}
	first, err := r.firstChange(ctx, now.table, from)
	if err != nil || first == nil {
		return nil, err
	}
	past := policy.Past{Position: r.options.Log.Position(), Rights: r.options.Materializer.Catalog().Rights()}
	changes, err := r.setChangesSince(vs.sets, *first)
	if err != nil {
		return nil, err
	}
	var interim []*liveQuery
	for _, c := range slices.Backward(changes) {
		past.Position = withPart(past.Position, log.Part{Group: c.part.Group, Index: c.part.Index - 1})
		bound, err := vs.engine.Earlier(ctx, vs.caller, now.table, past)
		if err != nil {
			return nil, err
		}
		if r.missesChanges(vs, bound.Sets, *first) {
			return nil, errInterimUnknown
		}
		v := visibility{owner: vs.owner, policy: bound.Using, text: textOf(bound.Using)}
		if v.text == now.bound.text {
			continue
		}
		q, err := r.queries.withVisibility(now, now.table, v)
		if err != nil {
			return nil, err
		}
		if !slices.Contains(interim, q) {
			interim = append(interim, q)
		}
	}
	return interim, nil
}

// missesChanges reports whether an earlier set that vs does not have has changed since first. Such
// sets exist because the condition of a nested subquery depends on the values of other sets.
func (r *Registry) missesChanges(vs *visibilityState, earlier []policy.Set, first row.Change) bool {
	others := slices.DeleteFunc(slices.Clone(earlier), func(set policy.Set) bool {
		return slices.ContainsFunc(vs.sets, func(own policy.Set) bool { return sameSet(own, set) })
	})
	changes, err := r.setChangesSince(others, first)
	return err != nil || len(changes) > 0
}
