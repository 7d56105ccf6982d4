package coordinator

import (
	"bytes"
	"crypto/rand"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
)

// This file contains the methods with which a classic group handles the requests of its members.

// join handles a JoinGroup request. It sends exactly one response, either immediately or when the
// join phase ends.
func (g *classicGroup) join(client *Client, q *kmsg.JoinGroupRequest, response chan<- *kmsg.JoinGroupResponse) {
	known := g.members[q.MemberID]
	if code := g.validateJoin(q, known); code != errcode.None {
		response <- joinFailed(code, q.MemberID)
		return
	}
	_, isPending := g.pending[q.MemberID]
	switch {
	case q.MemberID == "":
		g.joinNew(client, q, response)
	case isPending:
		g.endPending(q.MemberID)
		g.admit(q.MemberID, client, q, response)
	case known != nil:
		g.rejoin(known, client, q, response)
	default:
		response <- joinFailed(errcode.UnknownMemberID, q.MemberID)
	}
}

func (g *classicGroup) validateJoin(q *kmsg.JoinGroupRequest, known *member) errcode.Code {
	except := q.MemberID
	if q.InstanceID != nil {
		current, exists := g.instances[*q.InstanceID]
		if exists && q.MemberID != "" && current != q.MemberID {
			return errcode.FencedInstanceID
		}
		if exists && q.MemberID == "" {
			except, known = current, g.members[current]
		}
	}
	switch {
	case len(g.members) > 0 && (g.protocolType != q.ProtocolType || !g.supports(q, except)):
		return errcode.InconsistentGroupProtocol
	case known == nil && q.MemberID == "" && len(g.members)+len(g.pending) >= maxGroupMembers:
		return errcode.GroupMaxSizeReached
	}
	return errcode.None
}

// memberIDRequired is the first version in which a new member joins in two steps, so that a lost
// response does not leave an orphaned member in the group.
const memberIDRequired = 4

// joinNew assigns an ID to a new member.
func (g *classicGroup) joinNew(client *Client, q *kmsg.JoinGroupRequest, response chan<- *kmsg.JoinGroupResponse) {
	if q.InstanceID != nil {
		id := newMemberID(*q.InstanceID)
		if current, exists := g.instances[*q.InstanceID]; exists {
			g.replace(g.members[current], id, client, q, response)
			return
		}
		g.admit(id, client, q, response)
		return
	}
	id := newMemberID(client.ID)
	if q.Version < memberIDRequired {
		g.admit(id, client, q, response)
		return
	}
	session := time.Duration(q.SessionTimeoutMillis) * time.Millisecond
	g.pending[id] = time.AfterFunc(session, func() {
		g.do(func(g *classicGroup) {
			g.endPending(id)
			g.completeJoinIfAll()
		})
	})
	response <- joinFailed(errcode.MemberIDRequired, id)
}

// newMemberID returns an unguessable ID, because any client that knows it can act as the member.
func newMemberID(prefix string) string {
	const most = 200
	return prefix[:min(len(prefix), most)] + "-" + rand.Text()
}

func (g *classicGroup) endPending(id string) {
	if t := g.pending[id]; t != nil {
		t.Stop()
		delete(g.pending, id)
	}
}

// admit adds a member and triggers a rebalance.
func (g *classicGroup) admit(id string, client *Client, q *kmsg.JoinGroupRequest, response chan<- *kmsg.JoinGroupResponse) {
	g.joined++
	m := &member{id: id, order: g.joined, joining: response}
	m.update(client, q)
	if q.InstanceID != nil {
		m.instance = *q.InstanceID
		g.instances[m.instance] = id
	}
	g.protocolType = q.ProtocolType
	g.members[id] = m
	g.renewSession(m)
	g.continueRebalance()
}

// continueRebalance continues the join phase, or starts one.
func (g *classicGroup) continueRebalance() {
	switch g.state {
	case groupPreparing:
		g.completeJoinIfAll()
	case groupEmpty:
		g.startInitialRebalance()
	case groupCompleting, groupStable, groupDead:
		g.rebalance()
	}
}

// rejoin adds a known member to the next generation. If the member's metadata is unchanged, it may
// repeat the response for the current generation instead.
func (g *classicGroup) rejoin(m *member, client *Client, q *kmsg.JoinGroupRequest, response chan<- *kmsg.JoinGroupResponse) {
	// An earlier request may still be waiting on a connection that the client has abandoned.
	m.respondToJoin(joinFailed(errcode.RebalanceInProgress, m.id))
	same := m.offers(q)
	m.update(client, q)
	g.renewSession(m)
	switch {
	case g.state == groupCompleting && same, g.state == groupStable && same && m.id != g.leader:
		response <- g.joinResponse(m)
		return
	}
	m.mustRejoin = m.joinsTwice()
	m.joining = response
	g.continueRebalance()
}

