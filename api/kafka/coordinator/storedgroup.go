package coordinator

import (
	"context"
	"encoding/json"
	"fmt"
	"hash/maphash"
	"sync"
	"time"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/mutation"
)

// storedGroup is the stored form of a classic group: the newest generation whose members have
// received their assignments. It is a row of system.group_members with an empty member ID.
type storedGroup struct {
	Generation   int32          `json:"generation"`
	ProtocolType string         `json:"protocol_type"`
	Protocol     string         `json:"protocol"`
	Leader       string         `json:"leader"`
	Members      []storedMember `json:"members"`
}

type storedMember struct {
	ID               string           `json:"id"`
	Instance         string           `json:"instance,omitempty"`
	ClientID         string           `json:"client_id"`
	Host             string           `json:"host"`
	User             string           `json:"user,omitempty"`
	Software         string           `json:"software,omitempty"`
	SessionTimeout   time.Duration    `json:"session_timeout"`
	RebalanceTimeout time.Duration    `json:"rebalance_timeout"`
	Protocols        []storedProtocol `json:"protocols"`
	Assignment       []byte           `json:"assignment"`
}

type storedProtocol struct {
	Name     string `json:"name"`
	Metadata []byte `json:"metadata"`
}

func (m *storedMember) protocols() (all []memberProtocol) {
	for _, p := range m.Protocols {
		all = append(all, memberProtocol{p.Name, p.Metadata})
	}
	return all
}

// toStored returns the stored form of the group.
func (g *classicGroup) toStored() *storedGroup {
	stored := &storedGroup{Generation: g.generation, ProtocolType: g.protocolType, Protocol: g.protocol, Leader: g.leader}
	for _, m := range g.inOrder() {
		s := storedMember{
			ID: m.id, Instance: m.instance, ClientID: m.clientID, Host: m.host, User: m.user, Software: m.software,
			SessionTimeout: m.sessionTimeout, RebalanceTimeout: m.rebalanceTimeout, Assignment: m.assignment,
		}
		for _, p := range m.protocols {
			s.Protocols = append(s.Protocols, storedProtocol{p.name, p.metadata})
		}
		stored.Members = append(stored.Members, s)
	}
	return stored
}

// restore sets the group to its stored state. Each member gets a full session timeout to reconnect.
func (g *classicGroup) restore(stored *storedGroup) {
	g.state, g.generation, g.protocolType = groupStable, stored.Generation, stored.ProtocolType
	g.protocol, g.leader = stored.Protocol, stored.Leader
	for i := range stored.Members {
		s := &stored.Members[i]
		g.joined++
		m := &member{
			id: s.ID, instance: s.Instance, clientID: s.ClientID, host: s.Host, user: s.User, software: s.Software, order: g.joined,
			sessionTimeout: s.SessionTimeout, rebalanceTimeout: s.RebalanceTimeout, assignment: s.Assignment, synced: true,
			protocols: s.protocols(),
		}
		g.members[m.id] = m
		if m.instance != "" {
			g.instances[m.instance] = m.id
		}
		g.renewSession(m)
	}
}

// groupStore tracks which classic groups are stored. It is safe for concurrent use.
type groupStore struct {
	// saving is held while a group's row is written. The hash of the group ID selects the lock.
	// These locks are acquired before all others.
	saving [64]sync.Mutex
	seed   maphash.Seed

	// mu guards the following field.
	mu     sync.Mutex
	stored map[string]struct{}
}

func newGroupStore() *groupStore {
	return &groupStore{seed: maphash.MakeSeed(), stored: make(map[string]struct{})}
}

func (s *groupStore) has(id string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, has := s.stored[id]
	return has
}

// replace resets the set to the groups that the previous coordinator stored.
func (s *groupStore) replace(groups map[string]*storedGroup) {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.stored)
	for id := range groups {
		s.stored[id] = struct{}{}
	}
}

func (s *groupStore) set(id string, has bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if has {
		s.stored[id] = struct{}{}
	} else {
		delete(s.stored, id)
	}
}

// saveGroup stores a classic group if its members or their assignments have changed, and removes
// the row of a group that no longer has members. A member must never use an assignment that is not
// stored, because the next coordinator would accept commits from the previous owner of its
// partitions.
func (c *Coordinator) saveGroup(ctx context.Context, id string) errcode.Code {
	lock := &c.stored.saving[maphash.String(c.stored.seed, id)%uint64(len(c.stored.saving))]
	lock.Lock()
	defer lock.Unlock()
	term := c.currentTerm()
	var now *storedGroup
	exists := c.groups.with(id, false, func(g *classicGroup) {
		if g.unsaved {
			now, g.unsaved = g.toStored(), false
		}
	})
	if exists && now == nil || !exists && !c.stored.has(id) {
		return errcode.None
	}
	m, err := c.tables.groupMutation(id, now)
	if err == nil {
		err = c.writeFenced(ctx, term, []mutation.Mutation{m})
	}
	if err == nil {
		c.stored.set(id, exists)
	} else {
		c.stored.set(id, true) // the write may have succeeded
		c.groups.with(id, false, func(g *classicGroup) { g.unsaved = now != nil && g.generation == now.Generation })
	}
	return c.writeCode(id, err)
}

// groupMutation returns the mutation that stores a group, or removes it if g is nil.
func (s *systemTables) groupMutation(id string, g *storedGroup) (mutation.Mutation, error) {
	t := s.membersTable()
	values := make([]datum.Value, memberColumns)
	values[memberGroup], values[memberID] = datum.TextOf(id), datum.TextOf("")
	if g == nil {
		m, err := t.KeyMutation(mutation.Remove, values[:memberDefinition])
		m.Miss = mutation.Skip
		return m, err
	}
	definition, err := json.Marshal(g)
	if err != nil {
		return mutation.Mutation{}, fmt.Errorf("encode group: %w", err)
	}
	values[memberDefinition], values[memberUpdated] = datum.JSONOf(string(definition)), datum.IntOf(datum.TimestampTZ, clock.Micros(s.clock))
	return t.RowMutation(mutation.Upsert, values)
}

// removeStoredGroup removes, in the background, the row of a group that has lost its last member.
func (c *Coordinator) removeStoredGroup(id string) {
	if c.stored.has(id) {
		c.wg.Go(func() { c.saveGroup(identity.NewContext(context.Background(), identity.Root), id) })
	}
}
