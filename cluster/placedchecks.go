package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/log"
)

// callCheckFiles runs checkFiles for a placed group on a node that serves it. Its request is the node that is
// about to be removed, as JSON.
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

// checkAllFiles is checkFiles for every group of a node.
func (k checker) checkAllFiles(ctx context.Context, members log.Members, node log.NodeID, states map[log.NodeID]State) error {
	p := k.cluster.o.Log.Placement()
	if err := k.checkFiles(ctx, ^p.Placed(), members.List, node, states); err != nil {
		return err
	}
	for g := range (k.groupsOf(members, node, false) &^ log.CatalogGroup).All() {
		if _, err := p.Call(ctx, g, callCheckFiles, fmt.Append(nil, uint64(node))); err != nil {
			return err
		}
	}
	return nil
}

func (k checker) serveCheckFiles(ctx context.Context, g log.GroupID, request []byte) ([]byte, error) {
	var node log.NodeID
	if err := json.Unmarshal(request, &node); err != nil {
		return nil, err
	}
	l, group := k.cluster.o.Log, log.GroupSet(0).With(g)
	members, err := l.Members(ctx)
	if err != nil {
		return nil, err
	}
	within, cancel := context.WithTimeout(ctx, 2*callTimeout)
	defer cancel()
	if _, err := l.BarrierOf(within, group); err != nil {
		return nil, errNoMajority(err)
	}
	if err := k.checkFiles(ctx, group, members.In(g), node, k.cluster.answering(ctx, members)); err != nil {
		return nil, err
	}
	return nil, l.Placement().Require(group) // otherwise it may have seen no files
}
