package consumergroup

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"kalamlog.dev/kalam/api/kafka/errcode"
)

// Limits are what a Group allows.
type Limits struct {
	Members int           // at most
	Session time.Duration // after which a member without heartbeat has left
}

// Group is a consumer group of the newer protocol.
type Group struct {
	limits  Limits
	epoch   int32 // grows with each change of members and of what they subscribe to
	target  int32 // the epoch that members are assigned partitions for
	members map[string]*Member
	// who has a partition, or has yet to give it back
	owners map[Partition]*Member
	// ids of members that are not as they were when Changed was called last
	changed map[string]struct{}
	// No member expires between these times, so a heartbeat need not check all others.
	checked, due time.Time
}

// New returns a group without members.
func New(l Limits) *Group {
	return &Group{
		limits: l, members: make(map[string]*Member), owners: make(map[Partition]*Member), changed: make(map[string]struct{}),
	}
}

// Restore returns the group of members that were stored. They have a whole session to be heard of.
func Restore(l Limits, members []*Member, now time.Time) *Group {
	g := New(l)
	for _, m := range members {
		g.members[m.ID] = m
		g.epoch = max(g.epoch, m.Epoch, m.PreviousEpoch)
		m.seen, m.revokeBy = now, now.Add(m.RebalanceTimeout)
		g.hold(m)
	}
	return g
}

// Empty reports whether the group has no members.
func (g *Group) Empty() bool { return len(g.members) == 0 }

// Adopt marks all members as changed, in a group that was made of one of the older protocol.
func (g *Group) Adopt() {
	for _, m := range g.members {
		g.note(m)
	}
}

// Alive notes that a member of the older protocol has been heard of, and reports whether it has to
// join again to get its assignment.
func (g *Group) Alive(m *Member, now time.Time) (again bool) {
	m.seen = now
	g.Expire(now)
	g.assign()
	if m.Epoch != g.target || len(m.Revoking) > 0 {
		return true
	}
	for p := range m.target {
		if g.owners[p] == nil {
			return true
		}
	}
	return false
}

// Remove takes a member out of the group.
func (g *Group) Remove(m *Member) { g.remove(m) }

// Instance returns the member with an instance id, nil if there is none.
func (g *Group) Instance(id string) *Member { return g.instance(id) }

// Vanished reports whether the group has no members, and all that were are stored as gone.
func (g *Group) Vanished() bool { return len(g.members) == 0 && len(g.changed) == 0 }

// Member returns the member with an id, nil if there is none.
func (g *Group) Member(id string) *Member { return g.members[id] }

// Epoch returns the group's epoch, and the one that partitions are assigned for.
func (g *Group) Epoch() (group, assignment int32) { return g.epoch, g.target }

// Members returns the members by id. They are the group's own.
func (g *Group) Members() []*Member {
	return slices.SortedFunc(maps.Values(g.members), func(a, b *Member) int { return cmp.Compare(a.ID, b.ID) })
}

// Changed returns the members that have changed since it was called last: nil for those who have
// left. They have to be stored before anybody is told what they are assigned.
func (g *Group) Changed() map[string]*Member {
	all := make(map[string]*Member, len(g.changed))
	for id := range g.changed {
		all[id] = g.members[id]
	}
	clear(g.changed)
	return all
}

// Unsaved takes back members that Changed gave and that could not be stored.
func (g *Group) Unsaved(changed map[string]*Member) {
	for id := range changed {
		g.changed[id] = struct{}{}
	}
}

// note records a change of m, which may also make it expire earlier.
func (g *Group) note(m *Member) { g.changed[m.ID], g.due = struct{}{}, time.Time{} }

func (g *Group) hold(m *Member) {
	for p := range m.Assigned {
		g.owners[p] = m
	}
	for p := range m.Revoking {
		g.owners[p] = m
	}
}

func (g *Group) release(m *Member, all Partitions) {
	for p := range all {
		if g.owners[p] == m {
			delete(g.owners, p)
		}
	}
}

