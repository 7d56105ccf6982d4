package log

import (
	"fmt"
	"iter"
	"math/bits"
	"slices"
	"strings"
)

// GroupSet is a set of Raft groups. It has a bit for each of datadir.MaxGroups.
type GroupSet uint64

// CatalogGroup is the set of the first group alone, and AllGroups that of all groups.
const (
	CatalogGroup GroupSet = 1
	AllGroups             = ^GroupSet(0)
)

// With returns s with the group g.
func (s GroupSet) With(g GroupID) GroupSet { return s | 1<<(g-firstGroup) }

// Has reports whether g is in s.
func (s GroupSet) Has(g GroupID) bool { return s == s.With(g) }

// All yields the groups in ascending order.
func (s GroupSet) All() iter.Seq[GroupID] {
	return func(yield func(GroupID) bool) {
		for rest := uint64(s); rest != 0 && yield(firstGroup+GroupID(bits.TrailingZeros64(rest))); {
			rest &= rest - 1
		}
	}
}

// Len returns the number of groups in s.
func (s GroupSet) Len() int { return bits.OnesCount64(uint64(s)) }

// copyCommands returns the commands that give a node a read replica of each group.
func (s GroupSet) copyCommands(node NodeID) string {
	var commands []string
	for g := range s.All() {
		commands = append(commands, fmt.Sprintf(`"kalam cluster move-group %d --to %d --read-replica"`, g, node))
	}
	return strings.Join(commands, ", ")
}

// String returns a phrase for messages, such as "Raft groups 2 and 5".
func (s GroupSet) String() string {
	var numbers []string
	for g := range s.All() {
		numbers = append(numbers, fmt.Sprint(g))
	}
	if last := len(numbers) - 1; last > 0 {
		return "Raft groups " + strings.Join(numbers[:last], ", ") + " and " + numbers[last]
	}
	return "Raft group " + strings.Join(numbers, "")
}

// Of returns the parts of p that belong to the groups in s.
func (s GroupSet) Of(p Position) Position {
	return PositionOf(slices.DeleteFunc(p.Parts(), func(part Part) bool { return !s.Has(part.Group) })...)
}

// set returns the groups as a GroupSet.
func (gs groups) set() GroupSet { return 1<<len(gs) - 1 }

// in returns the groups that are in s.
func (gs groups) in(s GroupSet) groups {
	if gs.set()&^s == 0 {
		return gs
	}
	return slices.DeleteFunc(slices.Clone(gs), func(g *group) bool { return !s.Has(g.id) })
}
