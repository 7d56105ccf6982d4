package compare

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/datadir"
)

// Result is the outcome of a comparison.
type Result struct {
	wire.Comparison

	decided  bool // the voters agree on which replicas are right
	disputed bool // there are differences that they cannot decide
	deferred bool // diverged omits the verdicts of some groups
	diverged []divergedMember
}

type divergedMember struct {
	log.Member

	Reason string
}

// noteConflicts records which nodes differ in an entry, and which have no say in it.
func (r *report) noteConflicts(e entry, nodes []log.NodeID, values []value) {
	for i, node := range nodes {
		for j, other := range nodes {
			if pair := [2]log.NodeID{node, other}; values[i] != values[j] && r.conflicts[pair] == nil {
				r.conflicts[pair] = e
			}
		}
	}
	for _, m := range r.members {
		if !slices.Contains(nodes, m.Replica.Node()) {
			r.abstained[m.Replica.Node()] = true
		}
	}
}

// decide returns the members that differ from a voter that prevails, or false if none does.
func (r *report) decide() (diverged []divergedMember, decided bool) {
	i := slices.IndexFunc(r.members, r.prevails)
	if i < 0 {
		return nil, false
	}
	right := r.members[i].Replica.Node()
	for _, m := range r.members {
		if e := r.conflicts[[2]log.NodeID{right, m.Replica.Node()}]; e != nil {
			table, what := e.Describe(r.catalog())
			reason := fmt.Sprintf("it differs from node %d in %s", right, strings.TrimPrefix(table+", "+what, ", "))
			diverged = append(diverged, divergedMember{m, reason})
		}
	}
	return diverged, true
}

// prevails reports whether the data of a member count as right. That needs a majority of the voters
// with the same data. Release 0.4 could let replicas diverge that had joined, and those could copy
// their data to others. Founders therefore break a tie, and cannot be outvoted without a founder.
func (r *report) prevails(candidate log.Member) bool {
	if !candidate.Voter || r.abstained[candidate.Replica.Node()] {
		return false
	}
	votes, founderFor, founderAgainst := 0, false, false
	for _, m := range r.members {
		switch node := m.Replica.Node(); {
		case !m.Voter:
		case r.conflicts[[2]log.NodeID{candidate.Replica.Node(), node}] != nil:
			founderAgainst = founderAgainst || r.founders[node]
		case !r.abstained[node]:
			votes, founderFor = votes+1, founderFor || r.founders[node]
		}
	}
	if 2*votes == r.voters {
		return founderFor && !founderAgainst
	}
	return 2*votes > r.voters && (founderFor || !founderAgainst)
}

// Rebuild tells the members that have diverged to replace their replicas, and returns a line for
// each. This node may be one of them, and then stops.
func (c *Comparer) Rebuild(ctx context.Context, r Result) (lines []string) {
	for _, m := range r.diverged {
		line := fmt.Sprintf("node %d has diverged, and is being rebuilt from the other nodes", m.Replica.Node())
		if groups := c.dependingOn(m.Replica.Node()); groups != 0 {
			line = fmt.Sprintf(`node %d has diverged, but is not rebuilt, because %s would have no majority: run "kalam cluster rebalance --without %[1]d", and verify again`,
				m.Replica.Node(), groups)
		} else if err := c.o.Diverged(ctx, m.Member, m.Reason); err != nil {
			line = fmt.Sprintf("node %d has diverged, and could not be told: %v", m.Replica.Node(), err)
		}
		c.o.Logger.Error("a replica has diverged", "outcome", line, "reason", m.Reason)
		lines = append(lines, line)
	}
	return lines
}

// auditPause limits the growing pause between attempts of audit.
const auditPause = 10 * time.Minute

// audit compares a replica that joined under an earlier release with the voters, as soon as all
// nodes are upgraded. A transfer of release 0.4 could hide a divergence from Raft.
func (c *Comparer) audit(ctx context.Context) {
	for c.o.Features.Active() < feature.Conversions {
		if !clock.Sleep(ctx, time.Second) {
			return
		}
	}
	for pause := time.Second; ; pause = min(2*pause, auditPause) {
		err := c.auditOnce(ctx)
		if err == nil || ctx.Err() != nil {
			return
		}
		c.o.Logger.Warn("this replica has not been compared with the voters yet, trying again", "error", err)
		if !clock.Sleep(ctx, pause) {
			return
		}
	}
}

func (c *Comparer) auditOnce(ctx context.Context) error {
	self := c.o.Identity
	chosen := func(m log.Member) bool { return m.Voter || m.Replica == self.Replica }
	r, placed, err := c.compareUnplaced(ctx, chosen)
	if err != nil {
		return err
	}
	for g := range placed.All() {
		if !c.isCopy(log.GroupSet(0).With(g), self.Node) { // only those can be from the earlier release
			one, err := c.comparePlaced(ctx, g, chosen)
			r.add(g, one, err)
		}
	}
	c.noteDispute(r)
	c.Rebuild(ctx, r)
	switch {
	case slices.ContainsFunc(r.diverged, func(m divergedMember) bool { return m.Replica == self.Replica }):
		return nil
	case r.disputed:
		c.o.Logger.Error(`the replicas differ, and the voters do not agree on which are right: run "kalam verify --url"`,
			"differences", r.DifferenceCount)
		return nil // the next start compares them again
	case !r.decided || !slices.Contains(r.Nodes, uint64(self.Node)):
		return errors.New(strings.Join(r.Problems, "; "))
	case r.deferred:
		return errors.New("replicas have diverged in several Raft groups")
	}
	c.o.Logger.Info("this replica has the same data as the voters", "entries", r.Entries)
	return datadir.UpdateIdentity(vfs.Default, c.o.Dir, self, func(id *log.Identity) { id.Compared = true })
}
