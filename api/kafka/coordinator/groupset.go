package coordinator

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
	"kalamlog.dev/kalam/materializer/catalog"
)

// Limits on groups. The session timeouts match those of other brokers, except for a lower minimum.
const (
	defaultMaxGroups  = 10_000
	maxGroupMembers   = catalog.MaxTopicPartitions // one for each partition of the largest topic
	MaxGroupID        = 1_024                      // bytes
	minSessionTimeout = time.Second
	maxSessionTimeout = 30 * time.Minute
)

// groupSet holds the groups and their members in memory. It does not store them, and it does not
// know committed offsets. It is safe for concurrent use. A group's lock is acquired before
// groupSet.mu, and never while groupSet.mu is held.
type groupSet struct {
	logger  *slog.Logger
	limit   int                // of groups
	onEmpty func(group string) // called when a classic group loses its last member; may be nil

	// mu guards the following fields.
	mu      sync.Mutex
	closed  bool
	classic map[string]*classicGroup
	// No ID is in both maps.
	consumer map[string]*consumerGroup
}

func newGroupSet(logger *slog.Logger, limit int) *groupSet {
	return &groupSet{logger: logger, limit: limit, classic: make(map[string]*classicGroup), consumer: make(map[string]*consumerGroup)}
}

// ValidGroupID reports whether id is a valid group ID. IDs are stored as TEXT.
func ValidGroupID(id string) bool { return id != "" && len(id) <= MaxGroupID && utf8.ValidString(id) }

// with runs f with a classic group locked and returns true. It returns false if the group does not
// exist or, with create, cannot be created. If f leaves the group without members, the group is
// removed.
func (s *groupSet) with(id string, create bool, f func(*classicGroup)) bool {
	for {
		g := s.classicGroup(id, create)
		if g == nil {
			return false
		}
		if g.do(f) {
			return true
		}
	}
}

func (s *groupSet) classicGroup(id string, create bool) *classicGroup {
	s.mu.Lock()
	defer s.mu.Unlock()
	g := s.classic[id]
	if g == nil && create && !s.closed && len(s.classic)+len(s.consumer) < s.limit && s.consumer[id] == nil {
		g = newClassicGroup(s, id)
		s.classic[id] = g
	}
	return g
}

// remove removes a classic group that is dead.
func (s *groupSet) remove(g *classicGroup) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.classic[g.id] == g {
		delete(s.classic, g.id)
	}
}

// list returns the classic groups, sorted by ID.
func (s *groupSet) list() []*classicGroup {
	s.mu.Lock()
	defer s.mu.Unlock()
	groups := make([]*classicGroup, 0, len(s.classic))
	for _, g := range s.classic {
		groups = append(groups, g)
	}
	slices.SortFunc(groups, func(a, b *classicGroup) int { return strings.Compare(a.id, b.id) })
	return groups
}

// takeOver installs the groups that the previous coordinator stored.
func (s *groupSet) takeOver(classic map[string]*storedGroup, consumer map[string]*consumerGroup) {
	groups := make(map[string]*classicGroup, len(classic))
	for id, stored := range classic {
		groups[id] = newClassicGroup(s, id)
		groups[id].do(func(g *classicGroup) { g.restore(stored) })
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.consumer = consumer
	maps.Copy(s.classic, groups)
}

// reset removes all groups. Waiting members are told to look for the coordinator.
func (s *groupSet) reset() {
	for _, g := range s.list() {
		g.do((*classicGroup).shutdown)
	}
	for _, g := range s.listConsumerGroups() {
		g.do(func(*consumergroup.Group) { g.dead = true })
		s.removeConsumerGroup(g)
	}
}

// listConsumerGroups returns the consumer protocol groups, sorted by ID.
func (s *groupSet) listConsumerGroups() []*consumerGroup {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.SortedFunc(maps.Values(s.consumer), func(a, b *consumerGroup) int { return strings.Compare(a.id, b.id) })
}

// close responds to all waiting requests and stops all timers.
func (s *groupSet) close() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	for _, g := range s.list() {
		g.do((*classicGroup).shutdown)
	}
}

