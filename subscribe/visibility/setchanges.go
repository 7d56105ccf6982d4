package visibility

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/subscribe/compiled"
)

// maxInterim is the number of changes to its subquery sets by which a subscription may lag without
// a reset.
const maxInterim = 128

var errInterimUnknown = errors.New("subscribe: the earlier sets of the policies are not known")

// setChange is a log entry that changed one of the subquery sets of a State.
type setChange struct {
	part      log.Part
	timestamp int64
}

// SetsUnchanged reports whether the sets of vs are unchanged from vs.checked to the end of the log.
// It reads the changes that the feeds have not published yet.
func (vs *State) SetsUnchanged() bool {
	end := vs.node.Log.Position()
	for _, rc := range vs.watches {
		from := vs.checked.Max(rc.Position())
		if changes, err := vs.setChanges(rc.Query(), from, 0); err != nil || len(changes) > 0 {
			return false
		}
	}
	vs.checked = end
	return true
}

// setChanges returns the entries after a position that changed the set that q watches. It stops as
// soon as it has found more than limit.
func (vs *State) setChanges(q *compiled.Query, from log.Position, limit int) ([]setChange, error) {
	group, scratch := vs.node.Log.TableGroup(q.Table.ID), vs.node.Batches.Get()
	defer vs.node.Batches.Put(scratch)
	var found []setChange
	err := vs.node.Log.EachChange(q.Table, from, func(c row.Change) bool {
		if len(found) > 0 && found[len(found)-1].part.Index == c.Index {
			return true
		}
		scratch.Reset()
		rows, err := compiled.Decode(q.Table, c)
		if err == nil {
			err = q.Emit(scratch, rows, compiled.NoCursor)
		}
		if err != nil || scratch.Len() > 0 {
			found = append(found, setChange{log.Part{Group: group, Index: c.Index}, c.Timestamp})
		}
		return len(found) <= limit
	})
	return found, err
}

// setChangesSince returns, in order, the changes to sets that are not earlier than first, a change
// of another table. Entries of different Raft groups are ordered by their timestamps.
func (vs *State) setChangesSince(sets []policy.Set, first row.Change) ([]setChange, error) {
	l := vs.node.Log
	var all []setChange
	for _, set := range sets {
		q, err := compiled.Watch(set)
		if err != nil {
			return nil, err
		}
		t, group := set.Table, l.TableGroup(set.Table.ID)
		from := log.PositionOf(log.Part{Group: group, Index: first.Index - 1})
		if group != l.GroupOf(first.Partition) {
			if from, err = l.PositionAtTime(t.ID, t.Partitions, first.Timestamp); err != nil {
				return nil, err
			}
		}
		changes, err := vs.setChanges(q, from, maxInterim)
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

// Interim returns the other forms that the query now has had for the caller of vs since the
// first change of its table after from. A row version from that interval may have been overwritten
// while one of those forms hid it. Stream rows are never overwritten, so a stream has no interim
// queries.
func (vs *State) Interim(ctx context.Context, now *compiled.Query, from log.Position) ([]*compiled.Query, error) {
	if len(vs.watches) == 0 || now.Table.Kind == catalog.Stream {
		return nil, nil
	}
	first, err := vs.node.Log.FirstChange(ctx, now.Table, from)
	if err != nil || first == nil {
		return nil, err
	}
	past := policy.Past{Position: vs.node.Log.Position(), Rights: vs.node.Materializer.Catalog().Rights()}
	changes, err := vs.setChangesSince(vs.sets, *first)
	if err != nil {
		return nil, err
	}
	var interim []*compiled.Query
	for _, c := range slices.Backward(changes) {
		past.Position = withPart(past.Position, log.Part{Group: c.part.Group, Index: c.part.Index - 1})
		bound, err := vs.engine.Earlier(ctx, vs.caller, now.Table, past)
		if err != nil {
			return nil, err
		}
		if vs.missesChanges(bound.Sets, *first) {
			return nil, errInterimUnknown
		}
		v := compiled.Visibility{Owner: vs.Owner, Policy: bound.Using, Text: compiled.TextOf(bound.Using)}
		if v.Text == now.Visibility().Text {
			continue
		}
		q, err := now.WithVisibility(now.Table, v)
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
func (vs *State) missesChanges(earlier []policy.Set, first row.Change) bool {
	others := slices.DeleteFunc(slices.Clone(earlier), func(set policy.Set) bool {
		return slices.ContainsFunc(vs.sets, func(own policy.Set) bool { return sameSet(own, set) })
	})
	changes, err := vs.setChangesSince(others, first)
	return err != nil || len(changes) > 0
}
