package coordinator

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/consumergroup"
	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/security/identity"
)

// consumerGroup is a group that uses the consumer protocol, in which the server assigns partitions.
type consumerGroup struct {
	id string
	// saving is held while changed members are stored, so that writes are in the order of the
	// changes. It is acquired before mu.
	saving sync.Mutex

	// mu guards the following fields. Nothing blocks while it is held.
	mu    sync.Mutex
	dead  bool // the group was removed from its groupSet
	state *consumergroup.Group
}

// The session timeout and the heartbeat interval of the consumer protocol, which the server sets.
const (
	consumerSessionTimeout    = 45 * time.Second
	consumerHeartbeatInterval = time.Second
)

func consumerLimits() consumergroup.Limits {
	return consumergroup.Limits{Members: maxGroupMembers, Session: consumerSessionTimeout}
}

// do runs f with the group locked. If the group was removed, it returns false without running f.
func (g *consumerGroup) do(f func(*consumergroup.Group)) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.dead {
		f(g.state)
	}
	return !g.dead
}

// consumerHeartbeat processes a heartbeat of the consumer protocol. It returns after all state on
// which the response depends is stored.
func (c *Coordinator) consumerHeartbeat(ctx context.Context, client *Client, q *kmsg.ConsumerGroupHeartbeatRequest) (a consumergroup.Answer, err error) {
	if !ValidGroupID(q.Group) || q.MemberID != "" && !ValidGroupID(q.MemberID) {
		return a, errcode.New(errcode.InvalidGroupID, "groups and members have ids of 1 to 1024 bytes in UTF-8")
	}
	return c.heartbeatInTerm(ctx, q.Group, c.heartbeatOf(ctx, client, q))
}

func (c *Coordinator) heartbeatInTerm(ctx context.Context, group string, h *consumergroup.Heartbeat) (a consumergroup.Answer, err error) {
	for {
		if code := c.Coordinate(ctx); code != errcode.None {
			return a, errcode.New(code, "this node does not coordinate the group")
		}
		term := c.currentTerm()
		a, err = c.applyHeartbeat(ctx, group, h)
		// If the term has changed, the group that responded has been replaced.
		if term != 0 && c.currentTerm() == term {
			return a, err
		}
	}
}

func (c *Coordinator) applyHeartbeat(ctx context.Context, group string, h *consumergroup.Heartbeat) (a consumergroup.Answer, err error) {
	for {
		g, err := c.groups.consumerGroup(group, h.Epoch == 0)
		if errors.Is(err, errClassicGroup) {
			if err = c.upgrade(group); err == nil {
				continue
			}
		}
		if err != nil {
			return a, err
		}
		// Read the floor after finding g, because a previous group with this ID may have raised it.
		h.Floor = c.epochFloor.value.Load()
		if !g.do(func(state *consumergroup.Group) { a, err = state.Heartbeat(h, c.o.Clock.Now()) }) {
			continue
		}
		if code := c.saveMembers(ctx, g); code != errcode.None {
			return a, errcode.New(code, "the members of the group cannot be stored")
		}
		if c.stored.has(group) { // it was a classic group, whose row must be removed
			c.saveGroup(ctx, group)
		}
		return a, err
	}
}

func (c *Coordinator) heartbeatOf(ctx context.Context, client *Client, q *kmsg.ConsumerGroupHeartbeatRequest) *consumergroup.Heartbeat {
	topics := c.o.Topics.For(ctx, identity.Consume)
	caller, _ := identity.FromContext(ctx)
	h := &consumergroup.Heartbeat{
		Member: q.MemberID, Epoch: q.MemberEpoch, ClientID: client.ID, Host: client.Host, User: caller.Name,
		Topics: q.SubscribedTopicNames, Regex: q.SubscribedTopicRegex,
		Version: topics.Version, Resolve: resolver{topics}.resolve,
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

// heartbeatError converts the error of a heartbeat to the code and message of a response.
func heartbeatError(err error) (errcode.Code, *string) {
	if r, ok := errors.AsType[*errcode.Error](err); ok {
		return r.Fields()
	}
	return errcode.UnknownServer, nil
}

// checkCommit validates the sender of an offset commit; see classicGroup.checkCommit. A member that
// has not yet learned its newest epoch may commit for partitions that it has owned since the epoch
// that it names.
func (g *consumerGroup) checkCommit(by *committer, partitions []consumergroup.Partition) errcode.Code {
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

// checkFetch validates the member that requests a group's offsets, if the request names one. A
// member that was removed may not know yet that its partitions were reassigned.
func (s *groupSet) checkFetch(group string, member *string) errcode.Code {
	code := errcode.None
	if g, _ := s.consumerGroup(group, false); g != nil && member != nil {
		g.do(func(state *consumergroup.Group) {
			if state.Member(*member) == nil {
				code = errcode.UnknownMemberID
			}
		})
	}
	return code
}

// expireMembers removes the members of a consumer protocol group whose sessions have expired. If
// none remain, it removes the group so that its ID can be reused.
func (c *Coordinator) expireMembers(ctx context.Context, id string) errcode.Code {
	g, _ := c.groups.consumerGroup(id, false)
	if g == nil {
		return errcode.None
	}
	g.do(func(state *consumergroup.Group) { state.Expire(c.o.Clock.Now()) })
	return c.saveMembers(ctx, g)
}

// expireSessions calls expireMembers for all groups. Without it, a group whose consumers have all
// crashed would keep its stored members, which SQL statements read.
func (c *Coordinator) expireSessions(ctx context.Context) {
	if term, _ := c.o.Node.Term(); term != c.currentTerm() {
		return // the groups in memory belong to an earlier term
	}
	for _, g := range c.groups.listConsumerGroups() {
		if c.expireMembers(ctx, g.id) != errcode.None {
			return
		}
	}
}
