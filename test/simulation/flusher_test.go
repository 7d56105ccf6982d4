package simulation

import (
	"context"
	"errors"
	"testing"
	"time"

	"kalamlog.dev/kalam/flusher"
	"kalamlog.dev/kalam/flusher/purge"
	"kalamlog.dev/kalam/flusher/shard"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
)

func (p *process) openFlusher() error {
	strategies, err := shard.NewRegistry(4)
	if err != nil {
		return err
	}
	f, err := flusher.New(flusher.Options{
		Log: p.log, State: p.state, Writer: p.writer, Store: p.store, Strategies: strategies, Logger: p.logger,
		Cluster: p.cluster.ID(), Node: uint64(p.node.id), Leads: p.log.Leads, Leaders: groupLeaders{p.log},
		Replicate: p.cluster.Files().Spread, Ensure: p.cluster.Files().Ensure,
		Purges: purgeHost{p.log, p.state, p},
		Rows:   200, CompactAfter: 3, CheckInterval: time.Second, RetentionInterval: time.Second,
	})
	if err != nil {
		return err
	}
	p.onClose(f.Close)
	p.engine.SetJobs(p.cluster.Jobs(f))
	return nil
}

// groupLeaders implements host.Leaders.
type groupLeaders struct{ *log.Log }

func (l groupLeaders) Spreads() bool { return l.Groups() > 1 }

// purgeHost implements purge.Cluster.
type purgeHost struct {
	*log.Log
	*materializer.Materializer
	process *process
}

func (h purgeHost) EraseEverywhere(ctx context.Context, e purge.Erasure) error {
	return h.process.cluster.EraseEverywhere(ctx, e)
}

func (h purgeHost) EraseHere(ctx context.Context, e purge.Erasure, dataFiles func() error) error {
	if _, err := h.Barrier(ctx); err != nil {
		return err
	}
	before := map[log.Partition]log.Offset{}
	for id, offsets := range e.Before {
		for p, offset := range offsets {
			if h.Catalog().StoredTable(id) != nil {
				before[log.Partition{Table: id, ID: p}] = offset
			}
		}
	}
	if err := h.EraseSegments(ctx, before); errors.Is(err, log.ErrSegmentInUse) {
		return problem.New(problem.VersionConflict, "an old segment has newer changes") // the purge then cuts the log again
	} else if err != nil {
		return err
	}
	if err := h.process.engine.Erase(ctx, func(id log.TableID) bool { return e.Before[id] != nil }); err != nil {
		return err
	}
	return errors.Join(dataFiles(), h.EraseStore(ctx), h.EraseRaftLog(ctx, mutation.EncodeBatch(&mutation.Batch{})))
}

// TestDataFileOfANodeThatIsDown checks that a client is told to try again.
func TestDataFileOfANodeThatIsDown(t *testing.T) {
	l := soloLayout
	l.solo, l.readReplicas = false, 1
	play(t, l, func(r *round) {
		nodes := r.allNodes()
		nodes[0].crash(100, time.Minute)
		err := nodes[1].use(r.life, func(ctx context.Context, p *process) error {
			return p.cluster.Files().Ensure(ctx, []manifest.File{{Path: "data/default.t_shared-1000/1-a/0.parquet", Bytes: 1}})
		})
		if !problem.Is(err, problem.NotReady) {
			t.Errorf("got %v, want not_ready", err)
		}
	})
}