// joinsTwice reports whether the member's first SyncGroup after a rejoin is rejected. When
// partitions are added, kafka-python (3.0.13) rejoins on its own initiative, and clears its rejoin
// state as soon as it receives the list of members. If the application's poll times out in the few
// milliseconds before the assignment arrives, the client ignores the assignment and never reads
// again. An error in the SyncGroup response restores that state: the client joins the same
// generation once more, and the other members are not affected.
func (m *member) joinsTwice() bool { return m.software == "kafka-python" }

// skipAssignmentVersion is the first version in which a leader can be told to skip the assignment.
const skipAssignmentVersion = 9

// replace lets a restarted static member replace its previous incarnation. If its protocols and
// metadata are unchanged, it keeps its assignment and the group does not rebalance.
func (g *classicGroup) replace(
	m *member, id string, client *Client, q *kmsg.JoinGroupRequest, response chan<- *kmsg.JoinGroupResponse,
) {
	m.respondToJoin(joinFailed(errcode.FencedInstanceID, m.id))
	m.respondToSync(syncFailed(errcode.FencedInstanceID))
	same, old, leads := m.offers(q), m.id, m.id == g.leader
	delete(g.members, old)
	m.id = id
	g.members[id], g.instances[m.instance] = m, id
	if leads {
		g.leader = id
	}
	m.update(client, q)
	g.renewSession(m)
	if g.state != groupStable || !same {
		m.joining = response
		g.continueRebalance()
		return
	}
	g.unsaved = true
	r := g.joinResponse(m)
	if leads && q.Version < skipAssignmentVersion {
		r.LeaderID, r.Members = old, nil // as the leader, it would compute a new assignment
	}
	r.SkipAssignment = leads
	response <- r
}

// abandonJoin discards a waiting request whose client has disconnected. The member can return until
// its session expires.
func (g *classicGroup) abandonJoin(response chan<- *kmsg.JoinGroupResponse) {
	for _, m := range g.members {
		if m.joining == response {
			m.joining = nil
			g.renewSession(m)
		}
	}
}

func (g *classicGroup) abandonSync(response chan<- *kmsg.SyncGroupResponse) {
	for _, m := range g.members {
		if m.syncing == response {
			m.syncing = nil
		}
	}
}

// sync handles a SyncGroup request. It accepts the leader's assignment and sends each member its
// part.
func (g *classicGroup) sync(q *kmsg.SyncGroupRequest, response chan<- *kmsg.SyncGroupResponse) {
	m, code := g.findMember(q.MemberID, q.InstanceID, q.Generation)
	switch {
	case code != errcode.None:
	case q.ProtocolType != nil && *q.ProtocolType != g.protocolType, q.Protocol != nil && *q.Protocol != g.protocol:
		code = errcode.InconsistentGroupProtocol
	case g.state == groupPreparing, m.mustRejoin:
		code = errcode.RebalanceInProgress
	}
	if m != nil {
		m.mustRejoin = false
	}
	if code != errcode.None {
		response <- syncFailed(code)
		return
	}
	m.respondToSync(syncFailed(errcode.RebalanceInProgress)) // an earlier request may be waiting
	g.renewSession(m)
	m.synced = true
	m.syncing = response
	if g.state == groupCompleting && m.id == g.leader {
		g.assign(q.GroupAssignment)
	}
	if g.state == groupStable {
		g.respondToSyncs()
	}
}

// assign applies the leader's assignment and makes the group stable.
func (g *classicGroup) assign(assignments []kmsg.SyncGroupRequestGroupAssignment) {
	for i := range assignments {
		if m := g.members[assignments[i].MemberID]; m != nil {
			m.assignment = bytes.Clone(assignments[i].MemberAssignment)
		}
	}
	g.state, g.unsaved = groupStable, true
}

func (g *classicGroup) respondToSyncs() {
	all := true
	for _, m := range g.members {
		all = all && m.synced
		r := kmsg.NewPtrSyncGroupResponse()
		r.ProtocolType, r.Protocol = new(g.protocolType), new(g.protocol)
		r.MemberAssignment = append([]byte{}, m.assignment...)
		m.respondToSync(r)
	}
	if all {
		g.stopPhase()
	}
}

func (g *classicGroup) heartbeat(q *kmsg.HeartbeatRequest) errcode.Code {
	m, code := g.findMember(q.MemberID, q.InstanceID, q.Generation)
	if code != errcode.None {
		return code
	}
	g.renewSession(m)
	if g.state == groupPreparing {
		return errcode.RebalanceInProgress
	}
	return errcode.None
}

func (g *classicGroup) leave(memberID string, instanceID *string) errcode.Code {
	if instanceID != nil {
		current, known := g.instances[*instanceID]
		switch {
		case !known:
			return errcode.UnknownMemberID
		case memberID != "" && memberID != current:
			return errcode.FencedInstanceID
		}
		memberID = current
	}
	if _, isPending := g.pending[memberID]; isPending {
		g.endPending(memberID)
		g.completeJoinIfAll()
		return errcode.None
	}
	m := g.members[memberID]
	if m == nil {
		return errcode.UnknownMemberID
	}
	g.drop(m)
	g.afterDrop()
	return errcode.None
}
