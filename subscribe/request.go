package subscribe

import (
	"regexp"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
)

// Request specifies what to subscribe to and where to start.
type Request struct {
	SQL       string // SELECT ..., or SUBSCRIBE TO SELECT ...
	Params    []datum.Value
	Namespace string // of unqualified table names, default "default"
	Coalesce  bool   // merge the pending changes of each row

	From     *log.Position // send the changes after it; nil: after the current position
	Since    *StartTime    // alternative to From
	Snapshot bool          // send the matching rows first, unless From or Since is set
	LastRows int           // send only the newest n of them; 0: all
	AtLeast  log.Position  // start no earlier than here

	// Name creates a durable live query, or resumes the one with this name. A resumed query
	// continues at its stored position, unless From or Since is set.
	Name string
	// Replace allows replacing a different query that is stored under Name.
	Replace bool
	// Ack determines what advances the stored position. The default is the stored mode, or else
	// AckDelivery.
	Ack AckMode

	// ID resumes a stored live query, with its stored SQL, Params, Namespace, Snapshot, LastRows
	// and Coalesce. A subscription that has the query open is ended.
	ID string
	// Transient marks a short-lived subscription that needs no row in system.live_queries. A query
	// with a Name still gets one. The events of a transient subscription are confirmed only by
	// Confirm.
	Transient bool
	// MaxStored is the number of named live queries that the caller may store. Zero selects the
	// default.
	MaxStored int

	offset *log.Offset // of the first change to send; it overrides the value of Since

	withheld bool // authorizeStart has replaced From with a position that causes a reset

	key  string // of the row that Name or ID refers to; set by store.resolve
	mark mark   // as stored when the subscription begins
}

// AckMode determines what advances the stored position of a named live query.
type AckMode string

// check rejects options that are invalid or mutually exclusive.
func (q *Request) check() error {
	switch {
	case q.ID != "" && (q.SQL != "" || q.Name != ""):
		return problem.New(problem.BadRequest, "a subscription has sql or the id of a stored query, not both")
	case q.Name != "" && !validName.MatchString(q.Name):
		return problem.New(problem.BadRequest, "%.100q is not a valid name of a live query", q.Name).WithHint("it has 1 to 200 letters, digits and . _ : -")
	case q.Name == "" && (q.Replace || q.Ack != ""):
		return problem.New(problem.BadRequest, "only a live query with a name can be replaced or acknowledged").WithHint("add name=...")
	case !slices.Contains([]AckMode{"", AckDelivery, AckClient}, q.Ack):
		return problem.New(problem.BadRequest, "ack is %s or %s", AckDelivery, AckClient)
	case len(q.SQL) > maxSQLBytes:
		return problem.New(problem.BodyTooLarge, "the query has %d bytes, at most %d are allowed", len(q.SQL), maxSQLBytes)
	case q.LastRows < 0 || q.LastRows > maxLastRows:
		return problem.New(problem.OutOfRange, "last_rows is %d, it must be between 0 and %d", q.LastRows, maxLastRows)
	}
	return nil
}

// Limits of a request.
const (
	maxLastRows = 100_000
	maxSQLBytes = 1 << 20
)

// validName matches the names that a live query may have.
var validName = regexp.MustCompile(`^[A-Za-z0-9._:-]{1,200}$`)

// The acknowledgment modes.
const (
	AckDelivery AckMode = "auto"   // every event that was sent
	AckClient   AckMode = "client" // only what the client acknowledges
)
