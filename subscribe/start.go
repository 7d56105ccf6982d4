package subscribe

import (
	"math"

	"kalamlog.dev/kalam/internal/clock"
	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// StartTime is the time of the first change to send, in microseconds UTC, or Earliest or Latest.
type StartTime int64

// The ends of the log.
const (
	Earliest StartTime = math.MinInt64 // the oldest change that the log retains
	Latest   StartTime = math.MaxInt64 // the next change
)

// StartAt sets From or Since from user input: earliest, latest, a position or a time.
func (q *Request) StartAt(text string) error {
	moment := StartTime(0)
	switch text {
	case "earliest":
		moment = Earliest
	case "latest":
		moment = Latest
	default:
		at, err := log.ParsePosition(text)
		if err == nil {
			q.From = &at
			return nil
		}
		time, noTime := expr.CastValue(expr.TextOf(text), expr.Type{Kind: expr.TimestampTZ})
		if noTime != nil {
			return problem.As(err).WithHint("use a position as a reply or an event carried it, such as 1:4711, a time such as 2026-01-31T12:00:00Z, earliest or latest")
		}
		moment = StartTime(time.Int())
	}
	q.Since = &moment
	return nil
}

// resolveStart sets q.From to the position that corresponds to q.Since in the log of the table that
// find returns.
func (r *Registry) resolveStart(q *Request, find func(*catalog.Catalog) (*catalog.Table, error)) error {
	if q.Since == nil {
		return nil
	}
	t, err := find(r.options.Materializer.Catalog())
	if err != nil {
		return err
	}
	var at log.Position
	switch now := clock.Micros(r.options.Clock); {
	case *q.Since == Latest:
		at = r.options.Log.Position()
	case *q.Since == Earliest:
		at, err = r.options.Log.Earliest(t.ID, t.Partitions)
	case int64(*q.Since) > now:
		return problem.New(problem.PositionInvalid, "the time to start from is in the future").
			WithHint("the server's time is %s; from=latest starts now", expr.IntOf(expr.TimestampTZ, now))
	default:
		at, err = r.options.Log.PositionAtTime(t.ID, t.Partitions, int64(*q.Since))
	}
	q.From = &at
	return err
}
