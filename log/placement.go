package log

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log/internal/types"
)

// Placement knows which nodes have which groups. It is safe for concurrent use. See "Placed groups" in
// DESIGN.md.
type Placement struct {
	log     *Log
	tending tending
	calls   groupCalls

	// The three sets are GroupSets, and each includes the next.
	placed   atomic.Uint64
	unserved atomic.Uint64
	ignored  atomic.Uint64 // by barriers

	mu          sync.Mutex
	assignments map[GroupID]Assignment
	reports     map[NodeID][]Report // of the nodes that respond; nil before the first Observe
	changed     chan struct{}
}

// Report describes a node's replica of a placed group to the other nodes.
type Report struct {
	Group    GroupID   `json:"group"`
	Replica  ReplicaID `json:"replica"`
	Leader   Leader    `json:"leader,omitzero"`
	Served   bool      `json:"served,omitempty"`
	Progress string    `json:"progress,omitempty"` // of a replica that is not served yet
}

// Placement returns the Placement of this node.
func (l *Log) Placement() *Placement { return &l.placement }

func (p *Placement) init(l *Log) {
	p.log, p.assignments, p.changed = l, map[GroupID]Assignment{}, make(chan struct{})
	if fold, ok := l.options.Fold.(types.AssigningFold); ok && l.options.Network != nil && !l.options.Offline {
		fold.OnAssignment(p.assign)
	}
}

// Served returns the groups whose rows can be read and written on this node. It includes the first one.
func (p *Placement) Served() GroupSet { return p.log.groups().set() &^ GroupSet(p.unserved.Load()) }

// Placed returns the groups that live on some of the nodes.
func (p *Placement) Placed() GroupSet { return GroupSet(p.placed.Load()) }

// Held returns the groups of which this node has or is to get a replica, even if it does not serve them.
func (p *Placement) Held() (held GroupSet) {
	for _, g := range p.log.groups() {
		a, _ := p.Assignment(g.id)
		if g.self != 0 || a.OwnedBy(p.log.options.Identity.Replica) != nil {
			held = held.With(g.id)
		}
	}
	return held
}

func (p *Placement) serves(id GroupID) bool { return !GroupSet(p.unserved.Load()).Has(id) }

func (p *Placement) ignores(id GroupID) bool { return GroupSet(p.ignored.Load()).Has(id) }

// Require returns the error of Elsewhere unless this node serves all groups of s that exist.
func (p *Placement) Require(s GroupSet) error {
	if missing := s & GroupSet(p.unserved.Load()); missing != 0 {
		return Elsewhere(missing)
	}
	return nil
}

// Changed returns a channel that is closed when an assignment or the result of Served has changed.
func (p *Placement) Changed() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.changed
}

func (p *Placement) signal() {
	p.mu.Lock()
	defer p.mu.Unlock()
	close(p.changed)
	p.changed = make(chan struct{})
}

// Assignment returns the newest assignment of a group that this node has applied, if it is placed. The
// caller must not modify it.
func (p *Placement) Assignment(id GroupID) (Assignment, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	a, ok := p.assignments[id]
	return a, ok
}

// assign is called by the first group's Fold.
func (p *Placement) assign(id GroupID, a Assignment) {
	if own := p.log.options.Identity.Cluster; own != "" && a.Cluster != own || id <= firstGroup || id > MaxGroups {
		return
	}
	p.mu.Lock()
	newer := a.Version > p.assignments[id].Version
	if newer {
		p.assignments[id] = a
	}
	p.mu.Unlock()
	if newer {
		p.placed.Or(uint64(GroupSet(0).With(id)))
		p.signal()
	}
}

// Reports describes the placed groups of which this node has a replica.
func (p *Placement) Reports() (all []Report) {
	for _, g := range p.log.groups().in(p.Placed()) {
		if g.self == 0 {
			continue
		}
		r := Report{Group: g.id, Replica: g.self, Served: p.serves(g.id)}
		if g.hasLeader() {
			r.Leader = g.leader.now()
		}
		if !r.Served {
			r.Progress = g.progress()
		}
		all = append(all, r)
	}
	return all
}

