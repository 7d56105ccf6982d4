package coordinator

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
)

// member is a member of a classic group. The group's mu guards it.
type member struct {
	id, instance     string
	clientID, host   string
	user             string // the authenticated user
	software         string // see Client
	order            int    // position in the order in which members first joined
	sessionTimeout   time.Duration
	rebalanceTimeout time.Duration
	protocols        []memberProtocol // in order of preference
	assignment       []byte
	synced           bool // has requested its assignment in this generation
	mustRejoin       bool // must rejoin before it gets its assignment; see joinsTwice

	joining chan<- *kmsg.JoinGroupResponse // receives one response; nil unless the member is waiting
	syncing chan<- *kmsg.SyncGroupResponse // the same for SyncGroup

	expiry   *time.Timer // expires the session
	renewals int         // distinguishes the current timer from one that fired late
}

// memberProtocol is an assignment strategy that a member supports, with its metadata for the
// leader.
type memberProtocol struct {
	name     string
	metadata []byte
}

// update copies the member's settings from a JoinGroup request.
func (m *member) update(client *Client, q *kmsg.JoinGroupRequest) {
	m.clientID, m.host, m.software, m.user = client.ID, client.Host, client.Software, client.User
	m.sessionTimeout = time.Duration(q.SessionTimeoutMillis) * time.Millisecond
	m.rebalanceTimeout = m.sessionTimeout
	if q.Version >= 1 && q.RebalanceTimeoutMillis > 0 {
		m.rebalanceTimeout = time.Duration(q.RebalanceTimeoutMillis) * time.Millisecond
	}
	m.protocols = m.protocols[:0]
	for i := range q.Protocols {
		// Copy the metadata so that the member does not retain the request's buffer.
		m.protocols = append(m.protocols, memberProtocol{q.Protocols[i].Name, bytes.Clone(q.Protocols[i].Metadata)})
	}
}

// offers reports whether q has the same protocols and metadata as m.
func (m *member) offers(q *kmsg.JoinGroupRequest) bool {
	return slices.EqualFunc(m.protocols, q.Protocols, func(have memberProtocol, now kmsg.JoinGroupRequestProtocol) bool {
		return have.name == now.Name && bytes.Equal(have.metadata, now.Metadata)
	})
}

func (m *member) metadata(protocol string) []byte {
	for i := range m.protocols {
		if m.protocols[i].name == protocol {
			return m.protocols[i].metadata
		}
	}
	return []byte{}
}

func (m *member) instanceID() *string {
	if m.instance == "" {
		return nil
	}
	return &m.instance
}

func (m *member) respondToJoin(r *kmsg.JoinGroupResponse) {
	if m.joining != nil {
		m.joining <- r
		m.joining = nil
	}
}

func (m *member) respondToSync(r *kmsg.SyncGroupResponse) {
	if m.syncing != nil {
		m.syncing <- r
		m.syncing = nil
	}
}

// renewSession restarts the session timeout of m.
func (g *classicGroup) renewSession(m *member) {
	if m.expiry != nil {
		m.expiry.Stop()
	}
	m.renewals++
	renewal := m.renewals
	m.expiry = time.AfterFunc(m.sessionTimeout, func() {
		g.do(func(g *classicGroup) {
			// A member that is waiting for the others to join cannot send heartbeats.
			if g.members[m.id] == m && m.renewals == renewal && m.joining == nil {
				g.drop(m)
				g.afterDrop()
			}
		})
	})
}

// inOrder returns the members in the order in which they joined.
func (g *classicGroup) inOrder() []*member {
	members := make([]*member, 0, len(g.members))
	for _, m := range g.members {
		members = append(members, m)
	}
	slices.SortFunc(members, func(a, b *member) int { return cmp.Compare(a.order, b.order) })
	return members
}

func (g *classicGroup) firstJoining() *member {
	members := g.inOrder()
	return members[slices.IndexFunc(members, func(m *member) bool { return m.joining != nil })]
}

// supports reports whether one of the protocols in q is supported by every member other than
// except.
func (g *classicGroup) supports(q *kmsg.JoinGroupRequest, except string) bool {
	return slices.ContainsFunc(q.Protocols, func(p kmsg.JoinGroupRequestProtocol) bool {
		return g.allOffer(p.Name, except)
	})
}

func (g *classicGroup) allOffer(protocol, except string) bool {
	for _, m := range g.members {
		has := func(p memberProtocol) bool { return p.name == protocol }
		if m.id != except && !slices.ContainsFunc(m.protocols, has) {
			return false
		}
	}
	return true
}

// selectProtocol returns the protocol that most members prefer, among those that all members
// support.
func (g *classicGroup) selectProtocol() string {
	votes := make(map[string]int)
	best := ""
	for _, m := range g.inOrder() {
		for i := range m.protocols {
			if name := m.protocols[i].name; g.allOffer(name, "") {
				votes[name]++
				if best == "" || votes[name] > votes[best] {
					best = name
				}
				break
			}
		}
	}
	return best
}

// findMember returns the sender of a request, and checks that it names the current generation.
func (g *classicGroup) findMember(id string, instance *string, generation int32) (*member, errcode.Code) {
	if instance != nil {
		switch current, known := g.instances[*instance]; {
		case !known:
			return nil, errcode.UnknownMemberID
		case current != id:
			return nil, errcode.FencedInstanceID
		}
	}
	m := g.members[id]
	switch {
	case m == nil:
		return nil, errcode.UnknownMemberID
	case generation != g.generation:
		return nil, errcode.IllegalGeneration
	}
	return m, errcode.None
}
