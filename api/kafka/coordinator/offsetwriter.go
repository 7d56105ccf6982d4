package coordinator

import (
	"context"
	"fmt"
	"math"
	"sync"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
)

// offsetWriter writes committed offsets in the order in which it receives them. Commits that arrive
// during a write are batched into the next write, which includes only the last offset of each
// partition. It is safe for concurrent use.
type offsetWriter struct {
	c *Coordinator

	// mu guards the following fields. It is not held during a write.
	mu      sync.Mutex
	waiting []*offsetWrite
	writing bool
}

// offsetWrite is one commit.
type offsetWrite struct {
	group   string
	offsets []groupOffset
	done    func(errcode.Code)
}

// maxBatchedCommits is the maximum number of commits in one write.
const maxBatchedCommits = 4096

// write queues the offsets and returns immediately. It calls done when they are durable, or with
// the error code if the write fails.
func (w *offsetWriter) write(group string, offsets []groupOffset, done func(errcode.Code)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.waiting = append(w.waiting, &offsetWrite{group, offsets, done})
	if !w.writing {
		w.writing = true
		w.c.wg.Go(w.run)
	}
}

// run writes until the queue is empty.
func (w *offsetWriter) run() {
	for {
		batch := w.next()
		if len(batch) == 0 {
			return
		}
		code := w.c.writeCode(batch[0].group, w.store(batch))
		for _, commit := range batch {
			commit.done(code)
		}
	}
}

func (w *offsetWriter) next() []*offsetWrite {
	w.mu.Lock()
	defer w.mu.Unlock()
	n := min(len(w.waiting), maxBatchedCommits)
	batch := w.waiting[:n:n]
	w.waiting = w.waiting[n:]
	w.writing = n > 0
	return batch
}

// store writes a batch of commits atomically.
func (w *offsetWriter) store(batch []*offsetWrite) error {
	fence, err := w.c.fence()
	if err != nil {
		return fmt.Errorf("make the condition of a commit: %w", err)
	}
	return w.storeIf(identity.NewContext(context.Background(), identity.Root), fence, batch)
}

// storeIf writes a batch of commits atomically if the conditions hold.
func (w *offsetWriter) storeIf(ctx context.Context, conditions []mutation.Mutation, batch []*offsetWrite) error {
	mutations := conditions
	table, now := w.c.tables.groupsTable(), clock.Micros(w.c.o.Clock)
	places := make(map[string]int) // the index of the mutation for each key
	for _, commit := range batch {
		for i := range commit.offsets {
			m, err := table.RowMutation(mutation.Upsert, offsetRow(commit.group, &commit.offsets[i], now))
			if err != nil {
				return fmt.Errorf("make the row of a committed offset: %w", err)
			}
			if place, again := places[string(m.Key)]; again {
				mutations[place] = m
				continue
			}
			places[string(m.Key)] = len(mutations)
			mutations = append(mutations, m)
		}
	}
	if len(places) == 0 {
		return nil
	}
	pending, err := w.superseded(batch)
	if err != nil {
		return err
	}
	mutations = append(mutations, pending...)
	return w.c.write(ctx, mutations, log.ProposeOptions{})
}

// superseded returns the mutations that prevent open transactions from overwriting the batch.
func (w *offsetWriter) superseded(batch []*offsetWrite) (all []mutation.Mutation, _ error) {
	if w.c.o.Log.End(log.Partition{Table: catalog.SystemPendingOffsets}) == 0 {
		return nil, nil // no transaction has ever had offsets
	}
	groups := map[string]map[topicPartition]log.Offset{}
	for _, commit := range batch {
		if groups[commit.group] == nil {
			groups[commit.group] = map[topicPartition]log.Offset{}
		}
		for i := range commit.offsets {
			groups[commit.group][commit.offsets[i].topicPartition] = math.MaxInt64
		}
	}
	for group, commits := range groups {
		ofGroup, err := w.c.tables.supersede(group, commits)
		if err != nil {
			return nil, err
		}
		all = append(all, ofGroup...)
	}
	return all, nil
}
