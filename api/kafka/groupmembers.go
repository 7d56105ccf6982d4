package kafka

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/api/kafka/consumergroup"
	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/clock"
	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
)

// The members of groups are rows of system.group_members, so whoever coordinates next goes on with
// them, and they notice nothing. Here are those of the newer protocol; storedgroup.go has the
// others.

// Places of its columns; the first two are its key.
const (
	memberGroup = iota
	memberID
	memberDefinition
	memberUpdated
	memberColumns
)

func (s *Server) membersTable() *materializer.Table {
	return s.o.Materializer.Catalog().TableByID(materializer.SystemGroupMembers)
}

// saveMembers stores the members of a group that have changed, and forgets a group that has none.
func (s *Server) saveMembers(ctx context.Context, g *consumerGroup) errcode.Code {
	g.saving.Lock()
	defer g.saving.Unlock()
	term := s.currentTerm()
	var changed map[string]*consumergroup.Member
	var mutations []materializer.Mutation
	var epoch int32
	var err error
	g.do(func(state *consumergroup.Group) {
		if changed = state.Changed(); len(changed) > 0 {
			mutations, err = s.memberMutations(g.id, changed)
			epoch, _ = state.Epoch()
		}
	})
	if err == nil && slices.ContainsFunc(mutations, func(m materializer.Mutation) bool { return m.Op == materializer.Remove }) {
		err = s.raiseEpochFloor(ctx, term, epoch)
	}
	if err == nil && len(mutations) > 0 {
		err = s.writeFenced(ctx, term, mutations)
	}
	g.do(func(state *consumergroup.Group) {
		if err != nil {
			state.Unsaved(changed)
		} else if g.dead = state.Vanished(); g.dead {
			s.groups.forgetConsumers(g)
		}
	})
	return s.outcome(g.id, err)
}

func (c *coordinator) forgetConsumers(g *consumerGroup) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.consumerGroups[g.id] == g {
		delete(c.consumerGroups, g.id)
	}
}

// writeFenced writes what the coordinator of a term has decided. That has to go on while the disk is
// full.
func (s *Server) writeFenced(ctx context.Context, term uint64, mutations []materializer.Mutation) error {
	all, err := s.fenceOf(term)
	if err != nil {
		return fmt.Errorf("make the condition of a write: %w", err)
	}
	return s.write(ctx, append(all, mutations...), log.ProposeOptions{FreesSpace: true})
}

// memberMutations store the members, and remove those that are nil.
func (s *Server) memberMutations(group string, members map[string]*consumergroup.Member) ([]materializer.Mutation, error) {
	t := s.membersTable()
	var mutations []materializer.Mutation
	for id, m := range members {
		values := make([]expr.Value, memberColumns)
		values[memberGroup], values[memberID] = expr.TextOf(group), expr.TextOf(id)
		if m == nil {
			remove, err := t.KeyMutation(materializer.Remove, values[:memberDefinition])
			if err != nil {
				return nil, fmt.Errorf("remove member of a group: %w", err)
			}
			remove.Miss = materializer.Skip
			mutations = append(mutations, remove)
			continue
		}
		definition, err := json.Marshal(m)
		if err != nil {
			return nil, fmt.Errorf("encode member of a group: %w", err)
		}
		values[memberDefinition], values[memberUpdated] = expr.JSONOf(string(definition)), expr.IntOf(expr.TimestampTZ, clock.Micros(s.o.Clock))
		put, err := t.RowMutation(materializer.Upsert, values)
		if err != nil {
			return nil, fmt.Errorf("store member of a group: %w", err)
		}
		mutations = append(mutations, put)
	}
	return mutations, nil
}

// memberRemovals remove all members of all groups.
func (s *Server) memberRemovals() ([]materializer.Mutation, error) {
	t := s.membersTable()
	var mutations []materializer.Mutation
	for row, err := range s.scanSystem(materializer.SystemGroupMembers) {
		if err != nil {
			return nil, err
		}
		m, err := t.KeyMutation(materializer.Remove, row.Row.Values()[:memberDefinition])
		if err != nil {
			return nil, fmt.Errorf("remove member of a group: %w", err)
		}
		mutations = append(mutations, m)
	}
	return mutations, nil
}

// restoreMembers returns the groups that the coordinator before has left, of either protocol.
func (s *Server) restoreMembers() (classic map[string]*storedGroup, newer map[string]*consumerGroup, err error) {
	classic, newer = make(map[string]*storedGroup), make(map[string]*consumerGroup)
	members := make(map[string][]*consumergroup.Member)
	for row, err := range s.scanSystem(materializer.SystemGroupMembers) {
		if err != nil {
			return nil, nil, err
		}
		group, id := row.Row.Column(memberGroup).Str(), row.Row.Column(memberID).Str()
		definition := []byte(row.Row.Column(memberDefinition).Str())
		if id == "" {
			classic[group] = new(storedGroup)
			err = json.Unmarshal(definition, classic[group])
		} else {
			m := &consumergroup.Member{ID: id}
			err = json.Unmarshal(definition, m)
			members[group] = append(members[group], m)
		}
		if err != nil {
			return nil, nil, fmt.Errorf("decode members of group %q: %w", group, err)
		}
	}
	for id, all := range members {
		delete(classic, id) // it was being upgraded
		newer[id] = &consumerGroup{id: id, state: consumergroup.Restore(consumerLimits(), all, s.o.Clock.Now())}
	}
	return classic, newer, nil
}
