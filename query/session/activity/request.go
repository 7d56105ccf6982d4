package activity

import (
	"context"
	"math/rand/v2"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
)

// Client is the origin of a request.
type Client struct {
	Owner              Owner
	Interface, Address string
	ProcessID          uint32
}

// Request follows the statements of one request, and is the sink of their results. Only the goroutine
// of the request calls its methods.
type Request struct {
	result.Sink
	Usage    call.Usage    // of the current statement
	Progress call.Progress // likewise

	tracker *Tracker
	cancel  context.CancelFunc

	shard   *runningShard // guards killed, place, and changes of running
	killed  bool
	place   int
	running Running

	pieces            []parse.Piece
	current, answered int   // indexes of the running statement, and of the one whose result is next
	rows              int64 // of the current statement
	declined          bool  // the client wants no more rows
}

// Start registers a request whose first statement began at now. cancel must not block. The caller must
// call Finish, and can then use r again.
func (r *Request) Start(t *Tracker, c Client, pieces []parse.Piece, now time.Time, cancel context.CancelFunc, out result.Sink) {
	id := newID()
	s := &t.running[id%shards]
	r.Sink, r.tracker, r.cancel, r.shard, r.pieces, r.running = out, t, cancel, s, pieces, Running{Client: c, ID: id, Started: now, Piece: &pieces[0]}
	s.Lock()
	r.place, s.requests = len(s.requests), append(s.requests, r)
	s.Unlock()
}

func newID() int64 { return rand.Int64N(1 << 53) }

// Next is Advance for a statement before which all results have been sent.
func (r *Request) Next(i int) {
	if r != nil {
		r.Advance(i)
		r.answered = i
	}
}

// Advance ends the current statement and begins the one with index i. It never goes back, so the
// repetition of a transaction counts toward the statement that caused it. r may be nil.
func (r *Request) Advance(i int) {
	if r == nil || i <= r.current {
		return
	}
	now := r.record("")
	r.current, r.rows, r.Usage = i, 0, call.Usage{}
	r.Progress.Reset()
	r.shard.Lock()
	r.running.ID, r.running.Started, r.running.Piece = newID(), now, &r.pieces[i]
	r.shard.Unlock()
}

// Row implements result.Sink.
func (r *Request) Row(values []datum.Value) error {
	err := r.Sink.Row(values)
	r.declined = err != nil && problem.Is(err, problem.Cancelled)
	return err
}

// End implements result.Sink. A transaction within one request sends its results after the commit.
func (r *Request) End(s result.Summary) error {
	if r.answered >= r.current {
		r.rows += s.RowCount
	} else if s.RowCount > 0 {
		r.tracker.addRows(key{r.running.Owner, r.pieces[r.answered].ShapeID()}, s.RowCount)
	}
	r.answered++
	return r.Sink.End(s)
}

// List shows a subscription as a running statement until done is called. Its duration is not a cost,
// so it enters neither the totals nor the log. cancel must not block.
func (t *Tracker) List(c Client, pieces []parse.Piece, cancel context.CancelFunc) (done func()) {
	r := new(Request)
	r.Start(t, c, pieces, t.Clock.Now(), cancel, nil)
	return r.unlist
}

func (r *Request) unlist() {
	s := r.shard
	s.Lock()
	last := len(s.requests) - 1
	s.requests[last].place = r.place
	s.requests[r.place], s.requests[last] = s.requests[last], nil
	s.requests = s.requests[:last]
	s.Unlock()
}

// Finish ends the request with its outcome, and returns the error for the client.
func (r *Request) Finish(err error) error {
	r.unlist()
	defer func() { *r = Request{} }()

	if err == nil || r.declined && !r.killed {
		r.record("")
		return err
	}
	switch p := problem.As(err); {
	case p == nil:
		r.record(problem.Internal)
	case p.Code == problem.Cancelled && r.killed: // clients would repeat a cancelled request
		r.record(problem.Killed)
		killed := *p
		killed.Code, killed.Message = problem.Killed, "canceling statement due to user request"
		return &killed
	default:
		r.record(p.Code)
	}
	return err
}

// record adds the current statement to the totals and the log, and returns the time of its end.
func (r *Request) record(failure problem.Code) time.Time {
	t, piece := r.tracker, r.running.Piece
	now := t.Clock.Now()
	x := execution{elapsed: max(now.Sub(r.running.Started), 0), rows: r.rows, usage: &r.Usage, failed: failure != ""}
	k := key{r.running.Owner, piece.ShapeID()}
	known := t.add(k, &x, "") || isWellFormed(failure) && t.add(k, &x, piece.Shape())
	if t.Slow == 0 || x.elapsed < t.Slow || piece.FirstWord() == "take" { // TAKE waits for jobs
		return now
	}
	attributes := []any{"duration", x.elapsed, "query_id", int64(k.shape), "rows", x.rows, "rows_read", r.Usage.Rows}
	if known {
		attributes = append(attributes, "query", piece.Shape())
	} else {
		r.Usage.Reason = "" // it can quote a name
	}
	for _, a := range [][2]string{
		{"user", k.owner.Name},
		{"interface", r.running.Interface},
		{"access_path", r.Usage.Path},
		{"scan_reason", r.Usage.Reason},
		{"missing_index", r.Usage.MissingIndex},
		{"error", string(failure)}, // the message can quote values
	} {
		if a[1] != "" {
			attributes = append(attributes, a[0], a[1])
		}
	}
	t.logged.Add(1)
	t.Logger.Info("slow statement", attributes...)
	return now
}

// isWellFormed reports whether an outcome is that of a statement that could run. In other statements,
// a value may lack its quotes and look like a name.
func isWellFormed(failure problem.Code) bool {
	switch failure {
	case "", problem.Timeout, problem.Cancelled, problem.Killed, problem.OutOfMemory, problem.TooExpensive, problem.NotAtomic, problem.DiskFull,
		problem.Deadlock, problem.LockNotAvailable, problem.Serialization, problem.VersionConflict, problem.DuplicateKey, problem.ForeignKey,
		problem.CheckViolation, problem.NotNull, problem.DivisionByZero, problem.Cardinality:
		return true
	default:
		return false
	}
}
