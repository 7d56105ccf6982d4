package log

import "kalamlog.dev/kalam/internal/problem"

// Placement knows which nodes have which groups. It is safe for concurrent use.
type Placement struct {
	log *Log
}

// Placement returns the Placement of this node.
func (l *Log) Placement() *Placement { return &l.placement }

// Served returns the groups whose rows can be read and written on this node. It includes the first one.
func (p *Placement) Served() GroupSet { return p.log.groups().set() }

// Require returns the error of Elsewhere unless this node serves all groups of s that exist.
func (p *Placement) Require(s GroupSet) error {
	if missing := s & p.log.groups().set() &^ p.Served(); missing != 0 {
		return Elsewhere(missing)
	}
	return nil
}

// NodesWith returns the nodes that serve all groups of s, the most suitable first: the leader of the last
// group precedes the other nodes that respond. It can include this node. If there is no such node, the
// error names the remedy.
func (p *Placement) NodesWith(s GroupSet) ([]NodeID, error) {
	if s&p.log.groups().set() == 0 {
		return nil, problem.New(problem.NotFound, "there is no %s", s)
	}
	return []NodeID{p.log.Node()}, nil
}
