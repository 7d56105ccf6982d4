package subscribe

import (
	"cmp"
	"context"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/policy"
)

// maxPastStates is the maximum number of past states that are compared with the tag of a position.
const maxPastStates = 32

// pastState is an earlier state of everything that determines which rows a caller can see.
type pastState struct {
	rules    rules
	position log.Position // of the tables that the policies read
}

// reconstructQuery returns q as it was for the caller of vs at a position, or nil if that is
// unknown.
//
// A changeover from the returned query sends rows that the caller may no longer see, as deletes.
// The query is therefore computed from the log and never taken from the client. It includes no
// membership that ended before the time since, and no policy that has stopped applying.
func (r *Registry) reconstructQuery(ctx context.Context, q *liveQuery, vs *visibilityState, from log.Position, since int64) *liveQuery {
	now := r.rulesNow(vs)
	states := r.pastStatesAfter
	if from.Tag() == 0 {
		states = r.pastStateAt
	}
	for _, m := range states(now, vs, from, since) {
		if !m.rules.within(now, q.table) {
			continue
		}
		past := policy.Past{Position: m.position, Time: since, Rights: m.rules.catalog.Rights()}
		bound, err := vs.engine.Earlier(ctx, m.rules.caller, q.table, past)
		if err != nil || slices.ContainsFunc(bound.Sets, func(s policy.Set) bool { return !m.rules.sameFor(now, []*catalog.Table{s.Table}) }) {
			continue
		}
		before, err := r.queries.withVisibility(q, q.table, visibility{owner: vs.owner, policy: bound.Using, text: textOf(bound.Using)})
		if err == nil && (from.Tag() == 0 || r.isOf(from, before)) {
			return before
		}
	}
	return nil
}

// pastStateAt returns the state at a position. It returns none if the position does not include the
// Raft groups of the catalog and of all tables that the policies read, or if row security has been
// enabled or disabled since.
func (r *Registry) pastStateAt(now rules, vs *visibilityState, p log.Position, since int64) []pastState {
	unnamed := func(t *catalog.Table) bool {
		return p.Part(r.options.Log.GroupOf(log.Partition{Table: t.ID})).Index == 0
	}
	before, _, err := r.rulesAt(now, vs.tables, p, since)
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
func (r *Registry) pastStatesAfter(now rules, vs *visibilityState, from log.Position, since int64) []pastState {
	m := pastState{now, r.options.Log.Position()}
	changes, err := r.visibilityChanges(now.catalog, vs, from, since)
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
			m.position = withPart(m.position, log.Part{Group: r.options.Log.GroupOf(c.Partition), Index: c.Index - 1})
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
func (r *Registry) visibilityChanges(c *catalog.Catalog, vs *visibilityState, p log.Position, since int64) ([]row.Change, error) {
	l := r.options.Log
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
		return r.eachChange(t, start.Max(kept).Max(p), func(c row.Change) bool {
			if touches(t, c, concerns) {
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
		if err := add(rc.broadcast.query.table, rc.broadcast.query.mayMatch); err != nil {
			return nil, err
		}
	}
	slices.SortStableFunc(all, func(a, b row.Change) int {
		return cmp.Or(cmp.Compare(a.Timestamp, b.Timestamp), cmp.Compare(a.Index, b.Index))
	})
	return all, nil
}
