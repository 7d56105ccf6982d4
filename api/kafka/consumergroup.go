package kafka

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/consumergroup"
	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/identity"
)

// consumerGroup is a group of the newer protocol, in which the server assigns the partitions.
type consumerGroup struct {
	id string
	// saving is held while changed members are stored, so that they are in the order of the changes.
	// It comes before mu.
	saving sync.Mutex

	// mu guards what follows. Nothing blocks while it is held.
	mu    sync.Mutex
	dead  bool // forgotten by the coordinator
	state *consumergroup.Group
}

// The times of the newer protocol, which clients are told.
const (
	consumerSession   = 45 * time.Second
	consumerHeartbeat = time.Second
)

func consumerLimits() consumergroup.Limits {
	return consumergroup.Limits{Members: maxGroupMembers, Session: consumerSession}
}

// do runs f with the group locked. It returns false, without running f, if the group was forgotten.
func (g *consumerGroup) do(f func(*consumergroup.Group)) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.dead {
		f(g.state)
	}
	return !g.dead
}

// consumers returns the group of the newer protocol with an id. With create it is made unless
// members of the older protocol have the id.
func (c *coordinator) consumers(id string, create bool) (*consumerGroup, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	g := c.consumerGroups[id]
	switch {
	case g != nil:
		return g, nil
	case !create:
		return nil, errcode.New(errcode.UnknownMemberID, "the member is not in the group")
	case c.groups[id] != nil:
		return nil, errClassicGroup
	case c.closed || len(c.groups)+len(c.consumerGroups) >= maxGroups:
		return nil, errcode.New(errcode.CoordinatorNotAvailable, "there are too many groups")
	}
	g = &consumerGroup{id: id, state: consumergroup.New(consumerLimits())}
	c.consumerGroups[id] = g
	return g, nil
}

// beat answers a member of the newer protocol, once everything that the answer rests on is stored.
func (s *Server) beat(ctx context.Context, p *peer, q *kmsg.ConsumerGroupHeartbeatRequest) (a consumergroup.Answer, err error) {
	if !validGroupID(q.Group) || q.MemberID != "" && !validGroupID(q.MemberID) {
		return a, errcode.New(errcode.InvalidGroupID, "groups and members have ids of 1 to 1024 bytes in UTF-8")
	}
	return s.beatAs(ctx, q.Group, s.heartbeatOf(ctx, p, q))
}

func (s *Server) beatAs(ctx context.Context, group string, h *consumergroup.Heartbeat) (a consumergroup.Answer, err error) {
	for {
		if code := s.coordinate(ctx); code != errcode.None {
			return a, errcode.New(code, "this node does not coordinate the group")
		}
		term := s.currentTerm()
		a, err = s.beatOnce(ctx, group, h)
		// else the groups of another term have taken the place of that which has answered
		if term != 0 && s.currentTerm() == term {
			return a, err
		}
	}
}

func (s *Server) beatOnce(ctx context.Context, group string, h *consumergroup.Heartbeat) (a consumergroup.Answer, err error) {
	for {
		g, err := s.groups.consumers(group, h.Epoch == 0)
		if errors.Is(err, errClassicGroup) {
			if err = s.upgrade(group); err == nil {
				continue
			}
		}
		if err != nil {
			return a, err
		}
		h.Floor = s.epochFloor.value.Load() // after g was found: its predecessor has raised the floor
		if !g.do(func(state *consumergroup.Group) { a, err = state.Heartbeat(h, s.o.Clock.Now()) }) {
			continue
		}
		if code := s.saveMembers(ctx, g); code != errcode.None {
			return a, errcode.New(code, "the members of the group cannot be stored")
		}
		if s.stored.has(group) { // as a group of the classic protocol, which it was before
			s.saveGroup(ctx, group)
		}
		return a, err
	}
}

func (s *Server) heartbeatOf(ctx context.Context, p *peer, q *kmsg.ConsumerGroupHeartbeatRequest) *consumergroup.Heartbeat {
	topics := s.topicsFor(ctx, identity.Consume)
	h := &consumergroup.Heartbeat{
		Member: q.MemberID, Epoch: q.MemberEpoch, ClientID: p.clientID, Host: p.remote, User: topics.caller.Name,
		Topics: q.SubscribedTopicNames, Regex: q.SubscribedTopicRegex,
		Version: topics.version, Resolve: topics.subscription,
	}
	for to, from := range map[*string]*string{&h.Instance: q.InstanceID, &h.Rack: q.RackID, &h.Assignor: q.ServerAssignor} {
		if from != nil {
			*to = *from
		}
	}
	if q.RebalanceTimeoutMillis > 0 {
		h.RebalanceTimeout = time.Duration(q.RebalanceTimeoutMillis) * time.Millisecond
	}
	if q.Topics != nil {
		h.Owned = consumergroup.Partitions{}
		for i := range q.Topics {
			for _, n := range q.Topics[i].Partitions {
				h.Owned[consumergroup.Partition{Topic: q.Topics[i].TopicID, Number: n}] = 0
			}
		}
	}
	return h
}

