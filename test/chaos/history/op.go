package history

import "math"

// Kind is the kind of an operation.
type Kind string

// The kinds of operations.
const (
	Insert  Kind = "insert"  // a new row of the table Events
	Upsert  Kind = "upsert"  // a row of Registers, whatever is there
	CAS     Kind = "cas"     // the same if the version is Expect
	Add     Kind = "add"     // one more on a row of Counters, by SQL
	Read    Kind = "read"    // a row of Registers by key
	Count   Kind = "count"   // the number of changes of a partition of Events
	Commit  Kind = "commit"  // the offset of a consumer group
	Fetched Kind = "fetched" // what a consumer group has committed
	Produce Kind = "produce" // a record of Source, or a row of Events, by an idempotent producer
	Copy    Kind = "copy"    // a transaction that copies records of Source to Sink; Value is its name
)

// Writes reports whether operations of the kind make changes.
func (k Kind) Writes() bool {
	return k == Insert || k == Upsert || k == CAS || k == Add || k == Produce || k == Copy
}

// Outcome is what is known about the effect of an operation.
type Outcome string

// The outcomes.
const (
	OK   Outcome = "ok"   // it took effect
	Fail Outcome = "fail" // it did not and will not
	Info Outcome = "info" // unknown: it may have, or may yet
)

// The tables that the clients use.
const (
	Events    = "events"    // inserts only: id and v, two partitions
	Registers = "registers" // a few rows that are replaced
	Counters  = "counters"  // a few rows that count up
)

// The topics that producers write. Kafka clients have made them.
const (
	Source = "source" // each record has a value of its own
	Sink   = "sink"   // the key is the value of a record of Source, the value the name of a transaction
)

// Never is the return time of an operation whose outcome is unknown.
const Never = math.MaxInt64

// Op is one operation of a client. Times are nanoseconds on one monotonic clock since the start of
// the run.
type Op struct {
	Client string `json:"client"`
	ID     int    `json:"id"` // ascending for each client
	Kind   Kind   `json:"kind"`
	Node   int    `json:"node"` // asked last
	Table  string `json:"table,omitempty"`
	Key    string `json:"key,omitempty"`
	Value  string `json:"value,omitempty"`  // written or read; unique among writes except Add
	Expect int64  `json:"expect,omitempty"` // version of a CAS
	Fresh  bool   `json:"fresh,omitempty"`  // the read includes everything acknowledged before
	Latest bool   `json:"latest,omitempty"` // asked with at_least=latest, not with a position
	Count  int    `json:"count,omitempty"`  // of the records in a transaction

	Invoke   int64   `json:"invoke"`
	Return   int64   `json:"return,omitempty"`
	Outcome  Outcome `json:"outcome,omitempty"`
	Attempts int     `json:"attempts,omitempty"` // with the same idempotency key

	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"` // of the change or the row; -1: not known, or no row
	Position  string `json:"position,omitempty"`
	Retried   string `json:"retried,omitempty"` // code of the last error that was retried
	Code      string `json:"code,omitempty"`    // of an error
	Error     string `json:"error,omitempty"`
}