// Heartbeat takes a member in, moves it towards its assignment, or lets it go. The error is an
// *errcode.Error.
func (g *Group) Heartbeat(h *Heartbeat, now time.Time) (Answer, error) {
	if err := h.check(); err != nil {
		return Answer{}, err
	}
	g.Expire(now)
	if h.Epoch < joining {
		return g.leave(h, now)
	}
	m, err := g.find(h)
	if err != nil {
		return Answer{}, err
	}
	subscribed, err := m.subscribe(h)
	if err != nil {
		return Answer{}, err
	}
	if _, member := g.members[m.ID]; !member {
		g.members[m.ID] = m
		g.epoch, subscribed = max(g.epoch, h.Floor), true
	}
	assignor := m.Assignor
	if m.update(h) || subscribed {
		g.note(m)
	}
	if subscribed || assignor != m.Assignor {
		g.epoch++
	}
	m.seen = now
	g.assign()
	before := m.Assigned
	g.reconcile(m, h.Owned, now)
	a := Answer{Epoch: m.Epoch}
	if h.full() || !m.Assigned.equal(before) {
		a.Assigned = m.Assigned
	}
	return a, nil
}

// find returns the member that a heartbeat is from, or a new one if it joins.
func (g *Group) find(h *Heartbeat) (*Member, error) {
	m := g.members[h.Member]
	if h.Instance != "" && (m == nil || m.Instance != h.Instance) {
		if static := g.instance(h.Instance); static != nil {
			return g.findStatic(static, h)
		}
	}
	switch {
	case m != nil && m.Instance != h.Instance && h.Instance != "":
		return nil, errcode.Errorf(errcode.UnknownMemberID, "instance %q is not in the group", h.Instance)
	case m != nil:
		return m, m.checkEpoch(h)
	case h.Epoch != joining:
		return nil, errcode.Errorf(errcode.UnknownMemberID, "member %q is not in the group", h.Member)
	case len(g.members) >= g.limits.Members:
		return nil, errcode.Errorf(errcode.GroupMaxSizeReached, "the group has %d members, which is the most that it may have", g.limits.Members)
	}
	return &Member{ID: h.Member, Instance: h.Instance, Assigned: make(Partitions)}, nil
}

func (g *Group) instance(id string) *Member {
	for _, m := range g.members {
		if m.Instance == id {
			return m
		}
	}
	return nil
}

// findStatic handles a heartbeat with the instance id of m and another member id. A member that has
// restarted goes on with what it had.
func (g *Group) findStatic(m *Member, h *Heartbeat) (*Member, error) {
	switch {
	case h.Epoch != joining:
		return nil, errcode.Errorf(errcode.FencedInstanceID, "another member has the instance id %q", h.Instance)
	case m.Epoch != leftForNow && !h.Classic:
		return nil, errcode.Errorf(errcode.UnreleasedInstanceID, "a member that has not left has the instance id %q", h.Instance)
	}
	g.note(m)
	delete(g.members, m.ID)
	m.ID = h.Member
	g.members[m.ID] = m
	g.note(m)
	return m, nil
}

// checkEpoch fences a member that follows another assignment than it should. It may have missed the
// answer that told it of the newest.
func (m *Member) checkEpoch(h *Heartbeat) error {
	missed := m.Epoch != leftForNow && h.Epoch == m.PreviousEpoch && h.Owned != nil && h.Owned.within(m.Assigned)
	if h.Epoch == joining || h.Epoch == m.Epoch || missed {
		return nil
	}
	return errcode.Errorf(errcode.FencedMemberEpoch, "the member is in epoch %d, not %d: it has to give up its partitions and join again", m.Epoch, h.Epoch)
}

