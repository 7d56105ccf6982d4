package describe

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/duck"
)

// groupRows computes the rows of a system table that concern some Raft groups, which this node serves.
type groupRows func(c *catalog.Catalog, groups log.GroupSet) [][]datum.Value

// gatherTimeout bounds the wait for the rows of a group on another node.
const gatherTimeout = 10 * time.Second

// gathered sets t.Gather to return the rows of all Raft groups, for which it asks other nodes if necessary.
func (s *System) gathered(t *duck.Computed, rows groupRows) *duck.Computed {
	p, call := s.Log.Placement(), "rows of "+t.Namespace+"."+t.Name
	p.Handle(call, func(ctx context.Context, g log.GroupID, _ []byte) (encoded []byte, _ error) {
		group := log.GroupSet(0).With(g)
		if _, err := s.Log.BarrierOf(ctx, group); err != nil {
			return nil, err
		}
		for _, v := range slices.Concat(rows(s.Materializer.Catalog(), group)...) {
			encoded = datum.AppendValue(encoded, v)
		}
		return encoded, p.Require(group)
	})
	t.Gather = func(ctx context.Context, c *catalog.Catalog) ([][]datum.Value, error) {
		served := s.Materializer.Catalog().Served()
		ctx, cancel := context.WithTimeout(ctx, gatherTimeout)
		defer cancel()
		var parts [log.MaxGroups][][]datum.Value
		var calls errgroup.Group
		for g := range (^served).All() {
			calls.Go(func() error {
				encoded, err := p.Call(ctx, g, call, nil)
				if err == nil {
					parts[g-1], err = decodeRows(encoded, len(t.Columns))
				}
				return errIncomplete(t, g, err)
			})
		}
		parts[0] = rows(c, served)
		err := cmp.Or(calls.Wait(), p.Require(served))
		return slices.Concat(parts[:]...), err
	}
	return t
}

// errIncomplete describes a failure to read the rows of a group. That of system.cluster is ignored, because
// an operator needs its properties during an outage, and the first group has them.
func errIncomplete(t *duck.Computed, g log.GroupID, cause error) error {
	if cause == nil || t.Name == "cluster" {
		return nil
	}
	return problem.New(problem.Overloaded, "%s.%s has rows in Raft group %d, which is not available", t.Namespace, t.Name, g).
		WithHint(`"kalam cluster status" and system.raft_replicas show its nodes`).Because(errors.New(cause.Error()))
}

func decodeRows(encoded []byte, columns int) ([][]datum.Value, error) {
	var values []datum.Value
	for len(encoded) > 0 {
		v, n, err := datum.DecodeValue(encoded)
		if err != nil {
			return nil, err
		}
		values, encoded = append(values, v), encoded[n:]
	}
	if len(values)%columns != 0 {
		return nil, errors.New("the node has sent other columns")
	}
	return slices.Collect(slices.Chunk(values, columns)), nil
}

// isIn reports whether a table is in one of some Raft groups.
func isIn(c *catalog.Catalog, id log.TableID, groups log.GroupSet) bool {
	return groups.Has(c.GroupOf(log.Partition{Table: id}))
}

// raftReplicas lists the replicas of the placed Raft groups.
func (s *System) raftReplicas(*catalog.Catalog) (rows [][]datum.Value) {
	p := s.Log.Placement()
	for g := range p.Placed().All() {
		a, _ := p.Assignment(g)
		for _, r := range a.Replicas {
			report, _ := p.ReportOf(r.Node(), g)
			rows = append(rows, []datum.Value{
				integer(int(g)), bigint(int64(r.Node())), datum.TextOf(string(r.State)), datum.BoolOf(r.ReadOnly),
				datum.BoolOf(report.Replica == r.ID && report.Served),
			})
		}
	}
	return rows
}
