package kafka

import (
	"context"
	"encoding/json"
	"fmt"
	"hash/maphash"
	"sync"
	"time"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/clock"
	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/internal/identity"
	"kalamlog.dev/kalam/materializer"
)

// storedGroup is a group of the classic protocol as the next coordinator finds it: the newest
// generation whose members know their assignment. It is a row of system.group_members without a
// member's id.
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

// store returns the group as it is.
func (g *group) store() *storedGroup {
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

// restore makes the group what was stored. Its members have a whole session to be heard of.
func (g *group) restore(stored *storedGroup) {
	g.state, g.generation, g.protocolType = groupStable, stored.Generation, stored.ProtocolType
	g.protocol, g.leader = stored.Protocol, stored.Leader
	for i := range stored.Members {
		s := &stored.Members[i]
		g.joined++
		m := &member{
			id: s.ID, instance: s.Instance, clientID: s.ClientID, host: s.Host, user: s.User, software: s.Software, order: g.joined,
			sessionTimeout: s.SessionTimeout, rebalanceTimeout: s.RebalanceTimeout, assignment: s.Assignment, synced: true,
		}
		for _, p := range s.Protocols {
			m.protocols = append(m.protocols, memberProtocol{p.Name, p.Metadata})
		}
		g.members[m.id] = m
		if m.instance != "" {
			g.instances[m.instance] = m.id
		}
		g.touch(m)
	}
}

// groupStore knows which groups of the classic protocol are stored. Safe for concurrent use.
type groupStore struct {
	// saving is held while a group's row is written: the group's id chooses the lock. These come
	// before every other.
	saving [64]sync.Mutex
	seed   maphash.Seed

	// mu guards what follows.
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

// replace begins anew with the groups of the coordinator before.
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

// saveGroup stores a group of the classic protocol if its members or their assignment have changed,
// and removes the row of one that has no members any more. No member may use an assignment that
// is not stored: the next coordinator would accept commits from the previous owner of its partitions.
func (s *Server) saveGroup(ctx context.Context, id string) errcode.Code {
	lock := &s.stored.saving[maphash.String(s.stored.seed, id)%uint64(len(s.stored.saving))]
	lock.Lock()
	defer lock.Unlock()
	term := s.currentTerm()
	var now *storedGroup
	exists := s.groups.with(id, false, func(g *group) {
		if g.unsaved {
			now, g.unsaved = g.store(), false
		}
	})
	if exists && now == nil || !exists && !s.stored.has(id) {
		return errcode.None
	}
	mutation, err := s.groupMutation(id, now)
	if err == nil {
		err = s.writeFenced(ctx, term, []materializer.Mutation{mutation})
	}
	if err == nil {
		s.stored.set(id, exists)
	} else {
		s.stored.set(id, true) // the write may have succeeded
		s.groups.with(id, false, func(g *group) { g.unsaved = now != nil && g.generation == now.Generation })
	}
	return s.outcome(id, err)
}

// groupMutation stores a group, or removes it if it is nil.
func (s *Server) groupMutation(id string, g *storedGroup) (materializer.Mutation, error) {
	t := s.membersTable()
	values := make([]expr.Value, memberColumns)
	values[memberGroup], values[memberID] = expr.TextOf(id), expr.TextOf("")
	if g == nil {
		m, err := t.KeyMutation(materializer.Remove, values[:memberDefinition])
		m.Miss = materializer.Skip
		return m, err
	}
	definition, err := json.Marshal(g)
	if err != nil {
		return materializer.Mutation{}, fmt.Errorf("encode group: %w", err)
	}
	values[memberDefinition], values[memberUpdated] = expr.JSONOf(string(definition)), expr.IntOf(expr.TimestampTZ, clock.Micros(s.o.Clock))
	return t.RowMutation(materializer.Upsert, values)
}

// forgotten removes what is stored of a group whose last member has gone.
func (s *Server) forgotten(id string) {
	if s.stored.has(id) {
		s.wg.Go(func() { s.saveGroup(identity.NewContext(s.ctx, identity.Root), id) })
	}
}
