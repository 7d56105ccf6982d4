package lock

import (
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
)

// Kind is the kind of an owner.
type Kind string

// The kinds. A Transaction is the victim of a deadlock only if no other kind is part of it.
const (
	Transaction Kind = "transaction"
	Write       Kind = "write" // does not conflict with another Write
	Retry       Kind = "retry" // a write that has had a version conflict
)

// Identity describes an owner. Its ID is unique in the cluster.
type Identity struct {
	ID   int64      `json:"id"`
	Node log.NodeID `json:"node"`
	User string     `json:"user"`
	Kind Kind       `json:"kind"`
}

// Wait describes an owner that waits for another one.
type Wait struct {
	Waiter  Identity  `json:"waiter"`
	Blocker Identity  `json:"blocker"`
	Claim   Claim     `json:"claim"`
	Since   time.Time `json:"since"`
}

// The operations of a Request. Every node receives opGuard and opPause. A node answers opWaits, opList and
// opEdges for all of its servers. The others go to the leader of a group.
const (
	opAcquire = "acquire"
	opTry     = "try"
	opCompact = "compact" // see Owner.AcquireCompact
	opAwait   = "await"   // see AwaitWriters
	opRelease = "release"
	opUnlock  = "unlock"
	opConfirm = "confirm"
	opWaits   = "waits"
	opList    = "list"  // requires feature.Conversions
	opEdges   = "edges" // likewise
	opGuard   = "guard"
	opPause   = "pause"
)

// Request is a call between nodes.
type Request struct {
	Op     string   `json:"op"`
	Owner  Identity `json:"owner,omitzero"`
	Known  bool     `json:"known,omitempty"` // the owner has received locks before
	Claims []Claim  `json:"claims,omitempty"`

	Group   log.GroupID `json:"group,omitempty"`   // of the server; 0 stands for the first
	Central bool        `json:"central,omitempty"` // the owner has asked the first server for locks of other groups
	Spans   bool        `json:"spans,omitempty"`   // the owner or its partner may have locks at other servers
	Large   bool        `json:"large,omitempty"`   // the owner has compact locks
	Fresh   bool        `json:"fresh,omitempty"`   // opConfirm needs a barrier, because apply will not check the epoch

	Compact Packed `json:"compact,omitempty"` // the claims of opCompact
	Yields  bool   `json:"yields,omitempty"`  // see Yielding

	// Mark labels the locks to acquire. opRelease releases those from this mark on, and
	// opUnlock the Claims before it.
	Mark    int           `json:"mark,omitempty"`
	Timeout time.Duration `json:"timeout,omitempty"` // of each wait, or of a pause
	Partner int64         `json:"partner,omitempty"` // see WithPartner
	Admin   bool          `json:"admin,omitempty"`   // see WithPriority
	Client  Client        `json:"client,omitzero"`
	Tables  []log.TableID `json:"tables,omitempty"`
	Related bool          `json:"related,omitempty"` // one of Tables has a foreign key, which the node may not know yet
	At      Position      `json:"position,omitzero"`
}

// Reply answers a Request.
type Reply struct {
	At     Position `json:"position,omitzero"`
	Busy   []int    `json:"busy,omitempty"` // indexes of the claims that opTry has not granted, or at which opCompact has stopped
	Epoch  string   `json:"epoch,omitempty"`
	Owners []int64  `json:"owners,omitempty"`
	Waits  []Wait   `json:"waits,omitempty"`
	Locks  []Listed `json:"locks,omitempty"`
	Edges  []Edge   `json:"edges,omitempty"`

	// The other fields answer opCompact.
	Added bool `json:"added,omitempty"` // the owner lacked one of the granted locks
	Full  bool `json:"full,omitempty"`  // the busy claim needs the lock of overflowing first
	Bytes int  `json:"bytes,omitempty"` // of all compact locks of the owner
}

// Position gives a log.Position a JSON encoding.
type Position struct{ log.Position }

// MarshalText implements encoding.TextMarshaler.
func (p Position) MarshalText() ([]byte, error) { return []byte(p.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (p *Position) UnmarshalText(text []byte) (err error) {
	p.Position, err = log.ParsePosition(string(text))
	return err
}

// ErrLost reports that the leader no longer has the locks of an owner.
var ErrLost = problem.New(problem.Serialization, "the transaction has lost its locks, because the leader changed or could not reach this node, or because it held up an administrator").
	WithHint("run the transaction again")

var (
	errNotLeader = problem.New(problem.Overloaded, "the node that keeps the locks does not answer").WithHint("try again")
	errTimeout   = problem.New(problem.LockNotAvailable, "the statement waited for a lock for longer than lock_timeout")
	errDeadlock  = problem.New(problem.Deadlock, "deadlock detected").WithHint("run the transaction again, and lock rows in the same order everywhere")
)