// leave removes a member, or notes that a static one has gone for now.
func (g *Group) leave(h *Heartbeat, now time.Time) (Answer, error) {
	m := g.members[h.Member]
	if h.Instance != "" {
		if m = g.instance(h.Instance); m != nil && m.ID != h.Member {
			return Answer{}, errcode.Errorf(errcode.FencedInstanceID, "another member has the instance id %q", h.Instance)
		}
	}
	if m == nil {
		return Answer{}, errcode.Errorf(errcode.UnknownMemberID, "member %q is not in the group", h.Member)
	}
	if h.Epoch == leaving {
		g.remove(m)
		return Answer{Epoch: leaving}, nil
	}
	g.release(m, m.Revoking)
	m.PreviousEpoch = max(m.PreviousEpoch, m.Epoch) // Restore must not go back behind it
	m.Epoch, m.Revoking, m.seen = leftForNow, nil, now
	g.note(m)
	return Answer{Epoch: leavingForNow}, nil
}

func (g *Group) remove(m *Member) {
	g.release(m, m.Assigned)
	g.release(m, m.Revoking)
	delete(g.members, m.ID)
	g.note(m)
	g.epoch++
}

// Expire removes the members that have not been heard of for a session, and those that do not give
// back what they have to.
func (g *Group) Expire(now time.Time) {
	if !now.Before(g.checked) && !now.After(g.due) {
		return
	}
	due := now.Add(time.Second) // at the latest, because the clock may be set back
	for _, m := range g.members {
		deadline := m.seen.Add(cmp.Or(m.Session, g.limits.Session))
		if len(m.Revoking) > 0 && m.revokeBy.Before(deadline) {
			deadline = m.revokeBy
		}
		if now.After(deadline) {
			g.remove(m)
		} else if deadline.Before(due) {
			due = deadline
		}
	}
	g.checked, g.due = now, due
}

// assign decides anew who shall have what if that is due.
func (g *Group) assign() {
	if g.target == g.epoch {
		return
	}
	members := g.Members()
	for id, target := range assign(g.Assignor(), members) {
		g.members[id].target = target
	}
	g.target = g.epoch
}

// Assignor returns the one that most members ask for.
func (g *Group) Assignor() string {
	votes := make(map[string]int)
	best := Assignors()[0]
	for _, m := range g.Members() {
		if m.Assignor != "" {
			votes[m.Assignor]++
			if votes[m.Assignor] > votes[best] {
				best = m.Assignor
			}
		}
	}
	return best
}

// reconcile moves a member towards its target: first it gives back what it shall not have, then it
// gets what nobody has any more. owned is what it says it has, nil if that is as before.
func (g *Group) reconcile(m *Member, owned Partitions, now time.Time) {
	if m.settled(g.target) || len(m.Revoking) > 0 && (owned == nil || owned.meets(m.Revoking)) {
		return
	}
	epoch := m.Epoch
	if len(m.Revoking) > 0 {
		epoch = min(epoch+1, g.target)
		g.release(m, m.Revoking)
	}
	keep, give := m.Assigned.split(m.target)
	if len(give) > 0 && (owned == nil || owned.meets(give)) {
		m.revokeBy = now.Add(m.RebalanceTimeout)
		g.move(m, epoch, keep, give)
		return
	}
	g.release(m, give)
	for p := range m.target {
		if g.owners[p] == nil {
			g.owners[p] = m
			keep[p] = g.target
		}
	}
	g.move(m, g.target, keep, nil)
}

// move puts a member where reconcile wants it. The epoch before is the last that the member may know
// of.
func (g *Group) move(m *Member, epoch int32, assigned, revoking Partitions) {
	if epoch == m.Epoch && assigned.equal(m.Assigned) && revoking.equal(m.Revoking) {
		return
	}
	if epoch != m.Epoch {
		m.PreviousEpoch, m.Epoch = m.Epoch, epoch
	}
	m.Assigned, m.Revoking = assigned, revoking
	g.note(m)
}

// State is the group's state by the name that the protocol has for it.
func (g *Group) State() string {
	switch {
	case len(g.members) == 0:
		return "Empty"
	case g.target != g.epoch:
		return "Assigning"
	}
	for _, m := range g.members {
		if !m.settled(g.target) {
			return "Reconciling"
		}
	}
	return "Stable"
}
