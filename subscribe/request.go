package subscribe

import (
	"cmp"
	"context"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/format/size"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/livequery"
	"kalamlog.dev/kalam/subscribe/stored"
	"kalamlog.dev/kalam/subscribe/tag"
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
	// Token is the client's form of AtLeast, if its meaning depends on the groups of a node. A host
	// resolves it again. Requires has the groups without which this node could not resolve it.
	Token    string
	Requires log.GroupSet

	// Name creates a durable live query, or resumes the one with this name. A resumed query
	// continues at its stored position, unless From or Since is set.
	Name string
	// Replace allows replacing a different query that is stored under Name.
	Replace bool
	// Ack determines what advances the stored position. The default is the stored mode, or else
	// stored.AckDelivery.
	Ack stored.AckMode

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

	// These fields apply to a query that is executed again; see read.LiveQuery.
	Translated bool
	ViewZone   string
	Timeout    time.Duration
	Memory     size.Bytes

	// Functions are those whose bodies the translation has put into SQL.
	Functions []*catalog.Object
	Source    string // the text of which SQL is the translation, or empty
	// Retyped, if not nil, reports whether a column has another type in a catalog than the translation assumes.
	Retyped func(*catalog.Catalog) bool
	// Translate translates SQL from PostgreSQL's dialect, when a stored query with a Source is resumed.
	Translate func(context.Context, *Request) error

	offset *log.Offset // of the first change to send; it overrides the value of Since

	outdated bool // SQL is a stored translation of Source
	withheld bool // authorizeStart has replaced From with a position that causes a reset

	inSet     bool // it is a member of a set on this node
	hosted    bool // the subscriber is connected to another node, which has resolved the request
	continues bool // the server has chosen From for a subscriber that has stayed connected

	key      string             // of the row that Name or ID refers to; set by Registry.resolve
	written  *livequery.Written // of that row
	mark     tag.Mark           // as stored when the subscription begins
	atStored bool               // it resumes at the stored position, not at one from the client
}

// check rejects options that are invalid or mutually exclusive.
func (q *Request) check() error {
	switch {
	case q.ID != "" && (q.SQL != "" || q.Name != ""):
		return problem.New(problem.BadRequest, "a subscription has sql or the id of a stored query, not both")
	case q.Name != "" && !validName.MatchString(q.Name):
		return problem.New(problem.BadRequest, "%.100q is not a valid name of a live query", q.Name).WithHint("it has 1 to 200 letters, digits and . _ : -")
	case q.Name == "" && (q.Replace || q.Ack != ""):
		return problem.New(problem.BadRequest, "only a live query with a name can be replaced or acknowledged").WithHint("add name=...")
	case !slices.Contains([]stored.AckMode{"", stored.AckDelivery, stored.AckClient}, q.Ack):
		return problem.New(problem.BadRequest, "ack is %s or %s", stored.AckDelivery, stored.AckClient)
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

// prepareMarks removes the mark from q's start position, and assigns q a mark if it needs one.
func (q *Request) prepareMarks() {
	if q.From != nil {
		from, _ := tag.CutMark(*q.From)
		q.From = &from
	}
	if q.Ack == stored.AckClient && q.mark == 0 {
		q.mark = tag.NewMark()
	}
}

// StartTime is the time of the first change to send, in microseconds UTC, or Earliest or Latest.
type StartTime int64

// The ends of the log.
const (
	Earliest StartTime = math.MinInt64 // the oldest change in the data files or the log
	Latest   StartTime = math.MaxInt64 // the next change
)

// StartAt sets From or Since from user input: earliest, latest, offset:N, a position or a time.
func (q *Request) StartAt(text string) error {
	since := StartTime(0)
	switch number, byOffset := strings.CutPrefix(text, "offset:"); {
	case byOffset:
		offset, err := strconv.ParseUint(number, 10, 63)
		if err != nil {
			return problem.New(problem.PositionInvalid, "%.100q is not an offset", number).WithHint("write from=offset:42")
		}
		q.offset = new(log.Offset(offset))
	case text == "earliest":
		since = Earliest
	case text == "latest":
		since = Latest
	default:
		at, err := log.ParsePosition(text)
		if err == nil {
			q.From = &at
			return nil
		}
		time, noTime := datum.CastValue(datum.TextOf(text), datum.Type{Kind: datum.TimestampTZ})
		if noTime != nil {
			return problem.As(err).WithHint("use a position as a reply or an event carried it, such as 1:4711, a time such as 2026-01-31T12:00:00Z, earliest or latest")
		}
		since = StartTime(time.Int())
	}
	q.Since = &since
	return nil
}

func (q *Request) isFromEarliest() bool { return q.Since != nil && *q.Since == Earliest }

// isFromFiles reports whether q starts at an offset whose position is unknown, and needs a replay.
func (q *Request) isFromFiles() bool { return q.Since != nil && q.offset != nil && q.From.IsZero() }

// resolveStart sets q.From to the position that corresponds to q.Since in the log of the table that
// find returns.
func (r *Registry) resolveStart(ctx context.Context, q *Request, find func(*catalog.Catalog) (*catalog.Table, error)) error {
	if q.Since == nil {
		return nil
	}
	t, err := find(r.options.Materializer.Catalog())
	if err != nil {
		return err
	}
	var at log.Position
	switch now := clock.Micros(r.options.Clock); {
	case q.offset != nil:
		at, err = r.log.PositionBefore(ctx, t, *q.offset) // see isFromFiles
	case *q.Since == Latest:
		at = r.log.Position()
	case *q.Since == Earliest:
		at, err = r.log.Earliest(t.ID, t.Partitions)
	case int64(*q.Since) > now:
		return problem.New(problem.PositionInvalid, "the time to start from is in the future").
			WithHint("the server's time is %s; from=latest starts now", datum.IntOf(datum.TimestampTZ, now))
	default:
		at, err = r.log.PositionSince(ctx, t, int64(*q.Since))
	}
	if err == nil && q.offset == nil && *q.Since != Earliest {
		at, err = r.options.Materializer.Readiness().LastWhole(t.ID, at)
	}
	q.From = &at
	return err
}

// reach waits until the log has reached the positions in the request. It does not wait for a
// position whose changes have been removed, or for a live query's position from another log. Such a
// subscription starts over.
func (r *Registry) reach(ctx context.Context, q *Request) error {
	l := r.log
	if err := l.Reach(ctx, q.AtLeast); err != nil || q.From == nil || l.Lost(*q.From) != nil {
		return err
	}
	err := l.Reach(ctx, *q.From)
	if q.From.Tag() != 0 && problem.Is(err, problem.PositionInvalid) {
		q.From = new(l.Position().WithTag(tag.Void))
		return nil
	}
	return err
}

func (q *Request) namespace() string { return cmp.Or(q.Namespace, catalog.DefaultNamespace) }
