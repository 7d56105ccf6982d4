package kafka

import (
	"context"
	"fmt"
	"math"
	"sync"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/clock"
	"kalamlog.dev/kalam/internal/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
)

// offsetWriter makes committed offsets durable, in the order in which they are given. Those that come
// while it writes are written together afterwards, and of several for one partition the last alone.
// Safe for concurrent use.
type offsetWriter struct {
	s *Server

	// mu guards what follows. It is not held while anything is written.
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

// maxBundle is how many commits are written together at most.
const maxBundle = 4096

// write has the offsets written, and calls done when they are as durable as any write, or with the
// reason why they are not. It does not wait.
func (w *offsetWriter) write(group string, offsets []groupOffset, done func(errcode.Code)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.waiting = append(w.waiting, &offsetWrite{group, offsets, done})
	if !w.writing {
		w.writing = true
		w.s.wg.Go(w.run)
	}
}

// run writes until nothing waits.
func (w *offsetWriter) run() {
	for {
		bundle := w.next()
		if len(bundle) == 0 {
			return
		}
		code := w.s.outcome(bundle[0].group, w.store(bundle))
		for _, c := range bundle {
			c.done(code)
		}
	}
}

func (w *offsetWriter) next() []*offsetWrite {
	w.mu.Lock()
	defer w.mu.Unlock()
	n := min(len(w.waiting), maxBundle)
	bundle := w.waiting[:n:n]
	w.waiting = w.waiting[n:]
	w.writing = n > 0
	return bundle
}

// store writes a bundle, all or nothing.
func (w *offsetWriter) store(bundle []*offsetWrite) error {
	mutations, err := w.s.fence()
	if err != nil {
		return fmt.Errorf("make the condition of a commit: %w", err)
	}
	table, now := w.s.groupsTable(), clock.Micros(w.s.o.Clock)
	places := make(map[string]int) // of the mutation for a key
	for _, c := range bundle {
		for i := range c.offsets {
			m, err := table.RowMutation(materializer.Upsert, offsetRow(c.group, &c.offsets[i], now))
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
	pending, err := w.superseded(bundle)
	if err != nil {
		return err
	}
	mutations = append(mutations, pending...)
	return w.s.write(identity.NewContext(context.Background(), identity.Root), mutations, log.ProposeOptions{})
}

// superseded returns the mutations that keep open transactions from overwriting the bundle.
func (w *offsetWriter) superseded(bundle []*offsetWrite) (all []materializer.Mutation, _ error) {
	if w.s.o.Log.End(log.Partition{Table: materializer.SystemPendingOffsets}) == 0 {
		return nil, nil // no transaction has ever had offsets
	}
	groups := map[string]map[topicPartition]log.Offset{}
	for _, c := range bundle {
		if groups[c.group] == nil {
			groups[c.group] = map[topicPartition]log.Offset{}
		}
		for i := range c.offsets {
			groups[c.group][c.offsets[i].topicPartition] = math.MaxInt64
		}
	}
	for group, commits := range groups {
		ofGroup, err := w.s.supersede(group, commits)
		if err != nil {
			return nil, err
		}
		all = append(all, ofGroup...)
	}
	return all, nil
}
