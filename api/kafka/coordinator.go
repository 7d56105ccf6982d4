package kafka

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/consumergroup"
	"kalamlog.dev/kalam/api/kafka/errcode"
)

// Limits on groups. Session timeouts are those of other brokers but for a lower minimum.
const (
	maxGroups         = 10_000
	maxGroupMembers   = 1_000
	maxGroupID        = 1_024 // bytes
	minSessionTimeout = time.Second
	maxSessionTimeout = 30 * time.Minute
)

// coordinator keeps the members of consumer groups in memory. That they are stored too, and committed
// offsets, is not its business. Safe for concurrent use. Lock order: group.mu before
// coordinator.mu; coordinator.mu is never held while taking a group's.
type coordinator struct {
	logger *slog.Logger
	empty  func(group string) // is told of groups that have lost their last member; may be nil

	// mu guards what follows.
	mu     sync.Mutex
	closed bool
	groups map[string]*group
	// those of the newer protocol; no id is in both
	consumerGroups map[string]*consumerGroup
}

func newCoordinator(logger *slog.Logger) *coordinator {
	return &coordinator{logger: logger, groups: make(map[string]*group), consumerGroups: make(map[string]*consumerGroup)}
}

// validGroupID reports whether id can be stored: ids are TEXT.
func validGroupID(id string) bool { return id != "" && len(id) <= maxGroupID && utf8.ValidString(id) }

// with runs f with the group locked and returns true, or false if there is no such group (with
// create: if there can be none). A group that f leaves without members is forgotten.
func (c *coordinator) with(id string, create bool, f func(*group)) bool {
	for {
		g := c.group(id, create)
		if g == nil {
			return false
		}
		if g.do(f) {
			return true
		}
	}
}

func (c *coordinator) group(id string, create bool) *group {
	c.mu.Lock()
	defer c.mu.Unlock()
	g := c.groups[id]
	if g == nil && create && !c.closed && len(c.groups)+len(c.consumerGroups) < maxGroups && c.consumerGroups[id] == nil {
		g = newGroup(c, id)
		c.groups[id] = g
	}
	return g
}

// forget drops a group that is dead.
func (c *coordinator) forget(g *group) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.groups[g.id] == g {
		delete(c.groups, g.id)
	}
}

// list returns the groups that have members, by id.
func (c *coordinator) list() []*group {
	c.mu.Lock()
	defer c.mu.Unlock()
	groups := make([]*group, 0, len(c.groups))
	for _, g := range c.groups {
		groups = append(groups, g)
	}
	slices.SortFunc(groups, func(a, b *group) int { return strings.Compare(a.id, b.id) })
	return groups
}

