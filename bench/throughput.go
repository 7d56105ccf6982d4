package main

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// topicRun is the works on one topic of each broker.
type topicRun struct {
	*bench

	kind     recordKind
	produced map[string]int // records, by broker
}

// topicWork is one of them. It measures megabytes a second.
type topicWork struct {
	name  string
	turns int
	rate  func(context.Context, *broker) (float64, error)
}

// throughput produces records of a kind to a new topic of each broker, and fetches them; with all it
// does the other works too, and sets plain Raft beside Kalam's producers. The brokers take short turns:
// the machine's speed changes by more within a minute than they differ.
func (b kafkaBench) throughput(ctx context.Context, brokers []broker, kind recordKind, all bool, to samples) error {
	if err := inTurns(1, brokers, func(at *broker) error { return at.create(ctx, kind) }); err != nil {
		return err
	}
	run := topicRun{bench: b.bench, kind: kind, produced: map[string]int{}}
	for _, work := range run.works(all) {
		withRaw := all && !kind.rows && strings.HasPrefix(work.name, producing)
		err := inTurns(work.turns, brokers, func(at *broker) error {
			rate, err := work.rate(ctx, at)
			to.add(figureOf(at.name, work.name, kind), rate)
			syscall.Sync() // not in the turn of the next one
			if err == nil && withRaw && at.name == ourSystem {
				rate, err = b.rawBatches(ctx)
				to.add(figureOf(rawRaft, work.name, kind), rate)
				syscall.Sync()
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	if err := inTurns(1, brokers, func(at *broker) error { return at.drop(ctx) }); err != nil {
		return err
	}
	defer syscall.Sync()
	return inTurns(1, brokers, func(at *broker) error { return at.awaitRemoval(ctx) })
}

// works lists what is done, in order.
func (r topicRun) works(all bool) []topicWork {
	some, many := 2*r.turns+1, 6*r.turns+1
	if !all {
		return []topicWork{{producing, r.turns, r.producing}, {fetching, some + 2, r.fetching}}
	}
	works := []topicWork{
		{producing, some, r.producing},
		{fetching, many, r.fetching},
		{fetchingTogether, r.turns, r.fetchingTogether},
		{fetchingCold, some, r.fetchingCold},
	}
	if r.kind.rows {
		return works
	}
	return append(works, topicWork{producingReady, many, r.producingReady})
}

func (r topicRun) producing(ctx context.Context, at *broker) (float64, error) {
	rate, count, err := kafkaBench{r.bench}.produce(ctx, at.address, at.topic, r.kind)
	r.produced[at.name] += count
	return rate, err
}

func (r topicRun) producingReady(ctx context.Context, at *broker) (float64, error) {
	return kafkaBench{r.bench}.produceReady(ctx, at.address, at.topic, r.kind)
}

// fetched is how many records a consumer reads.
func (r topicRun) fetched(at *broker) int { return min(r.produced[at.name], fetchedMost/r.kind.size) }

func (r topicRun) fetching(ctx context.Context, at *broker) (float64, error) {
	return fetch(ctx, at.address, at.topic, r.kind.size, r.fetched(at))
}

func (r topicRun) fetchingTogether(ctx context.Context, at *broker) (float64, error) {
	return fetchTogether(ctx, at.address, at.topic, r.kind.size, r.fetched(at)/2)
}

func (r topicRun) fetchingCold(ctx context.Context, at *broker) (float64, error) {
	if err := at.evict(); err != nil {
		return 0, err
	}
	return r.fetching(ctx, at)
}

// rawBatches returns how many megabytes a second plain Raft takes in entries of the size of the
// batches, as many at a time as a client has under way.
func (b kafkaBench) rawBatches(ctx context.Context) (rate float64, err error) {
	dir := filepath.Join(b.dir, "raft-batches")
	defer os.RemoveAll(dir)
	g, err := startRaw(dir, 1)
	if err != nil {
		return 0, err
	}
	defer g.close()
	leader, _, err := g.roles(ctx)
	if err != nil {
		return 0, err
	}
	batch := bytes.Join(events.values(1024)[:batchBytes/1024], nil)
	t, err := closedLoop(ctx, underWay, b.each/2, propose(ctx, leader, batch))
	if err != nil {
		return 0, err
	}
	return megabytes(t.count*batchBytes, t.took), nil
}
