package types

import (
	"io"

	"github.com/lni/dragonboat/v4/statemachine"
)

// Errors of Fold.Save and Fold.Restore that do not indicate corruption.
var (
	// ErrSnapshotStopped reports that the stop channel was closed.
	ErrSnapshotStopped = statemachine.ErrSnapshotStopped
	// ErrSnapshotAborted reports that a view is no longer readable. A new view may succeed.
	ErrSnapshotAborted = statemachine.ErrSnapshotAborted
)

// Fold turns the batches of committed entries into changes and state. The log drives it from the
// apply loop of its Raft group; materializer implements it. The log owns the order of things:
//
//	Begin; for each batch of each entry: Apply; append the changes to segments; Commit; publish to readers; answer proposers
//
// Nothing the Fold commits needs to survive a power loss until Sync: Raft replays every entry after
// the durable checkpoint, and segments count only up to the end offsets of that checkpoint. But a
// Fold must never make a checkpoint durable before the segments that it refers to: it calls the
// hook given to Open before anything it has committed becomes durable.
type Fold interface {
	// Open loads the durable checkpoint. beforeDurable syncs every segment written so far; the Fold
	// calls it as said above, from any goroutine.
	Open(beforeDurable func() error) (Checkpoint, error)

	// Begin starts the state transaction of one Raft update. One is open at a time, from one
	// goroutine.
	Begin() Step

	// End returns the end offset of p as of the last Commit (or Open): 0 for a partition never
	// written. Safe for concurrent use.
	End(p Partition) (Offset, error)

	// Start returns where p begins as of the last Commit (or Open): what the last DeletePrefix
	// said. Safe for concurrent use.
	Start(p Partition) (Start, error)

	// Unpack returns the changes that a batch holds for the readers of p, one for each record that it
	// was appended with. They must not share the memory of batch. Safe for concurrent use.
	Unpack(p Partition, batch []byte) ([][]byte, error)

	// Packed tells from a payload alone which batches Apply is likely to give to AppendBatch, in order.
	// Large ones are then written once instead of twice; a wrong answer costs only that. If there are
	// any, the memory of the payload is used again after Commit. It is quick for a payload without
	// any: writers wait for it. Safe for concurrent use.
	Packed(payload []byte) []Packed

	// Gaps returns the pieces of the index that are none of this log's history, as of Open or the
	// last Restore.
	Gaps() ([]Gap, error)

	// Sync returns when everything committed so far is durable. It may be called concurrently with Begin,
	// Apply and Commit.
	Sync() error

	// Prepare returns a consistent view for Save, taken between two updates; Save streams it,
	// the same bytes each time, until Release. Restore replaces everything by it.
	Prepare() (any, error)
	Save(view any, w io.Writer, stop <-chan struct{}) error
	Release(view any) error
	Restore(r io.Reader, stop <-chan struct{}) (Checkpoint, error)

	// Close releases the Fold. It is called once, after the last Step.
	Close() error
}

// Packed is a batch in a payload, and the partition that it is for.
type Packed struct {
	Partition Partition
	From, To  int // the batch is payload[From:To]
}

// Step is the state transaction of one Raft update.
type Step interface {
	// Apply folds one batch: all of it or, if it is refused, none of it. What a refusal says
	// travels in result to the proposer; err is only for damage (a state that cannot be read, a
	// batch that does not decode) and stops the node. Changes go to out at once, in order. Apply is
	// deterministic: it depends on the state, meta and payload alone.
	Apply(meta EntryMeta, payload []byte, out Appender) (result []byte, err error)

	// Commit applies the step's writes, the checkpoint and the end offsets atomically.
	// ends belongs to the caller.
	Commit(c Checkpoint, ends map[Partition]Offset) error
}

// EntryMeta is what the log knows of the entry that a batch travelled in.
type EntryMeta struct {
	Group GroupID
	Index Index
	Batch int // the batch's place within the entry: with Index, a transaction id

	// microseconds UTC, fixed by the proposer, never before that of an earlier entry since the
	// last Log.ResetTime
	Timestamp int64
	Resets    TimeResets // up to this entry
}

// Appender takes the changes of a Step.
type Appender interface {
	// Append returns the offset that the change will have.
	Append(p Partition, change []byte) Offset

	// AppendBatch appends count records that their writer has packed into one batch, and returns the
	// offset of the first. p is one of the partitions from FirstBatches on.
	AppendBatch(p Partition, count uint32, batch []byte) Offset

	// AppendUnpacked appends the records of a batch to p without storing them again, and returns the
	// offset of the first. The batch lies in another partition of the same table.
	AppendUnpacked(p Partition, b BatchAt) Offset

	// DeletePrefix takes the changes before s from readers, once the Step is committed. The Fold's
	// Start says so from then on: their files go when the Fold has that durably, and it is what
	// tells a deleted file from a lost one. A start that lies before the present one changes
	// nothing. A partition that has never had a change begins at s, whose Index must then be 0.
	DeletePrefix(p Partition, s Start)
}

// Start is where a partition begins for readers: retention has removed what lies before. It is part
// of the replicated state, so it is the same on every node.
type Start struct {
	Offset Offset // the first change kept; the partition's end if none is
	Index  Index  // of the change before it, the last one removed; 0 if none was
}

// Checkpoint is what a Fold's state contains.
type Checkpoint struct {
	Index     Index
	Timestamp int64 // of the last entry
	Resets    TimeResets
}

// SplitStep is a Step that can ask to be committed after an entry. Otherwise it is up to each
// replica how many entries share a Step.
type SplitStep interface {
	// EndsHere reports whether the Step must be committed before the next entry is applied.
	EndsHere() bool
}

// Gap is a range of Raft indexes that a restored log skips: the backup ends at After, and the log
// goes on at To. The log that the backup is of may have given out the positions in between after
// the backup. Here they mean nothing.
type Gap struct{ After, To Index }

// FirstBatches is the first partition of a table that keeps batches. Read returns one Record a
// batch there, with the offset of the batch's first record; an offset within a batch finds the
// whole batch.
const FirstBatches = 1 << 15

// BatchAt is where a batch lies.
type BatchAt struct {
	Partition PartitionID // from FirstBatches on
	Offset    Offset      // of its first record
	Count     uint32
}

// GrowingFold is a Fold of the first group whose entries can add Raft groups.
type GrowingFold interface {
	// OnGrowth is called before Open. The Fold calls add for each group that it has not had, in
	// ascending order, during Open, Commit or Restore, and before readers can learn of the group.
	OnGrowth(add func(NewGroup) error)
}

// NewGroup is a Raft group that is being added.
type NewGroup struct {
	ID     GroupID
	Fold   Fold
	Voters map[ReplicaID]string // the targets of its initial members
	Opened func()               // is called after Fold.Open, and before any entry is applied
}
