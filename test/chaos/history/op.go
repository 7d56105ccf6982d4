package history

import "math"

// Kind is the kind of an operation.
type Kind string

// The kinds of operations.
const (
	Insert  Kind = "insert"  // insert a row into Events
	Upsert  Kind = "upsert"  // write a row of Registers unconditionally
	CAS     Kind = "cas"     // write a row of Registers if its version is Expect
	Add     Kind = "add"     // increment a row of Counters with SQL
	Read    Kind = "read"    // read a row of Registers by key
	Count   Kind = "count"   // count the changes in a partition of Events
	Commit  Kind = "commit"  // commit the offset of a consumer group
	Fetched Kind = "fetched" // fetch the committed offset of a consumer group
	Produce Kind = "produce" // write a record to Source or a row to Events, idempotently
	Copy    Kind = "copy"    // copy records from Source to Sink in the transaction named Value

	Transfer Kind = "transfer" // write two entries that sum to zero
	Audit    Kind = "audit"    // read the sum (Value) and the entries (Count) of the view Table
	Enqueue  Kind = "enqueue"  // append the job Value to the stream Key
	Take     Kind = "take"     // lease jobs
	Complete Kind = "complete" // acknowledge the job Value and append its result

	Pay     Kind = "pay"     // record the payment Value in an interactive transaction
	Deliver Kind = "deliver" // record the delivery Value in a large transaction
	Race    Kind = "race"    // run the statement Value, which competes for a unique or foreign key
	Inspect Kind = "inspect" // read the names of the broken invariants (Value)
)

// Writes reports whether operations of this kind modify the tables and topics below.
func (k Kind) Writes() bool {
	return k == Insert || k == Upsert || k == CAS || k == Add || k == Produce || k == Copy
}

// Outcome is what is known about the effect of an operation.
type Outcome string

// The outcomes.
const (
	OK   Outcome = "ok"   // the operation took effect
	Fail Outcome = "fail" // the operation did not and will not take effect
	Info Outcome = "info" // the operation may have taken effect, or may do so later
)

// The tables that the clients use.
const (
	Events    = "events"    // insert-only, with columns id and v and two partitions
	Registers = "registers" // a few rows that are overwritten
	Counters  = "counters"  // a few rows that are incremented
)

// The topics that producers write to. They are created by Kafka clients.
const (
	Source = "source" // each record has a unique value
	Sink   = "sink"   // key: the value of a Source record; value: the transaction's name
)

// Never is the return time of an operation whose outcome is unknown.
const Never = math.MaxInt64

// Op is one client operation. Times are nanoseconds since the start of the run, on a single
// monotonic clock.
type Op struct {
	Client string `json:"client"`
	ID     int    `json:"id"` // ascending for each client
	Kind   Kind   `json:"kind"`
	Node   int    `json:"node"` // node of the last attempt
	Table  string `json:"table,omitempty"`
	Key    string `json:"key,omitempty"`
	Value  string `json:"value,omitempty"`  // written or read; unique among writes except Add
	Expect int64  `json:"expect,omitempty"` // expected version of a CAS
	Fresh  bool   `json:"fresh,omitempty"`  // the read must see all acknowledged writes
	Latest bool   `json:"latest,omitempty"` // uses at_least=latest instead of a position
	Count  int    `json:"count,omitempty"`  // number of records in a transaction

	Lists []ListStep `json:"lists,omitempty"`

	Invoke   int64   `json:"invoke"`
	Return   int64   `json:"return,omitempty"`
	Outcome  Outcome `json:"outcome,omitempty"`
	Attempts int     `json:"attempts,omitempty"` // all use the same idempotency key

	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"` // of the change or row; -1: unknown, or no row
	Position  string `json:"position,omitempty"`
	Retried   string `json:"retried,omitempty"` // code of the last error that was retried
	Code      string `json:"code,omitempty"`    // error code
	Error     string `json:"error,omitempty"`
}
