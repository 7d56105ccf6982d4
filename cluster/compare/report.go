package compare

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// These limit the differences that are listed. All are counted.
const (
	maxListed         = 200
	maxListedPerTable = 10
)

// report collects the result of a comparison.
type report struct {
	result   wire.Comparison
	position log.Position
	members  []log.Member   // those that are still compared
	listed   map[string]int // differences by table
	catalog  func() *catalog.Catalog

	voters    int // of the cluster, compared or not
	founders  map[log.NodeID]bool
	conflicts map[[2]log.NodeID]entry // the first entry in which two nodes differ
	abstained map[log.NodeID]bool     // could not read an entry in which others differ
}

// entry is a unit of comparison: a key of the state, or a range of changes.
type entry interface {
	IsOffset() bool
	Describe(*catalog.Catalog) (table, entry string)
}

func newReport(members []log.Member, current func() *catalog.Catalog) *report {
	r := &report{
		members: slices.Clone(members), listed: map[string]int{}, catalog: current,
		founders: map[log.NodeID]bool{}, conflicts: map[[2]log.NodeID]entry{}, abstained: map[log.NodeID]bool{},
	}
	for _, m := range members {
		if m.Voter {
			r.voters++
		}
	}
	return r
}

func (r *report) exclude(node log.NodeID, why error) {
	r.members = slices.DeleteFunc(r.members, func(m log.Member) bool { return m.Replica.Node() == node })
	r.result.Problems = append(r.result.Problems, fmt.Sprintf("node %d was not compared: %v", node, why))
}

func (r *report) finish() wire.Comparison {
	r.result.Position, r.result.Nodes = r.position.String(), []uint64{}
	for _, m := range r.members {
		r.result.Nodes = append(r.result.Nodes, uint64(m.Replica.Node()))
	}
	return r.result
}

// value is what one node has for a key.
type value struct {
	present bool
	sum     uint64
}

// merge consumes the digests of all replicas, key by key.
func (r *report) merge(replicas []*replica) {
	var nodes []log.NodeID
	var values []value
	for key, ok := first(replicas); ok; key, ok = first(replicas) {
		nodes, values = nodes[:0], values[:0]
		for _, one := range replicas {
			var v value
			if d, ok := one.head(); ok && order(d, key) == 0 {
				v, one.chunk.Digests = value{present: true, sum: d.Sum}, one.chunk.Digests[1:]
			}
			if one.err == nil {
				nodes, values = append(nodes, one.node), append(values, v)
			}
		}
		r.compare(key, nodes, values)
	}
	for _, one := range replicas {
		if one.err != nil {
			r.exclude(one.node, one.err)
		}
	}
}

func order(a, b catalog.Digest) int {
	return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Key, b.Key))
}

// first returns the lowest digest that any replica has left.
func first(replicas []*replica) (lowest catalog.Digest, found bool) {
	for _, one := range replicas {
		if d, ok := one.head(); ok && (!found || order(d, lowest) < 0) {
			lowest, found = d, true
		}
	}
	return lowest, found
}

// compare records the values that nodes have for an entry.
func (r *report) compare(key entry, nodes []log.NodeID, values []value) {
	r.result.Entries++
	if !slices.ContainsFunc(values, func(v value) bool { return v != values[0] }) {
		return
	}
	r.result.DifferenceCount++
	r.noteConflicts(key, nodes, values)
	if len(r.result.Differences) >= maxListed {
		return
	}
	table, entry := key.Describe(r.catalog())
	if r.listed[table]++; r.listed[table] <= maxListedPerTable {
		r.result.Differences = append(r.result.Differences, wire.Difference{Table: table, Entry: entry, Detail: detail(key, nodes, values)})
	}
}

// detail says which nodes agree with each other.
func detail(key entry, nodes []log.NodeID, values []value) string {
	var parts []string
	label := "one value"
	for i, v := range values {
		if slices.Index(values, v) < i {
			continue
		}
		var same []string
		for j, node := range nodes {
			if values[j] == v {
				same = append(same, strconv.FormatUint(uint64(node), 10))
			}
		}
		where := " on node " + same[0]
		if len(same) > 1 {
			where = " on nodes " + strings.Join(same, ", ")
		}
		switch {
		case key.IsOffset():
			parts = append(parts, strconv.FormatUint(v.sum, 10)+where)
		case !v.present:
			parts = append(parts, "missing"+where)
		default:
			parts, label = append(parts, label+where), "another value"
		}
	}
	return strings.Join(parts, "; ")
}
