package txn

import (
	"slices"

	"kalamlog.dev/kalam/log"
)

// State is the state of a transactional ID. The values are the names that Kafka uses.
type State string

// The states of a transactional ID.
const (
	Empty          State = "Empty"
	Ongoing        State = "Ongoing"
	PrepareCommit  State = "PrepareCommit" // the producer has requested a commit
	PrepareAbort   State = "PrepareAbort"
	CompleteCommit State = "CompleteCommit"
	CompleteAbort  State = "CompleteAbort"
)

// Valid reports whether s is one of the defined states.
func (s State) Valid() bool {
	return slices.Contains([]State{Empty, Ongoing, PrepareCommit, PrepareAbort, CompleteCommit, CompleteAbort}, s)
}

// Transaction is the state of a transactional ID: a row of system.transactions.
type Transaction struct {
	ID         string
	User       string // the user who initialized the ID and may use it
	ProducerID int64
	Epoch      int16
	State      State
	Timeout    int64 // milliseconds from its start until it is aborted
	Started    int64 // in microseconds
	Writes     Writes
	History    History
	retirement
	updated int64
	Version int64 // the row version, or problem.NoVersion for a new ID

	reached log.Position // in placed groups; not stored. See fences.go.
}

// Producer identifies one incarnation of a producer.
type Producer struct {
	ID    int64 `json:"producer"`
	Epoch int16 `json:"epoch"`
}

// Producer returns the current producer of the transactional ID.
func (t *Transaction) Producer() Producer { return Producer{t.ProducerID, t.Epoch} }

// History is the state that the coordinator needs to recognize delayed and retried requests.
type History struct {
	// Number counts the transactions of the ID; see mutation.Origin. It is 0 for a transaction
	// that an older release began.
	Number uint64 `json:"number,omitempty"`

	// Previous is the epoch that the current producer had before it was incremented. It is nil once
	// the next transaction begins or another producer takes over.
	Previous *Producer `json:"previous,omitempty"`

	TimedOut bool   `json:"timed_out,omitempty"` // the last transaction exceeded its timeout
	Failure  string `json:"failure,omitempty"`   // why the last transaction could not commit
}

// wasPrevious reports whether p is the current producer and has not learned its new epoch.
func (t *Transaction) wasPrevious(p Producer) bool {
	return t.History.Previous != nil && *t.History.Previous == p && !t.isRetired(p.ID)
}

// writtenColumn is the JSON in the column "written".
type writtenColumn struct {
	*Writes
	*History
	*retirement
}

// retirement is set by RetireProducers.
type retirement struct {
	Retired int64 `json:"retired,omitempty"` // the producer ID from before the last restore
}

func (r retirement) isRetired(id int64) bool { return r.Retired != 0 && r.Retired == id }

// Writes lists the partitions and groups to which a transaction has written.
type Writes struct {
	Partitions []WrittenPartition `json:"partitions,omitempty"`
	Groups     []string           `json:"groups,omitempty"`
}

// WrittenPartition identifies a partition by its table ID, because a topic that is re-created with
// the same name is a different topic.
type WrittenPartition struct {
	Table     log.TableID `json:"table"`
	Topic     string      `json:"topic"`
	Partition int32       `json:"partition"`
}

func (t *Transaction) has(p Partition) bool {
	return slices.ContainsFunc(t.Writes.Partitions, func(w WrittenPartition) bool {
		return w.Partition == p.Number && p.Table.HasHadID(w.Table)
	})
}

// ending reports whether the outcome is decided but not yet written everywhere.
func (t *Transaction) ending() bool { return t.State == PrepareCommit || t.State == PrepareAbort }

// Duration returns for how many milliseconds the transaction has been open, or 0 if none is open.
// now is in microseconds.
func (t *Transaction) Duration(now int64) int64 {
	if t.State != Ongoing && !t.ending() {
		return 0
	}
	return (now - t.Started) / 1000
}
