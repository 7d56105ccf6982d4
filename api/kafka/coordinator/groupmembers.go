package coordinator

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/api/kafka/consumergroup"
	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
)

// Group members are stored in system.group_members, so the next coordinator can take over without a
// rebalance. This file stores the members of consumer protocol groups, and storedgroup.go stores
// classic groups.

// Column positions in system.group_members. The first two columns are the key.
const (
	memberGroup = iota
	memberID
	memberDefinition
	memberUpdated
	memberColumns
)

func (s *systemTables) membersTable() *catalog.Table {
	return s.state.Catalog().TableByID(catalog.SystemGroupMembers)
}

// saveMembers stores the changed members of a group, and removes the group if it has no members.
func (c *Coordinator) saveMembers(ctx context.Context, g *consumerGroup) errcode.Code {
	g.saving.Lock()
	defer g.saving.Unlock()
	term := c.currentTerm()
	var changed map[string]*consumergroup.Member
	var mutations []mutation.Mutation
	var epoch int32
	var err error
	g.do(func(state *consumergroup.Group) {
		if changed = state.Changed(); len(changed) > 0 {
			mutations, err = c.tables.memberMutations(g.id, changed)
			epoch, _ = state.Epoch()
		}
	})
	if err == nil && slices.ContainsFunc(mutations, func(m mutation.Mutation) bool { return m.Op == mutation.Remove }) {
		err = c.raiseEpochFloor(ctx, term, epoch)
	}
	if err == nil && len(mutations) > 0 {
		err = c.writeFenced(ctx, term, mutations)
	}
	g.do(func(state *consumergroup.Group) {
		if err != nil {
			state.Unsaved(changed)
		} else if g.dead = state.Vanished(); g.dead {
			c.groups.removeConsumerGroup(g)
		}
	})
	return c.writeCode(g.id, err)
}

// memberMutations returns the mutations that store the members, or remove those that are nil.
func (s *systemTables) memberMutations(group string, members map[string]*consumergroup.Member) ([]mutation.Mutation, error) {
	t := s.membersTable()
	var mutations []mutation.Mutation
	for id, m := range members {
		values := make([]datum.Value, memberColumns)
		values[memberGroup], values[memberID] = datum.TextOf(group), datum.TextOf(id)
		if m == nil {
			remove, err := t.KeyMutation(mutation.Remove, values[:memberDefinition])
			if err != nil {
				return nil, fmt.Errorf("remove member of a group: %w", err)
			}
			remove.Miss = mutation.Skip
			mutations = append(mutations, remove)
			continue
		}
		definition, err := json.Marshal(m)
		if err != nil {
			return nil, fmt.Errorf("encode member of a group: %w", err)
		}
		values[memberDefinition], values[memberUpdated] = datum.JSONOf(string(definition)), datum.IntOf(datum.TimestampTZ, clock.Micros(s.clock))
		put, err := t.RowMutation(mutation.Upsert, values)
		if err != nil {
			return nil, fmt.Errorf("store member of a group: %w", err)
		}
		mutations = append(mutations, put)
	}
	return mutations, nil
}

// memberRemovals returns the mutations that remove all members of all groups.
func (s *systemTables) memberRemovals() ([]mutation.Mutation, error) {
	t := s.membersTable()
	var mutations []mutation.Mutation
	for row, err := range s.scanSystem(catalog.SystemGroupMembers) {
		if err != nil {
			return nil, err
		}
		m, err := t.KeyMutation(mutation.Remove, row.Row.Values()[:memberDefinition])
		if err != nil {
			return nil, fmt.Errorf("remove member of a group: %w", err)
		}
		mutations = append(mutations, m)
	}
	return mutations, nil
}

// restoreMembers returns the groups of both protocols that the previous coordinator stored.
func (s *systemTables) restoreMembers() (classic map[string]*storedGroup, consumer map[string]*consumerGroup, err error) {
	classic, consumer = make(map[string]*storedGroup), make(map[string]*consumerGroup)
	members := make(map[string][]*consumergroup.Member)
	for row, err := range s.scanSystem(catalog.SystemGroupMembers) {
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
		delete(classic, id) // an upgrade was in progress
		consumer[id] = &consumerGroup{id: id, state: consumergroup.Restore(consumerLimits(), all, s.clock.Now())}
	}
	return classic, consumer, nil
}