// join handles a JoinGroup request. It may block until all members of the group have joined.
func (s *groupSet) join(ctx context.Context, client *Client, q *kmsg.JoinGroupRequest) *kmsg.JoinGroupResponse {
	if code := checkJoin(q); code != errcode.None {
		return joinFailed(code, q.MemberID)
	}
	response := make(chan *kmsg.JoinGroupResponse, 1)
	if !s.with(q.Group, q.MemberID == "", func(g *classicGroup) { g.join(client, q, response) }) {
		if g, _ := s.consumerGroup(q.Group, false); g != nil {
			return joinFailed(errcode.InconsistentGroupProtocol, q.MemberID)
		}
		if q.MemberID == "" {
			return joinFailed(errcode.CoordinatorNotAvailable, "")
		}
		return joinFailed(errcode.UnknownMemberID, q.MemberID)
	}
	select {
	case r := <-response:
		return r
	case <-ctx.Done():
		s.with(q.Group, false, func(g *classicGroup) { g.abandonJoin(response) })
		return joinFailed(errcode.NotCoordinator, q.MemberID)
	}
}

func checkJoin(q *kmsg.JoinGroupRequest) errcode.Code {
	session := time.Duration(q.SessionTimeoutMillis) * time.Millisecond
	switch {
	case !ValidGroupID(q.Group):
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

// sync handles a SyncGroup request. It blocks until the leader has sent the assignment.
func (s *groupSet) sync(ctx context.Context, q *kmsg.SyncGroupRequest) *kmsg.SyncGroupResponse {
	response := make(chan *kmsg.SyncGroupResponse, 1)
	if !s.with(q.Group, false, func(g *classicGroup) { g.sync(q, response) }) {
		return syncFailed(errcode.UnknownMemberID)
	}
	select {
	case r := <-response:
		return r
	case <-ctx.Done():
		s.with(q.Group, false, func(g *classicGroup) { g.abandonSync(response) })
		return syncFailed(errcode.NotCoordinator)
	}
}

func syncFailed(code errcode.Code) *kmsg.SyncGroupResponse {
	r := kmsg.NewPtrSyncGroupResponse()
	r.ErrorCode = code
	return r
}

// heartbeat renews a member's session and tells it whether to rejoin.
func (s *groupSet) heartbeat(q *kmsg.HeartbeatRequest) errcode.Code {
	code := errcode.UnknownMemberID
	s.with(q.Group, false, func(g *classicGroup) { code = g.heartbeat(q) })
	return code
}

// leave removes the member with the given member ID or instance ID.
func (s *groupSet) leave(groupID, memberID string, instanceID *string) errcode.Code {
	code := errcode.UnknownMemberID
	s.with(groupID, false, func(g *classicGroup) { code = g.leave(memberID, instanceID) })
	return code
}

// beginCommit checks that the sender may commit. The caller must call done. Until then, the group
// does not start a new generation, so a delayed commit from a partition's old owner cannot
// overwrite a commit from its new owner.
func (s *groupSet) beginCommit(by *committer, partitions []consumergroup.Partition) (done func(), code errcode.Code) {
	done = func() {}
	if g, _ := s.consumerGroup(by.group, false); g != nil {
		return done, g.checkCommit(by, partitions)
	}
	exists := s.with(by.group, false, func(g *classicGroup) {
		if code = g.checkCommit(by); code == errcode.None {
			g.commits++
			done = func() { g.do((*classicGroup).endCommit) }
		}
	})
	switch {
	case !exists && by.generation >= 0 && by.byEpoch:
		return done, errcode.UnknownMemberID // the consumer protocol has no generations
	case !exists && by.generation >= 0:
		return done, errcode.IllegalGeneration
	}
	return done, code
}

// consumerGroup returns the consumer protocol group with an ID. If create is set, it creates a
// missing group, unless a classic group has that ID.
func (s *groupSet) consumerGroup(id string, create bool) (*consumerGroup, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	g := s.consumer[id]
	switch {
	case g != nil:
		return g, nil
	case !create:
		return nil, errcode.New(errcode.UnknownMemberID, "the member is not in the group")
	case s.classic[id] != nil:
		return nil, errClassicGroup
	case s.closed || len(s.classic)+len(s.consumer) >= s.limit:
		return nil, errcode.New(errcode.CoordinatorNotAvailable, "there are too many groups")
	}
	g = &consumerGroup{id: id, state: consumergroup.New(consumerLimits())}
	s.consumer[id] = g
	return g, nil
}

func (s *groupSet) addConsumerGroup(g *consumerGroup) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.consumer[g.id] = g
}

func (s *groupSet) removeConsumerGroup(g *consumerGroup) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.consumer[g.id] == g {
		delete(s.consumer, g.id)
	}
}

// hasMembers reports whether a group of either protocol has members.
func (s *groupSet) hasMembers(id string) bool {
	found := false
	s.with(id, false, func(g *classicGroup) { found = len(g.members) > 0 })
	if g, _ := s.consumerGroup(id, false); g != nil {
		g.do(func(state *consumergroup.Group) { found = !state.Empty() })
	}
	return found
}