// subscription returns the topics of the names, which may yet have to be made, and those that the
// caller may use and whose whole name the regular expression matches.
func (o *ownTopics) subscription(names []string, regex string) ([]consumergroup.Topic, error) {
	var all []consumergroup.Topic
	found := make(map[topicID]struct{})
	add := func(t *topic) {
		if _, twice := found[t.id]; !twice {
			found[t.id] = struct{}{}
			all = append(all, consumergroup.Topic{ID: t.id, Name: t.name, Partitions: int32(t.partitions())})
		}
	}
	for _, name := range names {
		switch t, code := o.find(name); code {
		case errcode.None:
			add(t)
		case errcode.TopicAuthorization:
			return nil, errcode.New(code, "the user may not consume topic "+name)
		}
	}
	if regex == "" {
		return all, nil
	}
	pattern, err := regexp.Compile(`^(?:` + regex + `)$`)
	if err != nil {
		return nil, errcode.New(errcode.InvalidRegex, err.Error())
	}
	for _, t := range o.byName.Values() {
		if pattern.MatchString(t.name) && o.may(t) {
			add(t)
		}
	}
	// in any order, but the same each time: another one would look like another subscription
	slices.SortFunc(all, func(a, b consumergroup.Topic) int { return strings.Compare(a.Name, b.Name) })
	return all, nil
}

// heartbeatRefusal translates an error into what a member is told.
func heartbeatRefusal(err error) (errcode.Code, *string) {
	if r, ok := errors.AsType[*consumergroup.Error](err); ok {
		return r.Code, &r.Message
	}
	return refusalOf(err)
}

// mayCommit checks the sender of an offset commit: see group.mayCommit. A member that does not know
// of its newest epoch yet may commit for partitions that it has had since its own.
func (g *consumerGroup) mayCommit(by *committer, partitions []consumergroup.Partition) errcode.Code {
	code := errcode.None
	exists := g.do(func(state *consumergroup.Group) {
		if by.anonymous() && (by.inTransaction || state.Empty()) {
			return
		}
		m := state.Member(by.member)
		switch {
		case m == nil:
			code = errcode.UnknownMemberID
		case by.instance != nil && *by.instance != m.Instance:
			code = errcode.FencedInstanceID
		case by.generation != m.Epoch && slices.ContainsFunc(partitions, func(p consumergroup.Partition) bool { return !m.Holds(p, by.generation) }):
			if code = errcode.StaleMemberEpoch; m.Classic || by.inTransaction {
				code = errcode.IllegalGeneration
			}
		}
	})
	if !exists && !by.anonymous() {
		return errcode.UnknownMemberID
	}
	return code
}

// mayFetch checks who asks for the offsets of a group, if it says so: a member that was forgotten
// does not know yet that its partitions are others'.
func (c *coordinator) mayFetch(group string, member *string) errcode.Code {
	code := errcode.None
	if g, _ := c.consumers(group, false); g != nil && member != nil {
		g.do(func(state *consumergroup.Group) {
			if state.Member(*member) == nil {
				code = errcode.UnknownMemberID
			}
		})
	}
	return code
}

// expireConsumers forgets a group of the newer protocol whose members have all gone without a word,
// so that its id is free.
func (s *Server) expireConsumers(ctx context.Context, id string) errcode.Code {
	g, _ := s.groups.consumers(id, false)
	if g == nil {
		return errcode.None
	}
	g.do(func(state *consumergroup.Group) { state.Expire(s.o.Clock.Now()) })
	return s.saveMembers(ctx, g)
}

// occupied reports whether a group has members.
func (c *coordinator) occupied(id string) bool {
	occupied := false
	c.with(id, false, func(g *group) { occupied = len(g.members) > 0 })
	if g, _ := c.consumers(id, false); g != nil {
		g.do(func(state *consumergroup.Group) { occupied = !state.Empty() })
	}
	return occupied
}

// wants reports whether a member of a group subscribes to a topic that is not one of those that may
// names. Members of some users may want anything.
func (c *coordinator) wants(id string, anything func(user string) bool, may func(topic string) bool) bool {
	wants := false
	c.with(id, false, func(g *group) {
		for _, m := range g.members {
			wants = wants || !anything(m.user) && !g.consumes(m, may)
		}
	})
	if g, _ := c.consumers(id, false); g != nil {
		g.do(func(state *consumergroup.Group) {
			for _, m := range state.Members() {
				foreign := func(t consumergroup.Topic) bool { return !may(t.Name) }
				wants = wants || !anything(m.User) && slices.ContainsFunc(m.Subscribed, foreign)
			}
		})
	}
	return wants
}

// subscribes reports whether a member of a group subscribes to a topic.
func (c *coordinator) subscribes(id string, is func(topic string) bool) bool {
	return c.wants(id, func(string) bool { return false }, func(name string) bool { return !is(name) })
}
