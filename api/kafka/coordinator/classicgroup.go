package coordinator

import (
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
)

// groupState is the state of a classic group. The values are the names that the protocol uses.
type groupState string

const (
	groupEmpty      groupState = "Empty"
	groupPreparing  groupState = "PreparingRebalance"  // waiting for all members to join
	groupCompleting groupState = "CompletingRebalance" // waiting for the leader's assignment
	groupStable     groupState = "Stable"
	groupDead       groupState = "Dead" // reported for groups that do not exist
)

// classicGroup is the state machine of the classic group protocol. All its methods except do must
// be called from do, which holds mu.
//
//	Empty ──join──► Preparing ──all joined, or timeout──► Completing ──leader's sync──► Stable
//	                    ▲──────── join with other metadata, leave, session expired ───────┘
type classicGroup struct {
	set *groupSet
	id  string

	// mu guards the following fields and the members. Nothing blocks while it is held.
	mu           sync.Mutex
	dead         bool // the group was removed from its groupSet
	state        groupState
	unsaved      bool // the current assignment is not stored yet
	initial      bool // the first join phase is in progress; see initialRebalanceDelay
	generation   int32
	protocolType string
	protocol     string
	leader       string // member ID
	joined       int    // counts the members that ever joined, to order them
	members      map[string]*member
	instances    map[string]string      // instance ID -> member ID
	pending      map[string]*time.Timer // member IDs that were issued but have not joined yet
	phase        phaseTimer             // limits the wait for joins or syncs
	// commits counts the offset commits in progress. No generation starts until they complete.
	commits int
}

// phaseTimer runs a function once, with the group locked, when a phase times out.
type phaseTimer struct {
	timer *time.Timer
	round int
}

func newClassicGroup(set *groupSet, id string) *classicGroup {
	return &classicGroup{
		set: set, id: id, state: groupEmpty,
		members: make(map[string]*member), instances: make(map[string]string), pending: make(map[string]*time.Timer),
	}
}

// do runs f with the group locked, and then removes the group if it has no members, pending members
// or commits. If the group was already removed, it returns false without running f.
func (g *classicGroup) do(f func(*classicGroup)) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.dead {
		return false
	}
	f(g)
	if !g.dead && len(g.members) == 0 && len(g.pending) == 0 && g.commits == 0 {
		g.remove()
		if g.set.onEmpty != nil {
			g.set.onEmpty(g.id)
		}
	}
	return true
}

func (g *classicGroup) remove() {
	g.stopPhase()
	g.dead = true
	g.set.remove(g)
}

// shutdown ends the group and tells waiting members to look for the coordinator.
func (g *classicGroup) shutdown() { g.end(errcode.NotCoordinator) }

// end responds to all waiting requests with code and removes the group.
func (g *classicGroup) end(code errcode.Code) {
	for _, m := range g.members {
		m.respondToJoin(joinFailed(code, m.id))
		m.respondToSync(syncFailed(code))
		m.expiry.Stop()
	}
	for _, t := range g.pending {
		t.Stop()
	}
	g.members, g.instances, g.pending = nil, nil, nil
	g.remove()
}

// startPhase calls f after d, unless stopPhase or startPhase is called first.
func (g *classicGroup) startPhase(d time.Duration, f func(*classicGroup)) {
	g.stopPhase()
	round := g.phase.round
	g.phase.timer = time.AfterFunc(d, func() {
		g.do(func(g *classicGroup) {
			if g.phase.round == round {
				f(g)
			}
		})
	})
}

func (g *classicGroup) stopPhase() {
	g.phase.round++
	if g.phase.timer != nil {
		g.phase.timer.Stop()
		g.phase.timer = nil
	}
}

// initialRebalanceDelay is the minimum duration of a group's first join phase. Consumers that start
// together then share one rebalance, and kafka-python, which joins before it knows the partitions,
// learns them before it assigns them. Other brokers wait 3 seconds.
const initialRebalanceDelay = 500 * time.Millisecond

// startInitialRebalance starts the first join phase of a group that had no members.
func (g *classicGroup) startInitialRebalance() {
	g.state, g.initial = groupPreparing, true
	g.startPhase(min(initialRebalanceDelay, g.rebalanceTimeout()), (*classicGroup).rebalance)
}

// rebalance asks every member to rejoin.
func (g *classicGroup) rebalance() {
	g.initial = false
	for _, m := range g.members {
		m.respondToSync(syncFailed(errcode.RebalanceInProgress))
	}
	g.state = groupPreparing
	g.startPhase(g.rebalanceTimeout(), (*classicGroup).joinTimedOut)
	g.completeJoinIfAll()
}

func (g *classicGroup) rebalanceTimeout() time.Duration {
	var d time.Duration
	for _, m := range g.members {
		d = max(d, m.rebalanceTimeout)
	}
	return d
}