// Observe records the Reports of the nodes that have just responded. They name the leaders of the groups
// that this node does not have.
func (p *Placement) Observe(reports map[NodeID][]Report) {
	p.mu.Lock()
	p.reports = reports
	p.mu.Unlock()
	var leaders [MaxGroups + 1]Leader
	for _, some := range reports {
		for _, r := range some {
			if r.Group <= MaxGroups && r.Leader.Term > leaders[r.Group].Term {
				leaders[r.Group] = r.Leader
			}
		}
	}
	for _, g := range p.log.groups() {
		if g.self == 0 {
			g.leader.set(leaders[g.id])
		}
	}
}

// ReportOf returns the last report of a node on a group. responds is also true before the first Observe.
func (p *Placement) ReportOf(node NodeID, id GroupID) (r Report, responds bool) {
	p.mu.Lock()
	some, responds := p.reports[node]
	responds = responds || p.reports == nil
	p.mu.Unlock()
	if node == p.log.Node() {
		some, responds = p.Reports(), true
	}
	if i := slices.IndexFunc(some, func(r Report) bool { return r.Group == id }); i >= 0 {
		r = some[i]
	}
	return r, responds
}

// Down returns the placed groups of which too few voters respond to form a majority.
func (p *Placement) Down() (down GroupSet) {
	for id := range p.Placed().All() {
		a, _ := p.Assignment(id)
		lead := 0
		for _, r := range a.Replicas {
			switch _, responds := p.ReportOf(r.Node(), id); {
			case !r.Votes():
			case responds:
				lead++
			default:
				lead--
			}
		}
		if lead <= 0 {
			down = down.With(id)
		}
	}
	return down
}

// NodesWith returns the nodes that have all groups of s, the most suitable first: the leader of the last
// group precedes the other nodes that serve them. It can include this node, and nodes that are down. If
// there is no such node, the error names the remedy.
func (p *Placement) NodesWith(s GroupSet) ([]NodeID, error) {
	s &= p.log.groups().set()
	var nodes []NodeID
	var leader NodeID
	has, trouble := map[NodeID]GroupSet{}, map[NodeID]int{}
	for id := range s.All() {
		leader = p.log.LeaderOf(id).Node()
		a, _ := p.Assignment(id)
		for _, r := range a.Replicas {
			report, _ := p.ReportOf(r.Node(), id)
			if r.State == Active || r.State == Copying && report.Served {
				has[r.Node()] = has[r.Node()].With(id)
			}
			if !report.Served {
				trouble[r.Node()]++
			}
		}
	}
	placed := s & p.Placed()
	for node, groups := range has {
		if groups == placed {
			nodes = append(nodes, node)
		}
	}
	if placed == 0 {
		nodes = p.responding()
	}
	if len(nodes) == 0 {
		return nil, errApart(placed, has)
	}
	slices.SortFunc(nodes, func(a, b NodeID) int {
		return cmp.Or(trouble[a]-trouble[b], membersFirst([]NodeID{leader}, a, b), cmp.Compare(a, b))
	})
	return nodes, nil
}

// responding returns this node and those that have responded.
func (p *Placement) responding() []NodeID {
	p.mu.Lock()
	defer p.mu.Unlock()
	nodes := []NodeID{p.log.Node()}
	for node := range p.reports {
		if node != nodes[0] {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// errApart describes groups that no node has together. has lists those that each node does have.
func errApart(groups GroupSet, has map[NodeID]GroupSet) error {
	var best NodeID
	for node, some := range has {
		if best == 0 || cmp.Or(some.Len()-has[best].Len(), cmp.Compare(best, node)) > 0 {
			best = node
		}
	}
	if best == 0 || groups.Len() == 1 {
		return Unavailable(groups, nil)
	}
	return problem.New(problem.Unsupported, "no node has %s together", groups).NothingWritten().
		WithHint("an administrator can give a node a copy of each: %s", (groups &^ has[best]).copyCommands(best))
}

// Unavailable returns the error for work that has found no node for some groups.
func Unavailable(groups GroupSet, cause error) error {
	groups = cmp.Or(groups&^CatalogGroup, CatalogGroup)
	return problem.New(problem.Overloaded, "no node that responds serves %s", groups).NothingWritten().
		WithHint(`a majority of its nodes must be up and reachable; "kalam cluster status" shows them`).Because(cause)
}
