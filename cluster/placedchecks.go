package cluster

import (
	"context"
	"encoding/json"
	"maps"
	"slices"

	"kalamlog.dev/kalam/cluster/placement"
	"kalamlog.dev/kalam/log"
)

// callCheckFiles runs checkFiles for a placed group on a node that serves it. Its request has the nodes that
// are about to lose it, as JSON.
const callCheckFiles = "check files"

// groupsOf returns the first group, which stands for all that are on every node, and the placed groups of
// which a node has an active replica. With voting set, it omits those in which the node does not vote.
func (k checker) groupsOf(members log.Members, node log.NodeID, voting bool) (groups log.GroupSet) {
	for g := range (k.cluster.o.Log.Placement().Placed() | log.CatalogGroup).All() {
		if slices.ContainsFunc(members.In(g), func(m log.Member) bool { return m.Replica.Node() == node && (m.Voter || !voting) }) {
			groups = groups.With(g)
		}
	}
	return groups
}

// checkLeavers refuses to remove some replicas if they may have the only intact copy of anything.
func (k checker) checkLeavers(ctx context.Context, leavers placement.Leavers) error {
	members, err := k.cluster.o.Log.Members(ctx)
	if err != nil {
		return err
	}
	if err := k.checkReplicas(ctx, members, leavers, k.cluster.answering(ctx, members)); err != nil {
		return err
	}
	return k.checkFilesOf(ctx, leavers)
}

// checkFilesOf runs checkFiles for each group of leavers, on a node that serves it.
func (k checker) checkFilesOf(ctx context.Context, leavers placement.Leavers) error {
	for g := range groupsOfLeavers(leavers).All() {
		request, err := json.Marshal(leaversOf(leavers, log.GroupSet(0).With(g)))
		if err == nil {
			_, err = k.cluster.o.Log.Placement().Call(ctx, g, callCheckFiles, request)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func groupsOfLeavers(leavers placement.Leavers) (all log.GroupSet) {
	for _, groups := range leavers {
		all |= groups
	}
	return all
}

// leaversOf returns the nodes that leave one of some groups, in ascending order.
func leaversOf(leavers placement.Leavers, groups log.GroupSet) []log.NodeID {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(leavers)), func(node log.NodeID) bool { return leavers[node]&groups == 0 })
}

func (k checker) serveCheckFiles(ctx context.Context, g log.GroupID, request []byte) ([]byte, error) {
	var leaving []log.NodeID
	if err := json.Unmarshal(request, &leaving); err != nil {
		return nil, err
	}
	return nil, k.checkGroupFiles(ctx, g, leaving)
}

// checkGroupFiles is checkFiles for some nodes that leave a group together.
func (k checker) checkGroupFiles(ctx context.Context, g log.GroupID, leaving []log.NodeID) error {
	l, group := k.cluster.o.Log, log.GroupSet(0).With(g)
	members, err := l.Members(ctx)
	if err != nil {
		return err
	}
	within, cancel := context.WithTimeout(ctx, 2*callTimeout)
	defer cancel()
	if _, err := l.BarrierOf(within, group); err != nil {
		return errNoMajority(err)
	}
	leaves := func(m log.Member) bool { return slices.Contains(leaving, m.Replica.Node()) }
	holders, states := slices.DeleteFunc(members.In(g), leaves), k.cluster.answering(ctx, members)
	for _, m := range members.List {
		m.Voter = false
		if leaves(m) { // it may no longer count as a member of the group
			holders = append(holders, m)
		}
	}
	for _, node := range leaving {
		if err := k.checkFiles(ctx, group, holders, node, states); err != nil {
			return err
		}
	}
	return l.Placement().Require(group) // otherwise it may have seen no files
}
