package subscribe

import (
	"context"
	"math"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/archive"
	"kalamlog.dev/kalam/materializer/catalog"
)

// StartTime is the time of the first change to send, in microseconds UTC, or Earliest or Latest.
type StartTime int64

// The ends of the log.
const (
	Earliest StartTime = math.MinInt64 // the oldest change in the data files or the log
	Latest   StartTime = math.MaxInt64 // the next change
)

// StartAt sets From or Since from user input: earliest, latest, offset:N, a position or a time.
func (q *Request) StartAt(text string) error {
	moment := StartTime(0)
	switch number, byOffset := strings.CutPrefix(text, "offset:"); {
	case byOffset:
		offset, err := strconv.ParseUint(number, 10, 63)
		if err != nil {
			return problem.New(problem.PositionInvalid, "%.100q is not an offset", number).WithHint("write from=offset:42")
		}
		q.offset = new(log.Offset(offset))
	case text == "earliest":
		moment = Earliest
	case text == "latest":
		moment = Latest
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
		moment = StartTime(time.Int())
	}
	q.Since = &moment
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
		at, err = r.positionBefore(ctx, t, *q.offset)
		if r.mayBeArchived(t, err) {
			at, err = r.options.Archive.PositionBefore(t, *q.offset)
		}
		if r.mayBeArchived(t, err) && archive.SkipsPurged(t) {
			at, err = log.Position{}, nil // see isFromFiles
		}
	case *q.Since == Latest:
		at = r.options.Log.Position()
	case *q.Since == Earliest:
		at, err = r.options.Log.Earliest(t.ID, t.Partitions)
	case int64(*q.Since) > now:
		return problem.New(problem.PositionInvalid, "the time to start from is in the future").
			WithHint("the server's time is %s; from=latest starts now", datum.IntOf(datum.TimestampTZ, now))
	default:
		at, err = r.positionAtTime(ctx, t, int64(*q.Since))
	}
	q.From = &at
	return err
}

// positionBefore returns the position after which the change with an offset is the next one.
func (r *Registry) positionBefore(ctx context.Context, t *catalog.Table, offset log.Offset) (at log.Position, err error) {
	l, p := r.options.Log, log.Partition{Table: t.ID}
	if t.Partitions > 1 {
		return at, problem.New(problem.PositionInvalid, "an offset is not a position in %s, which has %d partitions", t.QualifiedName(), t.Partitions).
			WithHint("start at a position or a time")
	}
	if offset > l.End(p) { // another node may have acknowledged it
		if _, err := l.Barrier(ctx); err != nil {
			return at, err
		}
	}
	if at = l.Position(); offset == l.End(p) {
		next, err := l.OffsetBehind(p, at.Part(l.GroupOf(p)).Index)
		if err != nil || next == offset {
			return at, err
		}
		return r.positionBefore(ctx, t, offset) // the last change was applied meanwhile
	}
	records, err := l.Read(p, offset, 1)
	if problem.Is(err, problem.OutOfRange) || err == nil && len(records) == 0 {
		err = problem.New(problem.PositionInvalid, "offset %d is beyond the end of %s", offset, t.QualifiedName())
	}
	if err != nil {
		return at, err
	}
	part := log.Part{Group: l.GroupOf(p), Index: records[0].Index}
	first, err := l.OffsetBehind(p, part.Index-1)
	if part.Seen = uint32(offset - first); part.Seen == 0 {
		part.Index--
	}
	return log.PositionOf(part), err
}
