package history

// SeenKind is the kind of an event that a reader received.
type SeenKind string

// The kinds of events. Change and row events carry a partition and an offset.
const (
	Opened   SeenKind = "opened"  // a new connection; it resumes at Cursor, or at the start if empty
	Row      SeenKind = "row"     // an initial row
	Ready    SeenKind = "ready"   // all initial rows were received; Cursor is their position
	Changed  SeenKind = "changed" // an insert, an update, or a record of a topic
	Deleted  SeenKind = "deleted"
	Progress SeenKind = "progress" // all changes up to Cursor were received
	Reset    SeenKind = "reset"
	Broken   SeenKind = "broken" // the end of a connection
)

// Reader is a kind of reader. Unless noted otherwise, readers are disconnected periodically and
// resume where they stopped.
type Reader string

// The kinds of readers.
const (
	Tail     Reader = "tail"     // a live query from the start, without initial rows
	Folded   Reader = "folded"   // a live query with initial rows
	Snapshot Reader = "snapshot" // like Folded, but starts over after each disconnect
	Branch   Reader = "branch"   // a live query from another reader's cursor
	Topic    Reader = "topic"    // a Kafka consumer from offset 0

	Committed Reader = "committed" // a read-committed consumer of a topic that producers write to
)

// Seen is an event that a reader received.
type Seen struct {
	Reader    string   `json:"reader"` // name of the reader
	Session   int      `json:"session"`
	Node      int      `json:"node"`
	At        int64    `json:"at"` // nanoseconds since the start of the run
	Kind      SeenKind `json:"kind"`
	Partition int32    `json:"partition"`
	Offset    int64    `json:"offset"`
	Key       string   `json:"key,omitempty"`
	Value     string   `json:"value,omitempty"`
	Cursor    string   `json:"cursor,omitempty"`
	Error     string   `json:"error,omitempty"`
}

// Trail holds all events that one reader received, in order.
type Trail struct {
	Name  string `json:"name"`
	How   Reader `json:"how"`
	Table string `json:"table"`
	// Starts holds the starting offsets of a Branch reader, by partition.
	Starts map[int32]int64 `json:"starts,omitempty"`
	Seen   []Seen          `json:"-"`
}
