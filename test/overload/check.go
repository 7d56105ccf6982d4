package main

import (
	"fmt"
	"slices"
	"time"
)

// unflushedLimit bounds the unflushed log of the topic, including what a running flush has not yet
// committed. It is three times the default of flush.bytes.
const unflushedLimit = 768 << 20

// The goals.
const (
	throughputGoal = 0.8
	latencyGoal    = 250 * time.Millisecond
	recoveryGoal   = 10 * time.Second

	longestRecovery = 2 * recoveryGoal // that is measured
)

// storedBatch summarizes the rows of a batch in a table.
type storedBatch struct {
	Batch  int64 `json:"batch"`
	Count  int64 `json:"count"`
	Sum    int64 `json:"sum"`    // of the IDs
	Timely int64 `json:"timely"` // rows that were written before the load ended
}

// tally counts the rows of a workload.
type tally struct {
	name         string
	acknowledged int64
	useful       int64 // written during the load, once, for a client that did not give up
	duplicated   int64
	lost         int64
	forbidden    int64 // stored, although they were refused as not written or never sent

	share float64 // the rate of useful rows, relative to the capacity for this workload alone
}

// compare checks the stored batches against what the clients were told.
func compare(name string, rows int64, outcomes []outcome, stored []storedBatch) tally {
	t := tally{name: name}
	found := make([]storedBatch, len(outcomes))
	for _, b := range stored {
		if b.Batch >= int64(len(outcomes)) {
			t.forbidden += b.Count
		} else {
			found[b.Batch] = b
		}
	}
	for batch, b := range found {
		t.duplicated += max(b.Count-rows, 0)
		if b.Count == rows && b.Sum != int64(batch)*rows*rows+rows*(rows-1)/2 {
			t.duplicated++ // at least one row has taken the place of another
		}
		switch outcomes[batch] {
		case acknowledged:
			t.acknowledged += rows
			t.lost += max(rows-b.Count, 0)
			t.useful += min(b.Timely, rows)
		case unfinished:
			t.useful += min(b.Timely, rows)
		case refused:
			t.forbidden += b.Count
		case failed:
		}
	}
	return t
}

// result is what a scenario has measured.
type result struct {
	nodes, factor int

	tallies   []tally
	elections int
	deaths    []string
	uncapped  error // why the nodes had no cgroups
	memory    int64 // the peak of a node, in bytes
	unflushed int64 // the peak of the topic, in bytes

	p99         time.Duration
	recovery    time.Duration
	liveQueries int64            // accepted connections
	errors      map[string]error // the first that each kind of client gave up on; may be nil
}

func (r *result) title() string { return fmt.Sprintf("%s, %dx", countNodes(r.nodes), r.factor) }

// total returns the sum of a count over all workloads.
func (r *result) total(count func(tally) int64) (sum int64) {
	for _, t := range r.tallies {
		sum += count(t)
	}
	return sum
}

// violations returns a sentence for each gate that has failed.
func (r *result) violations() []string {
	all := slices.Clone(r.deaths)
	check := func(violated bool, format string, args ...any) {
		if violated {
			all = append(all, fmt.Sprintf(format, args...))
		}
	}
	for _, t := range r.tallies {
		check(t.duplicated > 0, "%s: %d rows are duplicates", t.name, t.duplicated)
		check(t.lost > 0, "%s: %d acknowledged rows are lost", t.name, t.lost)
		check(t.forbidden > 0, "%s: %d rows are stored that were refused as not written, or never sent", t.name, t.forbidden)
	}
	check(r.total(func(t tally) int64 { return t.acknowledged }) == 0, "no write was acknowledged")
	check(r.elections > 0, "the Raft terms have advanced by %d", r.elections)
	check(r.uncapped != nil && r.memory > memoryLimit, "a node has used %d MiB of memory", r.memory>>20)
	check(r.unflushed > unflushedLimit, "%d MiB of the topic were not flushed", r.unflushed>>20)
	return all
}

// percentile returns the least latency that the given percentage of all do not exceed, or 0 if
// there is none.
func percentile(latencies []time.Duration, percent int) time.Duration {
	if len(latencies) == 0 {
		return 0
	}
	return slices.Sorted(slices.Values(latencies))[(len(latencies)*percent+99)/100-1]
}
