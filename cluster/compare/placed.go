package compare

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"kalamlog.dev/kalam/log"
)

// callCompare asks a node that serves a placed group to compare its replicas. It returns a placedResult.
const callCompare = "compare"

// placedResult is the JSON form of a Result.
type placedResult struct {
	Result
	Decided  bool             `json:"decided"`
	Diverged []divergedMember `json:"diverged"`
	Members  []uint64         `json:"members"` // compared or not
}

// comparePlaced compares the chosen members of a placed group, which this node serves.
func (c *Comparer) comparePlaced(ctx context.Context, g log.GroupID, chosen func(log.Member) bool) (placedResult, error) {
	group := log.GroupSet(0).With(g)
	if err := c.o.Log.Placement().Require(group); err != nil {
		return placedResult{}, err
	}
	members, err := c.o.Log.Members(ctx)
	if err != nil {
		return placedResult{}, err
	}
	list := slices.DeleteFunc(members.In(g), func(m log.Member) bool { return !chosen(m) })
	r, err := c.compareAmong(ctx, group, list)
	if err == nil {
		err = c.o.Log.Placement().Require(group) // otherwise it may have found no segments
	}
	result := placedResult{Result: r, Decided: r.decided, Diverged: r.diverged}
	for _, m := range list {
		result.Members = append(result.Members, uint64(m.Replica.Node()))
	}
	return result, err
}

func (c *Comparer) serveCompare(ctx context.Context, g log.GroupID, _ []byte) ([]byte, error) {
	ctx, leave, err := c.enter(ctx)
	if err != nil {
		return nil, err
	}
	defer leave()
	r, err := c.comparePlaced(ctx, g, func(log.Member) bool { return true })
	if err != nil {
		return nil, err
	}
	return json.Marshal(r)
}

// askToCompare has a node that serves a placed group compare its replicas.
func (c *Comparer) askToCompare(ctx context.Context, g log.GroupID) (r placedResult, _ error) {
	reply, err := c.o.Log.Placement().Call(ctx, g, callCompare, nil)
	if err != nil {
		return r, err
	}
	err = json.Unmarshal(reply, &r)
	return r, err
}

// add merges the comparison of a placed group into r, or records why there is none.
func (r *Result) add(g log.GroupID, placed placedResult, failure error) {
	if failure != nil {
		r.decided, r.Problems = false, append(r.Problems, fmt.Sprintf("Raft group %d was not compared: %v", g, failure))
		return
	}
	at, _ := log.ParsePosition(r.Position) // both are results of String
	other, _ := log.ParsePosition(placed.Position)
	r.Position = at.Max(other).String()
	r.Entries, r.DifferenceCount = r.Entries+placed.Entries, r.DifferenceCount+placed.DifferenceCount
	r.Differences = append(r.Differences, placed.Differences[:min(len(placed.Differences), maxListed-len(r.Differences))]...)
	for _, p := range placed.Problems {
		r.Problems = append(r.Problems, fmt.Sprintf("Raft group %d: %s", g, p))
	}
	r.Nodes = slices.DeleteFunc(r.Nodes, func(n uint64) bool { return slices.Contains(placed.Members, n) && !slices.Contains(placed.Nodes, n) })
	r.decided = r.decided && placed.Decided
	r.disputed = r.disputed || !placed.Decided && placed.DifferenceCount > 0
	// A node is rebuilt whole. Acting on several verdicts at once could remove all intact replicas of a group.
	r.deferred = r.deferred || r.diverged != nil && placed.Diverged != nil
	if r.diverged == nil {
		r.diverged = placed.Diverged
	}
	if r.disputed {
		r.diverged = nil
	}
}

// isCopy reports whether the replica of a node was made after one of the groups was placed.
func (c *Comparer) isCopy(groups log.GroupSet, node log.NodeID) bool {
	for g := range groups.All() {
		a, placed := c.o.Log.Placement().Assignment(g)
		if r := a.On(node); placed && (r == nil || r.ID != r.Owner) {
			return true
		}
	}
	return false
}

// forgetCopies takes the precedence of founders from the replicas that were copied from other nodes.
func (c *Comparer) forgetCopies(groups log.GroupSet, r *report) {
	maps.DeleteFunc(r.founders, func(node log.NodeID, _ bool) bool { return c.isCopy(groups, node) })
}

// dependingOn returns the placed groups that would have no majority while a node is rebuilt.
func (c *Comparer) dependingOn(node log.NodeID) (groups log.GroupSet) {
	for g := range c.o.Log.Placement().Placed().All() {
		a, _ := c.o.Log.Placement().Assignment(g)
		voters := slices.DeleteFunc(slices.Clone(a.Replicas), func(r log.Assigned) bool { return !r.Votes() })
		if r := a.On(node); r != nil && r.Votes() && len(voters) < 3 {
			groups = groups.With(g)
		}
	}
	return groups
}
