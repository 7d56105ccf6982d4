package coordinator

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"time"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// The coordinator removes the offsets of a group that has had neither members nor commits for
// OffsetsRetention. Each pass over the groups proceeds in steps. When the coordinator first finds a
// group without members, it writes a marker to system.group_members: a stored group with no
// members. The next coordinator continues to count from that marker, and the marker is removed when
// a member joins.

const (
	// OffsetsRetention is Kafka's offsets.retention.minutes.
	OffsetsRetention = 7 * 24 * time.Hour
	// expiryInterval is the shortest time between two passes over all groups.
	expiryInterval = 10 * time.Minute
	// OffsetsPerStep is the number of offsets after which a step stops at the end of a group.
	OffsetsPerStep = 2000
)

// pauseAfter returns the time between a pass of so many steps and the next. It grows with the pass, so that
// unused groups do not raise the idle cost, and stays small compared to OffsetsRetention.
func pauseAfter(steps int) time.Duration {
	return min(max(time.Duration(steps)*time.Minute, expiryInterval), OffsetsRetention/28)
}

// offsetExpiry tracks a pass over all groups. It is not safe for concurrent use.
type offsetExpiry struct {
	ended time.Time // when the last pass ended
	reset int64     // the last reset of the log's time that a pass has handled
	after string    // the last group that the pass has checked, empty at its start
	steps int       // of the pass, or of the last one between passes
}

// step processes the next groups if a pass is due.
func (e *offsetExpiry) step(ctx context.Context, c *Coordinator) {
	now := c.o.Clock.Now()
	if reset := c.o.Log.ResetAt(); reset != e.reset && now.Sub(time.UnixMicro(reset)) < expiryInterval {
		*e = offsetExpiry{reset: reset} // start a pass now, to redate the offsets
	}
	if e.after == "" {
		if !clock.Elapsed(e.ended, now, pauseAfter(e.steps)) {
			return
		}
		e.steps = 0
	}
	e.steps++
	last, err := c.ExpireOffsets(ctx, e.after)
	if err != nil {
		c.o.Logger.Warn("kafka: offsets of groups that nobody uses stay", "error", err)
	}
	if e.after = last; last == "" {
		e.ended = now
	}
}

// groupCommits holds the offset rows of a group as they were read.
type groupCommits struct {
	id     string
	newest int64 // the time of the last commit, in microseconds
	rows   []materializer.KeyedRow
}

// ExpireOffsets performs one step of a pass: it expires the offsets of unused groups whose IDs sort
// after the given one. It returns the last group that it checked, or "" if there are no more.
func (c *Coordinator) ExpireOffsets(ctx context.Context, after string) (last string, err error) {
	groups, more, err := c.tables.commitsAfter(after)
	if err != nil || len(groups) == 0 {
		return "", err
	}
	if code := c.Coordinate(ctx); code != errcode.None { // loads the members
		return "", fmt.Errorf("coordinate groups: code %d", code)
	}
	term := c.currentTerm()
	var changes []mutation.Mutation
	for i := range groups {
		ofGroup, err := c.tables.redateOffsets(groups[i].rows)
		if err == nil && len(ofGroup) == 0 {
			ofGroup, err = c.expireGroup(ctx, &groups[i])
		}
		if err != nil {
			return "", err
		}
		changes = append(changes, ofGroup...)
	}
	if len(changes) > 0 {
		err = c.writeFenced(ctx, term, changes)
	}
	if more {
		last = groups[len(groups)-1].id
	}
	return last, err
}

// commitsAfter reads the offsets of the next groups whose IDs sort after the given one, and reports
// whether there are more.
func (s *systemTables) commitsAfter(after string) (groups []groupCommits, more bool, err error) {
	var r storage.Range
	if after != "" {
		seen, err := prefixRange([]datum.Value{datum.TextOf(after)})
		if err != nil {
			return nil, false, err
		}
		r.Start = seen.End
	}
	read := 0
	for row, err := range s.scanRange(catalog.SystemConsumerGroups, r) {
		if err != nil {
			return nil, false, err
		}
		id := row.Row.Column(columnGroup).Str()
		if len(groups) == 0 || groups[len(groups)-1].id != id {
			if read >= OffsetsPerStep {
				return groups, true, nil
			}
			groups = append(groups, groupCommits{id: id, newest: math.MinInt64})
		}
		g := &groups[len(groups)-1]
		g.rows, g.newest = append(g.rows, row), max(g.newest, s.committedAt(&row))
		read++
	}
	return groups, false, nil
}

// expireGroup returns the mutations that mark an unused group as empty or remove its offsets. Each
// mutation is skipped if its row has changed in the meantime.
func (c *Coordinator) expireGroup(ctx context.Context, g *groupCommits) ([]mutation.Mutation, error) {
	if code := c.expireMembers(ctx, g.id); code != errcode.None {
		return nil, fmt.Errorf("look for members of a group: code %d", code)
	}
	unused, err := c.tables.emptySince(g.id)
	if err != nil {
		return nil, err
	}
	oldest := clock.Micros(c.o.Clock) - OffsetsRetention.Microseconds()
	switch hasMembers := c.groups.hasMembers(g.id); {
	case hasMembers && unused != nil:
		return []mutation.Mutation{removal(c.tables.membersTable(), unused)}, nil
	case hasMembers:
		return nil, nil
	case unused == nil:
		m, err := c.tables.groupMutation(g.id, new(storedGroup))
		m.Op, m.Miss = mutation.Insert, mutation.Skip
		c.stored.set(g.id, true) // so that the first member removes the marker
		return []mutation.Mutation{m}, err
	case g.newest > oldest || c.o.Log.Corrected(unused.Row.Column(memberUpdated).Int()) > oldest:
		return nil, nil
	case c.o.KeepsOffsets != nil && c.o.KeepsOffsets():
		return nil, nil
	}
	if pending, err := c.tables.pendingPartitions(g.id); err != nil || len(pending) > 0 {
		return nil, err
	}
	c.o.Logger.Info("kafka: the offsets of a group that nobody uses are forgotten", "group", g.id, "offsets", len(g.rows))
	all := []mutation.Mutation{removal(c.tables.membersTable(), unused)}
	for i := range g.rows {
		all = append(all, removal(c.tables.groupsTable(), &g.rows[i]))
	}
	return all, nil
}

// emptySince returns the marker that records since when a group has had no members, or nil.
func (s *systemTables) emptySince(id string) (*materializer.KeyedRow, error) {
	key, err := row.EncodeKey(nil, []datum.Value{datum.TextOf(id), datum.TextOf("")})
	if err != nil {
		return nil, fmt.Errorf("encode group id: %w", err)
	}
	row, _, err := s.state.Row(s.membersTable(), 0, key)
	if problem.Is(err, problem.KeyNotFound) {
		return nil, nil //nolint:nilnil // a missing marker is not an error
	}
	if err != nil {
		return nil, fmt.Errorf("read members of a group: %w", err)
	}
	stored := new(storedGroup)
	if err := json.Unmarshal([]byte(row.Row.Column(memberDefinition).Str()), stored); err != nil || len(stored.Members) > 0 {
		return nil, err // the last members may be leaving right now
	}
	return &row, nil
}
