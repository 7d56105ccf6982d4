package faults

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"kalamlog.dev/kalam/test/chaos/check"
	"kalamlog.dev/kalam/test/chaos/history"
	"kalamlog.dev/kalam/test/chaos/load"
)

// round is the injection of one fault under load. Each round has its own tables.
type round struct {
	run      *run
	fault    *fault
	load     *load.Load
	recorder *history.Recorder
	scene    *scene
	window   check.Fault
	result   Result
}

func (r *run) newRound(number int, f *fault) (*round, error) {
	namespace := fmt.Sprintf("c%02d_%s", number, strings.ReplaceAll(f.name, "-", "_"))
	dir, err := r.folder(namespace)
	if err != nil {
		return nil, err
	}
	seed := r.rnd.Uint64()
	x := &round{run: r, fault: f, recorder: history.NewRecorder(dir), result: Result{Fault: f.name}}
	var targets []load.Target
	for _, n := range r.cluster.Nodes() {
		targets = append(targets, load.Target{ID: n.Place, URL: n.Client.URL, Kafka: n.Kafka})
	}
	x.load = load.New(load.Options{Namespace: namespace, Targets: targets, Recorder: x.recorder, Seed: seed, Writers: 6, Rate: r.Rate, Produce: r.Rate / 10, Groups: r.Groups})
	x.scene = &scene{
		Cluster: r.cluster, load: x.load, rnd: rand.New(rand.NewPCG(seed, 1)), hold: r.times().hold, note: x.result.note, violation: x.result.violate,
		markStart: func() { x.window.Began = x.recorder.Now() }, suspect: r.suspects.add, namespace: namespace, store: &r.store,
	}
	x.window = check.Fault{Name: f.name, Majority: f.keepsMajority(r.Nodes)}
	return x, nil
}

// play runs the round. It returns an error if the round could not be completed.
func (x *round) play(ctx context.Context) (err error) {
	t := x.run.times()
	x.run.say("== %s", x.fault.name)
	defer func() { err = errors.Join(err, x.recorder.Close()) }()
	defer x.load.Abandon()
	if err := x.place(ctx); err != nil {
		return err
	}
	if err := x.load.Prepare(ctx); err != nil {
		return err
	}
	if err := x.startViews(ctx); err != nil {
		return err
	}
	x.slowestChange()
	x.load.Start(ctx)
	wait(ctx, t.quiet)
	if err := x.injectAndHeal(ctx, t.hold); err != nil {
		return err
	}
	if err := x.startViews(ctx); err != nil { // the fault may have been an upgrade
		return err
	}
	x.settle(ctx, t.calm)
	x.awaitRequired(ctx)
	if err := ctx.Err(); err != nil {
		return err
	}
	if slowest := x.slowestChange(); slowest >= time.Second {
		x.result.note("the machine's own disk has kept a node waiting for %v", slowest.Round(100*time.Millisecond))
	}
	x.load.Quiesce()
	x.checkMovesEnd(ctx)
	end, err := x.finalState(ctx)
	if err != nil {
		replaced, failed := x.run.suspects.replace(ctx, x.run.cluster, &x.result)
		if !replaced || failed != nil {
			return errors.Join(err, failed)
		}
		if end, err = x.finalState(ctx); err != nil {
			return err
		}
	}
	x.load.Abandon()
	x.recorder.Truncate(end.at)
	x.runCheckers(end)
	return nil
}

// startViews starts the clients of the views and the queue, unless a node awaits its upgrade.
func (x *round) startViews(ctx context.Context) error {
	if !x.run.isUpgraded() {
		return nil
	}
	return x.load.StartViews(ctx)
}

// slowestChange returns the longest time that a node has waited for its disk since the previous
// call, excluding injected faults. It distinguishes stalls of the machine from stalls of the
// servers.
func (x *round) slowestChange() (slowest time.Duration) {
	for _, n := range x.run.cluster.Nodes() {
		slowest = max(slowest, n.Disk.Slowest())
	}
	return slowest
}

// injectAndHeal injects the fault, waits, and then heals it.
func (x *round) injectAndHeal(ctx context.Context, hold time.Duration) error {
	defer x.startMoves(ctx)()
	x.window.Began = x.recorder.Now()
	began := time.Now()
	heal, err := x.fault.inject(ctx, x.scene)
	if err != nil {
		return fmt.Errorf("inject: %w", err)
	}
	wait(ctx, hold-time.Since(began))
	if err := heal(ctx); err != nil {
		return fmt.Errorf("heal: %w", err)
	}
	x.window.Ended = x.recorder.Now()
	return nil
}

// settle lets the load run for at least calm, and until every table has accepted a write.
func (x *round) settle(ctx context.Context, calm time.Duration) {
	wait(ctx, calm)
	deadline := time.Now().Add(x.run.times().limits.Heal)
	for !x.recorder.AckedSince(x.window.Ended, load.Tables()...) && time.Now().Before(deadline) && ctx.Err() == nil {
		wait(ctx, 50*time.Millisecond)
	}
}

// runCheckers runs all checkers.
func (x *round) runCheckers(e *end) {
	ops := x.recorder.Snapshot()
	logs := e.logs[0]
	v := slices.Concat(
		check.Log(history.Events, ops, logs[history.Events]), check.Log(history.Registers, ops, logs[history.Registers]),
		check.Counters(ops, logs[history.Counters]), check.Registers(ops, logs[history.Registers]), check.Appends(ops, logs[history.Events]),
		check.Groups(ops), check.Serializable(ops), check.Views(ops, e.views), check.Liveness(ops, x.window, x.run.times().limits, load.Tables()...),
	)
	for node := range e.rows {
		v = slices.Concat(v, check.Jobs(ops, node+1, e.tasks[node]), check.Ledger(ops, node+1, e.ledgers[node]))
		for _, table := range load.Tables() {
			what := fmt.Sprintf("%s at node %d", table, node+1)
			v = append(v, check.SameRows(what, logs[table], e.rows[node][table].Values)...)
			if !maps.Equal(e.rows[node][table].Ends, e.ends[table]) {
				v = append(v, check.Violation{Check: "replica consistency", What: fmt.Sprintf("%s ends at %v, node 1 at %v", what, e.rows[node][table].Ends, e.ends[table])})
			}
			v = append(v, check.SameLog(what, logs[table], e.logs[node][table])...)
		}
	}
	records := e.records[0]
	v = slices.Concat(v, check.Produced(ops, records[history.Source]), check.Copied(ops, records[history.Source], records[history.Sink]))
	for node := range e.records {
		for _, topic := range load.Topics() {
			what := fmt.Sprintf("%s at node %d", topic, node+1)
			v = slices.Concat(v, check.SameRecords(what, records[topic], e.records[node][topic], true),
				check.SameRecords("as a table "+what, records[topic], e.topicRows[node][topic], false))
		}
	}
	for _, t := range x.recorder.Trails() {
		if t.How == history.Committed {
			v = append(v, check.Consumed(t, records[t.Table])...)
		} else {
			v = append(v, check.Trail(t, logs[t.Table])...)
		}
	}
	x.result.Violations = append(x.result.Violations, v...)
	x.result.measure(ops, x.window, logs)
}
