package faults

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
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
	x.load = load.New(load.Options{Namespace: namespace, Targets: targets, Recorder: x.recorder, Seed: seed, Writers: 6, Rate: r.Rate, Produce: r.Rate / 10})
	x.scene = &scene{
		Cluster: r.cluster, load: x.load, rnd: rand.New(rand.NewPCG(seed, 1)), hold: r.times().hold, note: x.result.note, violation: x.result.violate,
		markStart: func() { x.window.Began = x.recorder.Now() }, suspect: r.suspects.add,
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
	if err := ctx.Err(); err != nil {
		return err
	}
	if slowest := x.slowestChange(); slowest >= time.Second {
		x.result.note("the machine's own disk has kept a node waiting for %v", slowest.Round(100*time.Millisecond))
	}
	x.load.Quiesce()
	x.load.Copied(ctx, stableTime)
	end, err := x.readBack(ctx)
	if err != nil {
		replaced, failed := x.run.suspects.replace(ctx, x.run.cluster, &x.result)
		if !replaced || failed != nil {
			return errors.Join(err, failed)
		}
		if end, err = x.readBack(ctx); err != nil {
			return err
		}
	}
	x.load.Finish(ctx, end.ends, end.made(), stableTime)
	x.runCheckers(end)
	return nil
}

// startViews starts the clients of the views and the queue, unless a node awaits its upgrade.
func (x *round) startViews(ctx context.Context) error {
	for _, n := range x.run.cluster.Nodes() {
		if n.Setup.Previous || n.Setup.FeatureVersion > 0 {
			return nil
		}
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

// end holds the data read from the nodes at the end of a round.
type end struct {
	ends map[string]map[int32]int64
	rows []map[string]load.Rows   // by node and table
	logs []map[string]history.Log // by node and table

	// The contents of the producers' topics by node and topic, read through the Kafka protocol and
	// through SQL.
	records, topicRows []map[string]history.Records

	views []history.View
	tasks [][]history.Task // by node
}

// made returns the number of records in each of the producers' topics.
func (e *end) made() map[string]int {
	n := map[string]int{}
	for topic, records := range e.records[0] {
		n[topic] = records.Len()
	}
	return n
}

// readBack reads all data from every node after the last change.
func (x *round) readBack(ctx context.Context) (*end, error) {
	rows, err := x.stableRows(ctx)
	if err != nil {
		return nil, err
	}
	e := &end{ends: map[string]map[int32]int64{}, rows: rows}
	for table, r := range rows[0] {
		e.ends[table] = r.Ends
	}
	for node := range x.run.cluster.Nodes() {
		logs := map[string]history.Log{}
		for _, table := range load.Tables() {
			if logs[table], err = x.load.ReadTopic(ctx, node, table, e.ends[table]); err != nil {
				return nil, err
			}
		}
		e.logs = append(e.logs, logs)
		if err := x.readTopics(ctx, node, e); err != nil {
			return nil, err
		}
		views, err := x.load.ReadViews(ctx, node)
		if err != nil {
			return nil, err
		}
		tasks, err := x.load.ReadTasks(ctx, node)
		if err != nil {
			return nil, err
		}
		e.views, e.tasks = append(e.views, views...), append(e.tasks, tasks)
	}
	return e, nil
}

// readTopics reads the producers' topics from one node.
func (x *round) readTopics(ctx context.Context, node int, e *end) (err error) {
	records, rows := map[string]history.Records{}, map[string]history.Records{}
	for _, topic := range load.Topics() {
		if records[topic], err = x.load.ReadRecords(ctx, node, topic); err != nil {
			return err
		}
		if rows[topic], err = x.load.ReadTopicRows(ctx, node, topic); err != nil {
			return err
		}
	}
	e.records, e.topicRows = append(e.records, records), append(e.topicRows, rows)
	return nil
}

// stableTime is how long writes with an unknown outcome may still take effect after the last client
// has given up. It is also how long a node may take to catch up.
const stableTime = time.Minute

// stableRows reads all tables from all nodes until two consecutive reads are equal on all nodes. If
// the nodes never agree, the checkers report the difference.
func (x *round) stableRows(ctx context.Context) ([]map[string]load.Rows, error) {
	deadline := time.Now().Add(stableTime)
	var before []map[string]load.Rows
	for {
		now, err := x.allRows(ctx)
		if err == nil && reflect.DeepEqual(before, now) && same(now) {
			return now, nil
		}
		if late := time.Now().After(deadline); ctx.Err() != nil || late && err == nil {
			return now, errors.Join(err, ctx.Err())
		} else if late {
			x.result.violate("acknowledged writes are readable", "%v", err)
			x.load.ForgetPosition() // the checkers may find more violations in the remaining data
			return x.allRows(ctx)
		}
		before = now
		wait(ctx, 300*time.Millisecond)
	}
}

func same(nodes []map[string]load.Rows) bool {
	for _, n := range nodes[1:] {
		if !reflect.DeepEqual(n, nodes[0]) {
			return false
		}
	}
	return true
}

func (x *round) allRows(ctx context.Context) (all []map[string]load.Rows, err error) {
	for node := range x.run.cluster.Nodes() {
		tables := map[string]load.Rows{}
		for _, table := range load.Tables() {
			if tables[table], err = x.load.ReadTable(ctx, node, table); err != nil {
				return nil, err
			}
		}
		all = append(all, tables)
	}
	return all, nil
}

// runCheckers runs all checkers.
func (x *round) runCheckers(e *end) {
	ops := x.recorder.Snapshot()
	logs := e.logs[0]
	v := slices.Concat(
		check.Log(history.Events, ops, logs[history.Events]), check.Log(history.Registers, ops, logs[history.Registers]),
		check.Counters(ops, logs[history.Counters]), check.Registers(ops, logs[history.Registers]), check.Appends(ops, logs[history.Events]),
		check.Groups(ops), check.Views(ops, e.views), check.Liveness(ops, x.window, x.run.times().limits, load.Tables()...),
	)
	for node := range e.rows {
		v = append(v, check.Jobs(ops, node+1, e.tasks[node])...)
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
