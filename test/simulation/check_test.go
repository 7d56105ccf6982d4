package simulation

import (
	"bytes"
	"cmp"
	"context"
	"fmt"

	changes "kalamlog.dev/kalam/flusher/history"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/verify"
	"kalamlog.dev/kalam/query"
)

// check is called when all writes are acknowledged and the faults have ended.
func (r *round) check(subscribers []*subscriber) {
	r.logger.Info("CHECK")
	r.awaitNodes()
	r.awaitMoves()
	r.insist("finish the jobs", r.checkJobs)
	for _, n := range r.allNodes() {
		for _, s := range r.selections() {
			r.insist(fmt.Sprintf("read %q on node %d at the end", s.sql, n.id), func(ctx context.Context) error {
				c, err := n.readLatest(ctx, s)
				if err != nil {
					return err
				}
				return cmp.Or(s.check(c, s.table.acknowledged()), s.checkLatest(c))
			})
		}
		r.insist(fmt.Sprintf("verify node %d", n.id), func(ctx context.Context) error { return n.ask(ctx, verifyState) })
	}
	for _, s := range subscribers {
		r.insist(s.String()+" at the end", s.checkLatest)
	}
	r.insist("compare the replicas", func(ctx context.Context) error { return r.allNodes()[0].use(ctx, compareStates) })
	r.insist("compare the segments", r.compareSegments)
}

// awaitNodes returns when every node serves, and has applied all acknowledged writes.
func (r *round) awaitNodes() {
	for _, n := range r.allNodes() {
		r.insist(fmt.Sprintf("wait for node %d", n.id), func(ctx context.Context) error {
			return n.ask(ctx, func(ctx context.Context, p *process) error {
				_, err := p.log.Barrier(ctx)
				return err
			})
		})
	}
}

func (n *node) readLatest(ctx context.Context, s selection) (content, error) {
	a, err := n.execute(ctx, query.Request{SQL: s.sql, Postgres: true})
	if err != nil {
		return content{}, err
	}
	return a.content()
}

func (r *round) checkJobs(ctx context.Context) error {
	const sql = "SELECT id, kind, state, error FROM system.jobs WHERE state IN ('created', 'running')"
	a, err := r.allNodes()[0].execute(ctx, query.Request{SQL: sql})
	if err == nil && len(a.Tables[0].Rows) > 0 {
		return fmt.Errorf("%w unfinished: %v", errNotYet, a.Tables[0].Rows)
	}
	return err
}

// verifyState checks that the state is the fold of the data files and the log, as kalam verify does.
func verifyState(ctx context.Context, p *process) error {
	defer p.log.Hold()()
	v, err := p.state.View()
	if err != nil {
		return err
	}
	defer v.Close()
	for _, t := range v.Catalog().StoredTables() {
		if !v.Catalog().Serves(t.ID) {
			continue
		}
		files, err := manifest.Objects(v, t.ID)
		if err := cmp.Or(err, p.cluster.Files().Ensure(ctx, files), p.log.Wait(ctx, v.Position())); err != nil {
			return err
		}
	}
	_, differences, err := verify.Tables(ctx, v, changes.New(v, p.log, p.store), nil)
	if len(differences) > 0 {
		return fmt.Errorf("%d differences, such as %+v", len(differences), differences[0])
	}
	return err
}

func compareStates(ctx context.Context, p *process) error {
	c, err := p.comparer.Compare(ctx)
	switch {
	case err != nil:
		return err
	case c.DifferenceCount > 0:
		return fmt.Errorf("%d differences: %+v", c.DifferenceCount, c.Differences)
	case len(c.Nodes) != len(p.node.round.allNodes()) || len(c.Problems) > 0:
		return fmt.Errorf("%w incomplete: nodes %v, %q", errNotYet, c.Nodes, c.Problems)
	}
	return nil
}

// change identifies a change in the log.
type change struct {
	partition log.Partition
	offset    log.Offset
}

// compareSegments checks that all nodes that keep a change have the same one.
func (r *round) compareSegments(ctx context.Context) error {
	seen := map[change]log.Record{}
	for _, n := range r.allNodes() {
		err := n.ask(ctx, func(_ context.Context, p *process) error {
			for _, t := range p.state.Catalog().StoredTables() {
				for _, partition := range t.LogPartitions() {
					if c := p.state.Catalog(); !c.Served().Has(c.GroupOf(partition)) {
						continue
					}
					if err := comparePartition(p.log, partition, seen); err != nil {
						return fmt.Errorf("node %d, table %s: %w", n.id, t.QualifiedName(), err)
					}
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func comparePartition(l *log.Log, p log.Partition, seen map[change]log.Record) error {
	for offset, end := l.Start(p), l.End(p); offset < end; {
		records, err := l.Read(p, offset, 1<<20)
		if err != nil {
			return err
		}
		for _, got := range records {
			other, ok := seen[change{p, offset}]
			if ok && (got.Index != other.Index || got.Timestamp != other.Timestamp || !bytes.Equal(got.Data, other.Data)) {
				return fmt.Errorf("offset %d of partition %d differs from that of another node", offset, p.ID)
			}
			seen[change{p, offset}] = got
			offset++
		}
	}
	return nil
}