// takeOver begins to coordinate the groups that the previous coordinator has stored.
func (c *coordinator) takeOver(classic map[string]*storedGroup, newer map[string]*consumerGroup) {
	groups := make(map[string]*group, len(classic))
	for id, stored := range classic {
		groups[id] = newGroup(c, id)
		groups[id].do(func(g *group) { g.restore(stored) })
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.consumerGroups = newer
	maps.Copy(c.groups, groups)
}

// reset forgets every group. Members that wait are told to look for the coordinator.
func (c *coordinator) reset() {
	for _, g := range c.list() {
		g.do((*group).shutdown)
	}
	for _, g := range c.listConsumers() {
		g.do(func(*consumergroup.Group) { g.dead = true })
		c.forgetConsumers(g)
	}
}

// listConsumers returns the groups of the newer protocol by id.
func (c *coordinator) listConsumers() []*consumerGroup {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.SortedFunc(maps.Values(c.consumerGroups), func(a, b *consumerGroup) int { return strings.Compare(a.id, b.id) })
}

// close answers whoever waits and stops every timer.
func (c *coordinator) close() {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	for _, g := range c.list() {
		g.do((*group).shutdown)
	}
}

// join answers a JoinGroup request, which may take as long as the group's members take to come
// together.
func (c *coordinator) join(ctx context.Context, p *peer, q *kmsg.JoinGroupRequest) *kmsg.JoinGroupResponse {
	if code := checkJoin(q); code != errcode.None {
		return joinFailed(code, q.MemberID)
	}
	answer := make(chan *kmsg.JoinGroupResponse, 1)
	if !c.with(q.Group, q.MemberID == "", func(g *group) { g.join(p, q, answer) }) {
		if g, _ := c.consumers(q.Group, false); g != nil {
			return joinFailed(errcode.InconsistentGroupProtocol, q.MemberID)
		}
		if q.MemberID == "" {
			return joinFailed(errcode.CoordinatorNotAvailable, "")
		}
		return joinFailed(errcode.UnknownMemberID, q.MemberID)
	}
	select {
	case r := <-answer:
		return r
	case <-ctx.Done():
		c.with(q.Group, false, func(g *group) { g.abandonJoin(answer) })
		return joinFailed(errcode.NotCoordinator, q.MemberID)
	}
}

func checkJoin(q *kmsg.JoinGroupRequest) errcode.Code {
	session := time.Duration(q.SessionTimeoutMillis) * time.Millisecond
	switch {
	case !validGroupID(q.Group):
		return errcode.InvalidGroupID
	case session < minSessionTimeout || session > maxSessionTimeout:
		return errcode.InvalidSessionTimeout
	case q.ProtocolType == "" || len(q.Protocols) == 0:
		return errcode.InconsistentGroupProtocol
	}
	return errcode.None
}

func joinFailed(code errcode.Code, memberID string) *kmsg.JoinGroupResponse {
	r := kmsg.NewPtrJoinGroupResponse()
	r.ErrorCode = code
	r.Generation = -1
	r.MemberID = memberID
	return r
}

// sync answers a SyncGroup request once the leader has sent the assignment.
func (c *coordinator) sync(ctx context.Context, q *kmsg.SyncGroupRequest) *kmsg.SyncGroupResponse {
	answer := make(chan *kmsg.SyncGroupResponse, 1)
	if !c.with(q.Group, false, func(g *group) { g.sync(q, answer) }) {
		return syncFailed(errcode.UnknownMemberID)
	}
	select {
	case r := <-answer:
		return r
	case <-ctx.Done():
		c.with(q.Group, false, func(g *group) { g.abandonSync(answer) })
		return syncFailed(errcode.NotCoordinator)
	}
}

func syncFailed(code errcode.Code) *kmsg.SyncGroupResponse {
	r := kmsg.NewPtrSyncGroupResponse()
	r.ErrorCode = code
	return r
}

// heartbeat keeps a member alive and tells it whether to join again.
func (c *coordinator) heartbeat(q *kmsg.HeartbeatRequest) errcode.Code {
	code := errcode.UnknownMemberID
	c.with(q.Group, false, func(g *group) { code = g.heartbeat(q) })
	return code
}

// leave removes a member, named by its id or its instance id.
func (c *coordinator) leave(groupID, memberID string, instanceID *string) errcode.Code {
	code := errcode.UnknownMemberID
	c.with(groupID, false, func(g *group) { code = g.leave(memberID, instanceID) })
	return code
}

// beginCommit checks that the sender of a commit may make it. Until done is called, which must
// happen, the group does not start a new generation: a late commit of an old owner could otherwise
// overtake one of the new.
func (c *coordinator) beginCommit(by *committer, partitions []consumergroup.Partition) (done func(), code errcode.Code) {
	done = func() {}
	if g, _ := c.consumers(by.group, false); g != nil {
		return done, g.mayCommit(by, partitions)
	}
	exists := c.with(by.group, false, func(g *group) {
		if code = g.mayCommit(by); code == errcode.None {
			g.commits++
			done = func() { g.do((*group).endCommit) }
		}
	})
	switch {
	case !exists && by.generation >= 0 && by.byEpoch:
		return done, errcode.UnknownMemberID // clients of that protocol know no generations
	case !exists && by.generation >= 0:
		return done, errcode.IllegalGeneration
	}
	return done, code
}