// completeJoinIfAll ends the join phase if all known members have joined.
func (g *classicGroup) completeJoinIfAll() {
	if g.state != groupPreparing || g.initial || len(g.pending) > 0 || g.commits > 0 {
		return
	}
	for _, m := range g.members {
		if m.joining == nil {
			return
		}
	}
	g.completeJoin()
}

// commitGrace is the interval by which a join phase that has timed out is extended while offset
// commits are in progress.
const commitGrace = 100 * time.Millisecond

// joinTimedOut ends the join phase without the members that have not joined.
func (g *classicGroup) joinTimedOut() {
	if g.commits > 0 {
		g.startPhase(commitGrace, (*classicGroup).joinTimedOut)
		return
	}
	g.completeJoin()
}

// completeJoin starts the next generation with the members that have joined. Dynamic members that
// have not joined are removed. Static members remain until their session expires.
func (g *classicGroup) completeJoin() {
	waiting := 0
	for _, m := range g.members {
		switch {
		case m.joining != nil:
			waiting++
		case m.instance == "":
			g.drop(m)
		}
	}
	switch {
	case len(g.members) == 0:
		g.setEmpty()
	case waiting == 0:
		g.startPhase(g.rebalanceTimeout(), (*classicGroup).joinTimedOut)
	default:
		g.beginGeneration()
	}
}

func (g *classicGroup) setEmpty() {
	g.stopPhase()
	g.state, g.leader, g.protocol, g.protocolType = groupEmpty, "", "", ""
}

// beginGeneration responds to the members that have joined. The leader receives the list of all
// members so that it can assign partitions to them.
func (g *classicGroup) beginGeneration() {
	g.generation++
	g.protocol = g.selectProtocol()
	g.state, g.unsaved = groupCompleting, false // it is stored once it has an assignment
	if l := g.members[g.leader]; l == nil || l.joining == nil {
		g.leader = g.firstJoining().id
	}
	for _, m := range g.inOrder() {
		m.synced = false
		m.assignment = nil
		if m.joining == nil {
			m.synced = true // an absent static member remains until its session expires
			continue
		}
		m.respondToJoin(g.joinResponse(m))
		g.renewSession(m)
	}
	g.startPhase(g.rebalanceTimeout(), (*classicGroup).dropUnsynced)
}

// joinResponse returns the JoinGroup response for a member of the current generation.
func (g *classicGroup) joinResponse(m *member) *kmsg.JoinGroupResponse {
	r := kmsg.NewPtrJoinGroupResponse()
	r.Generation = g.generation
	r.ProtocolType, r.Protocol = new(g.protocolType), new(g.protocol)
	r.LeaderID, r.MemberID = g.leader, m.id
	if m.id == g.leader {
		r.Members = g.memberMetadata()
	}
	return r
}

func (g *classicGroup) memberMetadata() []kmsg.JoinGroupResponseMember {
	var members []kmsg.JoinGroupResponseMember
	for _, m := range g.inOrder() {
		r := kmsg.NewJoinGroupResponseMember()
		r.MemberID = m.id
		r.InstanceID = m.instanceID()
		r.ProtocolMetadata = m.metadata(g.protocol)
		members = append(members, r)
	}
	return members
}

// dropUnsynced removes the members that joined but never requested their assignment.
func (g *classicGroup) dropUnsynced() {
	dropped := false
	for _, m := range g.members {
		if !m.synced {
			g.drop(m)
			dropped = true
		}
	}
	if dropped {
		g.afterDrop()
	}
}

// drop removes a member without affecting the others. The caller must then call afterDrop.
func (g *classicGroup) drop(m *member) {
	m.expiry.Stop()
	delete(g.members, m.id)
	if m.instance != "" && g.instances[m.instance] == m.id {
		delete(g.instances, m.instance)
	}
	m.respondToJoin(joinFailed(errcode.UnknownMemberID, m.id))
	m.respondToSync(syncFailed(errcode.UnknownMemberID))
}

// afterDrop rebalances the group after a member was removed.
func (g *classicGroup) afterDrop() {
	switch {
	case len(g.members) == 0:
		g.setEmpty()
	case g.state == groupPreparing:
		g.completeJoinIfAll()
	case g.state == groupCompleting || g.state == groupStable:
		g.rebalance()
	}
}

// checkCommit validates the sender of an offset commit. A transactional commit may be anonymous,
// because older request versions do not identify the member, and it is allowed during a rebalance.
func (g *classicGroup) checkCommit(by *committer) errcode.Code {
	if by.anonymous() && (by.inTransaction || len(g.members) == 0) {
		return errcode.None
	}
	m, code := g.findMember(by.member, by.instance, by.generation)
	if code != errcode.None {
		return code
	}
	g.renewSession(m)
	if g.state == groupCompleting && !by.inTransaction {
		return errcode.RebalanceInProgress
	}
	return errcode.None
}

func (g *classicGroup) endCommit() {
	g.commits--
	g.completeJoinIfAll()
}
