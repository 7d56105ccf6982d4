package faults

import (
	"context"
	"errors"
	"maps"
	"reflect"
	"time"

	"kalamlog.dev/kalam/test/chaos/history"
	"kalamlog.dev/kalam/test/chaos/load"
)

// end holds the data read from the nodes at the end of a round.
type end struct {
	at   int64 // when the readers had caught up, on the clock of the history
	ends map[string]map[int32]int64
	rows []map[string]load.Rows   // by node and table
	logs []map[string]history.Log // by node and table

	// The contents of the producers' topics by node and topic, read through the Kafka protocol and
	// through SQL.
	records, topicRows []map[string]history.Records

	views   []history.View
	ledgers []history.Ledger
	tasks   [][]history.Task // by node
}

// made returns the number of records in each of the producers' topics.
func (e *end) made() map[string]int {
	n := map[string]int{}
	for topic, records := range e.records[0] {
		n[topic] = records.Len()
	}
	return n
}

// finalState reads all data and waits for the readers. It starts over if a write with an unknown
// outcome took effect meanwhile, as one can that an isolated node had queued.
func (x *round) finalState(ctx context.Context) (*end, error) {
	deadline := time.Now().Add(stableTime)
	x.load.Copied(ctx, stableTime)
	for {
		e, err := x.readBack(ctx)
		if err != nil {
			return nil, err
		}
		x.load.AwaitReaders(ctx, e.ends, e.made(), stableTime)
		e.at = x.recorder.Now()
		if time.Now().After(deadline) {
			return e, nil
		}
		if grown, err := x.grown(ctx, e); err != nil || !grown {
			return e, err
		}
		x.result.note("a late write took effect; the data was read again")
	}
}

// grown reports whether the first node, which readBack reads first, has more data than it had in e.
func (x *round) grown(ctx context.Context, e *end) (bool, error) {
	x.load.Copied(ctx, stableTime)
	for topic, before := range e.made() {
		if rows, err := x.load.ReadTopicRows(ctx, 0, topic); err != nil || rows.Len() > before {
			return true, err
		}
	}
	for table, before := range e.ends {
		if rows, err := x.load.ReadTable(ctx, 0, table); err != nil || !maps.Equal(rows.Ends, before) {
			return true, err
		}
	}
	tasks, err := x.load.ReadTasks(ctx, 0)
	return len(tasks) > len(e.tasks[0]), err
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
			if logs[table], err = fromHolder(x.run, node, func(node int) (history.Log, error) {
				return x.load.ReadTopic(ctx, node, table, e.ends[table])
			}); err != nil {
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
		ledger, err := x.load.ReadLedger(ctx, node)
		if err != nil {
			return nil, err
		}
		e.views, e.tasks, e.ledgers = append(e.views, views...), append(e.tasks, tasks), append(e.ledgers, ledger)
	}
	return e, nil
}

// readTopics reads the producers' topics from one node.
func (x *round) readTopics(ctx context.Context, node int, e *end) (err error) {
	records, rows := map[string]history.Records{}, map[string]history.Records{}
	for _, topic := range load.Topics() {
		if records[topic], err = fromHolder(x.run, node, func(node int) (history.Records, error) {
			return x.load.ReadRecords(ctx, node, topic)
		}); err != nil {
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
