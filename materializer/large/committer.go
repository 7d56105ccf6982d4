package large

import (
	"cmp"
	"context"
	"math/rand/v2"
	"time"

	"golang.org/x/sync/errgroup"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
)

// Patience is how long a commit waits for one entry, as during an election.
const Patience = 30 * time.Second

const (
	retryPause    = 100 * time.Millisecond
	stepsInFlight = 2 // one is synced while the other is applied; more would only delay other writers
)

// Host describes the node of a Committer. *log.Log implements it.
type Host interface {
	Node() log.NodeID
	LeadsGroup(log.GroupID) bool
	HasRoom(bytes int64) bool
}

// Committer proposes the entries of large transactions. It is safe for concurrent use.
type Committer struct {
	Board   *Board
	Host    Host // Settle needs none
	Catalog func() *catalog.Catalog

	// Propose returns the result of a batch when this node has applied it.
	Propose func(context.Context, log.GroupID, *mutation.Batch) error

	// BeforeStep, if set, is called before each step with the numbers of applied and of all chunks.
	BeforeStep func(ctx context.Context, done, total int)
}

// Decider writes the batch of a decision. Its first mutation has no outcome.
type Decider func(context.Context, []mutation.Mutation) error

// Commit stages tx, calls decider, and applies tx. It ignores ctx from the decision on.
func (c *Committer) Commit(ctx context.Context, group log.GroupID, tx *Transaction, decider Decider) error {
	s := staging{Committer: c, tx: tx, group: group, id: ID(rand.Uint64() | 1), rows: cmp.Or(tx.ChunkRows, chunkRows)}
	c.Board.driven.Store(s.id, nil)
	defer c.Board.driven.Delete(s.id)
	err := s.run(ctx)
	if err == nil {
		err = s.decide(ctx, decider)
	}
	ctx = context.WithoutCancel(ctx)
	if r := c.Board.Records().find(s.id); r != nil && r.Decided == 0 { // it has failed, or repeats an idempotency key
		_ = c.sendOnce(ctx, group, command{Kind: discard, ID: s.id}) // Watch tries again
	} else if err == nil {
		err = s.apply(ctx)
	}
	outcome := "committed"
	if err != nil {
		outcome = "failed"
	}
	c.Board.ended.WithLabelValues(outcome).Inc()
	return err
}

// finish proposes steps until a decided transaction has ended. Any number of nodes may do so at once.
func (c *Committer) finish(ctx context.Context, id ID, inFlight int, progress func(applied int64)) error {
	all, ctx := errgroup.WithContext(ctx)
	for i := range inFlight {
		all.Go(func() error {
			for r := c.Board.Records().find(id); r != nil && r.Decided != 0; r = c.Board.Records().find(id) {
				if i == 0 && progress != nil {
					progress(r.Applied)
				}
				if c.BeforeStep != nil {
					c.BeforeStep(ctx, r.Chunk, r.Chunks)
				}
				if err := c.send(ctx, r.Group, command{Kind: advance, ID: id}); err != nil {
					return err
				}
			}
			return nil
		})
	}
	if err := all.Wait(); c.Board.Records().find(id) != nil {
		return err
	}
	return nil
}

// send repeats a command while the log is unavailable.
func (c *Committer) send(ctx context.Context, group log.GroupID, cmd command) error {
	ctx, cancel := context.WithTimeout(ctx, Patience)
	defer cancel()
	for {
		err := c.sendOnce(ctx, group, cmd)
		transient := problem.Is(err, problem.Timeout) || problem.Is(err, problem.Overloaded) || cmd.Kind == advance && problem.Is(err, problem.DiskFull)
		if !transient || !clock.Sleep(ctx, retryPause) {
			return err
		}
	}
}

func (c *Committer) sendOnce(ctx context.Context, group log.GroupID, cmd command) error {
	if err := context.Cause(ctx); err != nil {
		return err
	}
	return c.Propose(ctx, group, &mutation.Batch{
		Mutations: []mutation.Mutation{cmd.mutation(group)},
		Propose:   log.ProposeOptions{FreesSpace: cmd.Kind == discard, UsesReserved: cmd.Kind == advance},
	})
}
