package matview

import (
	"fmt"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/mutation"
)

// TaskKind is what a Task does. The numbers are stored in the log.
type TaskKind byte

// The kinds of Task.
const (
	// Work continues pending work and the backfill of local tables, and advances the time.
	Work TaskKind = iota
	// Feed brings Deltas of sources that apply cannot read, and the Cursors that follow them.
	Feed
	// BeginRefresh is like Refresh, but first discards the rows of an interrupted refresh.
	BeginRefresh
	// Refresh brings Deltas for dataflow.Run.Stage. The last one has the number of Rows.
	Refresh
	// Fail records the Message of a failed refresh.
	Fail
	// Stop ends the maintenance with a Message.
	Stop
	// Follow inverts Status.Followed.
	Follow
	// PauseTTL and ResumeTTL set and clear Status.PausedTTL. They require feature.Conversions.
	PauseTTL
	ResumeTTL
)

// isSequenced reports whether tasks of this kind are counted in Status.Sequence. The others can be
// repeated.
func (k TaskKind) isSequenced() bool { return k != Work && k != PauseTTL && k != ResumeTTL }

// Task is the payload of an Advance mutation.
type Task struct {
	Kind       TaskKind
	Generation uint32
	Budget     int64 // units of work, in addition to those for Deltas

	// Sequence must equal Status.Sequence, if Kind is sequenced. Otherwise the batch is rejected
	// with VersionConflict, so rows count once even if two nodes propose them.
	Sequence int64
	More     bool // another task completes this one

	Deltas   []byte // encoded by delta.Delta.Append
	Cursors  []Cursor
	Position string // at which the sources were read
	Rows     int64
	Message  string

	table  log.TableID
	deltas []delta.Delta
}

// Mutation returns the mutation that applies the task to t. A batch may have only one.
func (k *Task) Mutation(t *catalog.Table) mutation.Mutation {
	raw := appendNumbers([]byte{byte(k.Kind), flag(k.More)}, int64(k.Generation), k.Budget, k.Sequence, k.Rows)
	raw = codec.AppendBytes(codec.AppendBytes(appendCursors(raw, k.Cursors), k.Position), k.Message)
	return mutation.Mutation{
		Op: mutation.Advance, Partition: log.Partition{Table: t.ID}, Schema: 1, Version: mutation.AnyVersion, Row: append(raw, k.Deltas...),
	}
}

func decodeTask(m *mutation.Raw) (*Task, error) {
	d := codec.Decoder{Src: m.Row}
	k := &Task{
		table: m.Partition.Table, Kind: TaskKind(d.Byte()), More: d.Byte() != 0,
		Generation: uint32(d.Varint()), Budget: d.Varint(), Sequence: d.Varint(), Rows: d.Varint(),
		Cursors: readCursors(&d), Position: string(d.Bytes()), Message: string(d.Bytes()),
	}
	var ok bool
	if k.deltas, ok = delta.DecodeAll(d.Src); !ok || d.Bad || k.Kind > ResumeTTL {
		return nil, fmt.Errorf("task of a materialized view: %w", mutation.ErrBatch)
	}
	return k, nil
}
