// Package queue hands out the jobs of queues during apply. A job is a row, which package matview
// inserts. Taking it updates the row, so its version identifies the lease. A worker acknowledges the
// job by deleting that version.
package queue

import (
	"cmp"
	"encoding/binary"
	"slices"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// MaxTake is the maximum number of jobs that one mutation takes.
const MaxTake = 1000

// maxTakenBytes is the size of rows after which a mutation takes no more jobs.
const maxTakenBytes = 8 << 20

// Take returns the mutation that leases up to n due jobs of t. It must be alone in its batch, and
// has one Applied for each job. If no job is due, the batch is rejected with KeyNotFound, so that
// its idempotency key remains unused.
func Take(t *catalog.Table, n int) mutation.Mutation {
	return mutation.Mutation{
		Op: mutation.Take, Partition: log.Partition{Table: t.ID}, Schema: 1, Version: mutation.AnyVersion,
		Row: binary.AppendUvarint(nil, uint64(n)),
	}
}

type feature struct {
	apply.Base
	step apply.Step

	taken *catalog.Table // by the current batch, or nil
	floor []byte         // the last ready key that it has taken

	advanced *catalog.Table // for which the current batch has a task, or nil
}

// New returns the plugin for the queues in step.
func New(step apply.Step) apply.Plugin {
	return apply.Plugin{Feature: &feature{step: step}, Op: mutation.Take, Guards: (*catalog.Table).IsQueue, Watches: (*catalog.Table).IsQueue}
}

func (f *feature) schedule(t *catalog.Table) schedule {
	return schedule{f.step.Ordered(statekey.Feature(t.ID, 0))}
}

// Plan implements apply.Feature.
func (f *feature) Plan(t *catalog.Table, m *mutation.Raw) (*problem.Error, error) {
	switch {
	case !t.IsQueue():
		return problem.New(problem.Unsupported, "%s is not a queue", t.QualifiedName()), nil
	case m.Op == mutation.Take:
		n, _ := binary.Uvarint(m.Row)
		return f.take(t, int(min(n, MaxTake)))
	case m.Op == mutation.Insert || m.Op == mutation.Upsert:
		return t.CheckWritable(identity.Insert), nil
	case m.Op == mutation.Advance:
		f.advanced = t
	case slices.ContainsFunc(m.Set, func(a mutation.RawAssignment) bool {
		return a.Column < dueColumn(cmp.Or(t.SchemaAt(m.Schema), t.Schema()))
	}):
		return errNotUpdatable(t), nil
	}
	return nil, nil
}

func errNotUpdatable(t *catalog.Table) *problem.Error {
	names := t.Schema().ColumnNames()[dueColumn(t.Schema()):]
	last := len(names) - 1
	return problem.New(problem.Unsupported, "only %s and %s of a job can be updated", strings.Join(names[:last], ", "), names[last])
}

func (f *feature) take(t *catalog.Table, n int) (*problem.Error, error) {
	s, now := f.schedule(t), f.step.Entry().Timestamp
	ready := s.due(now, n)
	rows, err := f.step.Partition(t, log.Partition{Table: t.ID})
	if err := cmp.Or(err, s.Err()); err != nil {
		return nil, err
	}
	if len(ready) == 0 {
		return problem.New(problem.KeyNotFound, "no job of %s is due", t.QualifiedName()), nil
	}
	size := 0
	for _, e := range ready {
		m := mutation.Raw{Op: mutation.Upsert, Partition: rows.ID, Key: e.Key[len(readyPrefix(0)):], Version: mutation.AnyVersion}
		stored, err := f.step.Read(rows, m.Key)
		if err != nil {
			return nil, err
		}
		if m.Row, err = leased(t, stored, now); err != nil {
			return nil, err
		}
		if refused, err := f.step.Mutate(t, &m); refused != nil || err != nil {
			return refused, err
		}
		f.taken, f.floor = t, e.Key
		if size += len(m.Row); size > maxTakenBytes {
			break
		}
	}
	return nil, nil
}

// leased returns the row of a stored job after it is taken.
func leased(t *catalog.Table, stored []byte, now int64) ([]byte, error) {
	state, _, err := row.DecodeStored(stored)
	if err != nil {
		return nil, err
	}
	r, err := t.DecodeRow(state.Raw)
	if err != nil {
		return nil, err
	}
	values, due := r.Values(), dueColumn(t.Schema())
	values[due] = datum.IntOf(datum.TimestampTZ, now+time.Duration(t.Derived.Queue.Lease).Microseconds())
	values[due+1] = datum.IntOf(datum.Integer, values[due+1].Int()+1)
	return row.Encode(nil, t.Schema(), values)
}

// Rollback implements apply.Feature.
func (f *feature) Rollback() { f.taken, f.advanced = nil, nil }

// Accept implements apply.Feature.
func (f *feature) Accept(log.Appender) error {
	t := f.advanced
	if t == nil {
		return nil
	}
	f.advanced = nil
	return f.reschedule(t)
}

// Write implements apply.Feature.
func (f *feature) Write(t *catalog.Table, c *row.Change, _ log.Appender) error {
	before, err := jobOf(t, c.Key, c.Old)
	if err != nil {
		return err
	}
	after, err := jobOf(t, c.Key, c.New)
	if err != nil {
		return err
	}
	s := f.schedule(t)
	if f.taken == t {
		s.Set([]byte{keyFloor}, f.floor)
		f.taken = nil
	}
	s.change(before, after)
	return s.Err()
}
