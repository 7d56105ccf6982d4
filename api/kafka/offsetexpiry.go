package kafka

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"time"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/clock"
	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/storage"
)

// The coordinator forgets the offsets of a group that has had neither members nor commits for
// offsetsRetention. It looks at a part of the groups at a time. When it first finds one without
// members it notes that in system.group_members, as a stored group that has none: the next
// coordinator goes on counting, and the note goes when somebody joins.

const (
	offsetsRetention = 7 * 24 * time.Hour // offsets.retention.minutes of Kafka
	expireEvery      = 10 * time.Minute   // a look at all groups begins
	expireRows       = 2000               // offsets that are read in one step, and those of the last group whole
)

// offsetExpiry is how far the look at all groups is. One goroutine uses it.
type offsetExpiry struct {
	ended time.Time // when the last look has ended
	reset int64     // the last reset of the log's time that a look has handled
	after string    // the last group that it has seen, empty at the begin
}

// step looks at some groups, if it is time.
func (e *offsetExpiry) step(ctx context.Context, s *Server) {
	now := s.o.Clock.Now()
	if reset := s.o.Log.ResetAt(); reset != e.reset && now.Sub(time.UnixMicro(reset)) < expireEvery {
		*e = offsetExpiry{reset: reset} // the offsets are redated at once
	}
	if !clock.Elapsed(e.ended, now, expireEvery) {
		return
	}
	last, err := s.expireOffsets(ctx, e.after)
	if err != nil {
		s.o.Logger.Warn("kafka: offsets of groups that nobody uses stay", "error", err)
	}
	if e.after = last; last == "" {
		e.ended = now
	}
}

// groupCommits are the offsets of a group as they were read.
type groupCommits struct {
	id     string
	newest int64 // microseconds
	rows   []materializer.KeyedRow
}

// expireOffsets forgets those of the groups behind one that nobody has used, and returns the last
// group that it has looked at, empty if there are no more.
func (s *Server) expireOffsets(ctx context.Context, after string) (last string, err error) {
	groups, more, err := s.commitsAfter(after)
	if err != nil || len(groups) == 0 {
		return "", err
	}
	if code := s.coordinate(ctx); code != errcode.None { // which knows the members
		return "", fmt.Errorf("coordinate groups: code %d", code)
	}
	term := s.currentTerm()
	var changes []materializer.Mutation
	for i := range groups {
		ofGroup, err := s.redateOffsets(groups[i].rows)
		if err == nil && len(ofGroup) == 0 {
			ofGroup, err = s.expireGroup(ctx, &groups[i])
		}
		if err != nil {
			return "", err
		}
		changes = append(changes, ofGroup...)
	}
	if len(changes) > 0 {
		err = s.writeFenced(ctx, term, changes)
	}
	if more {
		last = groups[len(groups)-1].id
	}
	return last, err
}

// commitsAfter reads the offsets of the groups behind one, and reports whether there are more.
func (s *Server) commitsAfter(after string) (groups []groupCommits, more bool, err error) {
	var r storage.Range
	if after != "" {
		seen, err := prefixRange([]expr.Value{expr.TextOf(after)})
		if err != nil {
			return nil, false, err
		}
		r.Start = seen.End
	}
	read := 0
	for row, err := range s.scanRange(materializer.SystemConsumerGroups, r) {
		if err != nil {
			return nil, false, err
		}
		id := row.Row.Column(columnGroup).Str()
		if len(groups) == 0 || groups[len(groups)-1].id != id {
			if read >= expireRows {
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

// expireGroup returns the changes by which a group that nobody uses is noted, or forgotten. None of
// them holds if what it rests on has changed meanwhile.
func (s *Server) expireGroup(ctx context.Context, g *groupCommits) ([]materializer.Mutation, error) {
	if code := s.expireConsumers(ctx, g.id); code != errcode.None {
		return nil, fmt.Errorf("look for members of a group: code %d", code)
	}
	unused, err := s.unusedGroup(g.id)
	if err != nil {
		return nil, err
	}
	oldest := clock.Micros(s.o.Clock) - offsetsRetention.Microseconds()
	switch occupied := s.groups.occupied(g.id); {
	case occupied && unused != nil:
		return []materializer.Mutation{removal(s.membersTable(), unused)}, nil
	case occupied:
		return nil, nil
	case unused == nil:
		m, err := s.groupMutation(g.id, new(storedGroup))
		m.Op, m.Miss = materializer.Insert, materializer.Skip
		s.stored.set(g.id, true) // so the first member removes it
		return []materializer.Mutation{m}, err
	case g.newest > oldest || s.o.Log.Corrected(unused.Row.Column(memberUpdated).Int()) > oldest:
		return nil, nil
	}
	if pending, err := s.unstable(g.id); err != nil || len(pending) > 0 {
		return nil, err
	}
	s.o.Logger.Info("kafka: the offsets of a group that nobody uses are forgotten", "group", g.id, "offsets", len(g.rows))
	all := []materializer.Mutation{removal(s.membersTable(), unused)}
	for i := range g.rows {
		all = append(all, removal(s.groupsTable(), &g.rows[i]))
	}
	return all, nil
}

// unusedGroup returns the note that a group has no members, nil if there is none.
func (s *Server) unusedGroup(id string) (*materializer.KeyedRow, error) {
	key, err := materializer.EncodeKey(nil, []expr.Value{expr.TextOf(id), expr.TextOf("")})
	if err != nil {
		return nil, fmt.Errorf("encode group id: %w", err)
	}
	row, _, err := s.o.Materializer.Row(s.membersTable(), 0, key)
	if problem.Is(err, problem.KeyNotFound) {
		return nil, nil //nolint:nilnil // no note is no error
	}
	if err != nil {
		return nil, fmt.Errorf("read members of a group: %w", err)
	}
	stored := new(storedGroup)
	if err := json.Unmarshal([]byte(row.Row.Column(memberDefinition).Str()), stored); err != nil || len(stored.Members) > 0 {
		return nil, err // members may just be leaving
	}
	return &row, nil
}

// removal removes a row that was read, unless it has changed.
func removal(t *materializer.Table, row *materializer.KeyedRow) materializer.Mutation {
	return materializer.Mutation{
		Op: materializer.Remove, Partition: log.Partition{Table: t.ID}, Schema: t.Schema().Version, Key: row.Key,
		Version: int64(row.Version), Miss: materializer.Skip,
	}
}
