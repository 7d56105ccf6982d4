package cluster

import (
	"slices"
	"time"

	"kalamlog.dev/kalam/log"
)

// Durations in looks.
const (
	longestBackoff = 128
	probationLooks = 60 // for which a node must keep a group that it was given
)

// backoff keeps groups away from the nodes that have failed to take one, or lost it soon afterward.
// The pause doubles with each failure, until the node has kept a group. The zero value is ready.
type backoff struct {
	looks  int
	pauses map[log.NodeID]pause
	given  map[log.GroupID]grant // on probation
}

type pause struct{ length, until int }

type grant struct {
	to   log.NodeID
	look int
}

// holds reports whether node must not be given a group now.
func (b *backoff) holds(node log.NodeID) bool { return b.looks < b.pauses[node].until }

// failed begins a pause for node, and returns its length.
func (b *backoff) failed(node log.NodeID) time.Duration {
	if b.pauses == nil {
		b.pauses = map[log.NodeID]pause{}
	}
	length := min(2*max(b.pauses[node].length, 1), longestBackoff)
	b.pauses[node] = pause{length: length, until: b.looks + length}
	return time.Duration(length) * watchEvery
}

// gave records that a node has taken a group.
func (b *backoff) gave(group log.GroupID, to log.NodeID) {
	if b.given == nil {
		b.given = make(map[log.GroupID]grant)
	}
	b.given[group] = grant{to: to, look: b.looks}
}

// look advances the time, and judges the nodes on probation. A node that loses a group while it is
// not fit has not failed: it was stopped or drained, for example, and gets no group anyway.
func (b *backoff) look(leaders, fit []log.NodeID) {
	b.looks++
	for group, g := range b.given {
		switch leader := leaders[group-1]; {
		case leader == 0:
		case leader != g.to:
			delete(b.given, group)
			if slices.Contains(fit, g.to) {
				b.failed(g.to)
			}
		case b.looks-g.look >= probationLooks:
			delete(b.given, group)
			delete(b.pauses, g.to)
		}
	}
}
