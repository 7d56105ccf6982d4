package check

import (
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/test/chaos/history"
)

// Serializable checks that the committed transactions on lists have a serial order. As in Elle (Kingsbury and
// Alvaro, 2020), each list reveals the order of its appends. A transaction follows the writers of the items
// that it has seen, and precedes the writer of the next one. These dependencies must not form a cycle.
func Serializable(ops []history.Op) []Violation {
	g := dependencies{writers: map[string]*history.Op{}, longest: map[int][]string{}, next: map[*history.Op][]*history.Op{}}
	g.findCommitted(ops)
	for _, op := range g.committed {
		for _, s := range op.Lists {
			if len(s.Items) > len(g.longest[s.Key]) {
				g.longest[s.Key] = s.Items
			}
		}
	}
	for _, op := range g.committed {
		g.link(op)
	}
	done := map[*history.Op]bool{}
	for _, op := range g.committed {
		g.findCycles(op, nil, done)
	}
	return g.done()
}

const serializability = "serializability"

// dependencies is the graph of Serializable.
type dependencies struct {
	findings
	committed []*history.Op
	writers   map[string]*history.Op // by item
	longest   map[int][]string       // by key
	next      map[*history.Op][]*history.Op
}

// findCommitted lists the acknowledged transactions, and those of unknown outcome whose items they have seen.
func (g *dependencies) findCommitted(ops []history.Op) {
	for i := range ops {
		op := &ops[i]
		for _, s := range op.Lists {
			if s.Appended {
				g.writers[s.Items[len(s.Items)-1]] = op
			}
		}
		if op.Kind == history.Lists && op.Outcome == history.OK {
			g.committed = append(g.committed, op)
		}
	}
	for i := 0; i < len(g.committed); i++ {
		for _, s := range g.committed[i].Lists {
			g.observe(g.committed[i], s.Items)
		}
	}
}

func (g *dependencies) observe(reader *history.Op, items []string) {
	for i, item := range items {
		switch w := g.writers[item]; {
		case w == nil || w.Outcome == history.Fail:
			g.add(serializability, "%s saw %s, which was not committed", name(reader), item)
		case slices.Contains(items[:i], item):
			g.add(serializability, "%s saw %s twice", name(reader), item)
		case w.Outcome != history.OK && !slices.Contains(g.committed, w):
			g.committed = append(g.committed, w)
		}
	}
}

// link adds the dependencies that follow from the steps of op.
func (g *dependencies) link(op *history.Op) {
	seen := map[int][]string{}
	for _, s := range op.Lists {
		all, before := g.longest[s.Key], s.Items
		if s.Appended {
			before = before[:len(before)-1]
		}
		if last, ok := seen[s.Key]; ok && !slices.Equal(last, before) {
			g.add(serializability, "%s saw list %d change from %v to %v", name(op), s.Key, last, before)
		}
		seen[s.Key] = s.Items
		if !slices.Equal(s.Items, all[:len(s.Items)]) {
			g.add(serializability, "%s saw list %d as %v, which diverges from %v", name(op), s.Key, s.Items, all)
			continue
		}
		if len(before) > 0 {
			g.order(g.writers[before[len(before)-1]], op)
		}
		if len(s.Items) < len(all) {
			g.order(op, g.writers[all[len(s.Items)]])
		}
	}
}

func (g *dependencies) order(first, second *history.Op) {
	if first != nil && second != nil && first != second && !slices.Contains(g.next[first], second) {
		g.next[first] = append(g.next[first], second)
	}
}

// findCycles searches depth first. done is false for the transactions on path.
func (g *dependencies) findCycles(op *history.Op, path []*history.Op, done map[*history.Op]bool) {
	finished, visited := done[op]
	if visited && !finished {
		var names []string
		for _, member := range path[slices.Index(path, op):] {
			names = append(names, fmt.Sprintf("%d of %s", member.ID, member.Client))
		}
		g.add(serializability, "these transactions form a cycle: %s", strings.Join(names, ", "))
	}
	if visited {
		return
	}
	done[op], path = false, append(path, op)
	for _, next := range g.next[op] {
		g.findCycles(next, path, done)
	}
	done[op] = true
}
