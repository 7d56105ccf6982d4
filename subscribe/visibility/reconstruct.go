package visibility

import (
	"cmp"
	"context"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/subscribe/changelog"
	"kalamlog.dev/kalam/subscribe/compiled"
)

// maxPastStates is the maximum number of past states that are compared with the tag of a position.
const maxPastStates = 32

// pastState is an earlier state of everything that determines which rows a caller can see.
type pastState struct {
	rules    rules
	position log.Position // of the tables that the policies read
}

// Reconstruct returns q as it was for the caller of vs at a position, or nil if that is
// unknown.
//
// A changeover from the returned query sends rows that the caller may no longer see, as deletes.
// The query is therefore computed from the log and never taken from the client. It includes no
// membership that ended before the time since, and no policy that has stopped applying.
func (vs *State) Reconstruct(ctx context.Context, q *compiled.Query, from log.Position, since int64) *compiled.Query {
	now := vs.rulesNow()
	states := vs.pastStatesAfter
	if from.Tag() == 0 {
		states = vs.pastStateAt
	}
	for _, m := range states(now, from, since) {
		if !m.rules.within(now, q.Table) {
			continue
		}
		past := policy.Past{Position: m.position, Time: since, Rights: m.rules.catalog.Rights()}
		bound, err := vs.engine.Earlier(ctx, m.rules.caller, q.Table, past)
		if err != nil || slices.ContainsFunc(bound.Sets, func(s policy.Set) bool { return !m.rules.sameFor(now, []*catalog.Table{s.Table}) }) {
			continue
		}
		before, err := q.WithVisibility(q.Table, compiled.Visibility{Owner: vs.Owner, Policy: bound.Using, Text: compiled.TextOf(bound.Using)})
		if err == nil && (from.Tag() == 0 || vs.node.Log.HasTag(from, before.Table, before.Tags()...)) {
			return before
		}
	}
	return nil
}

// pastStateAt returns the state at a position. It returns none if the position does not include the
// Raft groups of the catalog and of all tables that the policies read, or if row security has been
// enabled or disabled since.
func (vs *State) pastStateAt(now rules, p log.Position, since int64) []pastState {
	unnamed := func(t *catalog.Table) bool {
		return p.Part(vs.node.Log.TableGroup(t.ID)).Index == 0
	}
	before, _, err := vs.rulesAt(now, p, since)
	if err != nil || unnamed(now.catalog.TableByID(catalog.SystemPolicies)) || slices.ContainsFunc(vs.tables, unnamed) ||
		slices.ContainsFunc(vs.tables, before.isSwitched) {
		return nil
	}
	return []pastState{{before, p}}
}

// pastStatesAfter returns the states that the tag of a position may represent. An event that was
// sent late has the tag of a state later than its position, and its position includes only the Raft
// group of its table. Each change that affects the caller therefore adds a state. If there are too
// many, the earliest and the latest are kept.
func (vs *State) pastStatesAfter(now rules, from log.Position, since int64) []pastState {
	m := pastState{now, vs.node.Log.Position()}
	changes, err := vs.visibilityChanges(now.catalog, from, since)
	if err != nil {
		return nil
	}
	var all []pastState
	for _, c := range slices.Backward(changes) {
		later := m
		if slices.Contains(ruleTables, c.Partition.Table) {
			if m.rules, err = m.rules.undo(c); err != nil {
				break
			}
		} else {
			m.position = withPart(m.position, log.Part{Group: vs.node.Log.GroupOf(c.Partition), Index: c.Index - 1})
		}
		if m.position.Covers(later.position) && m.rules.sameFor(later.rules, vs.tables) {
			continue
		}
		if all = append(all, m); len(all) > maxPastStates {
			all = slices.Delete(all, maxPastStates/2, maxPastStates/2+1)
		}
	}
	slices.Reverse(all) // the earliest is the most likely
	return all
}

// withPart returns p with the part for one of its groups replaced.
func withPart(p log.Position, part log.Part) log.Position {
	others := slices.DeleteFunc(p.Parts(), func(other log.Part) bool { return other.Group == part.Group })
	return log.PositionOf(append(others, part)...)
}

// visibilityChanges returns the changes that may have affected what the caller of vs can see, and
// that were made both after p and since the given time. They are ordered by time. Changes that the
// log no longer retains are omitted.
func (vs *State) visibilityChanges(c *catalog.Catalog, p log.Position, since int64) ([]row.Change, error) {
	l := vs.node.Log
	var all []row.Change
	add := func(t *catalog.Table, concerns func(row.Row) bool) error {
		kept, err := l.Earliest(t.ID, t.Partitions)
		if err != nil {
			return err
		}
		start, err := l.PositionAtTime(t.ID, t.Partitions, since)
		if err != nil {
			return err
		}
		return vs.node.Log.EachChange(t, start.Max(kept).Max(p), func(c row.Change) bool {
			if changelog.Touches(t, c, concerns) {
				all = append(all, c)
			}
			return true
		})
	}
	for _, id := range ruleTables {
		if err := add(c.TableByID(id), func(row.Row) bool { return true }); err != nil {
			return nil, err
		}
	}
	for _, rc := range vs.watches {
		q := rc.Query()
		if err := add(q.Table, q.MayMatch); err != nil {
			return nil, err
		}
	}
	slices.SortStableFunc(all, func(a, b row.Change) int {
		return cmp.Or(cmp.Compare(a.Timestamp, b.Timestamp), cmp.Compare(a.Index, b.Index))
	})
	return all, nil
}
