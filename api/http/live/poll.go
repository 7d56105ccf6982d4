package live

import (
	"context"
	"net/http"
	"time"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/api/http/response"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/subscribe/event"
)

// maxPoll is the maximum wait of a poll in seconds.
const maxPoll = 300

// poll responds with the available events of a live query as a wire.PollReply. If none is new to
// the client, it waits for as long as the client requested. The server keeps no state between
// polls: the next poll resumes from the position in the response.
func (s *Handler) poll(c echo.Context, r *liveRequest) error {
	if !(*r.Poll >= 0 && *r.Poll <= maxPoll) {
		return problem.New(problem.OutOfRange, "poll is %g seconds, it must be between 0 and %d", *r.Poll, maxPoll)
	}
	ctx := c.Request().Context()
	until, cancel := context.WithTimeout(ctx, time.Duration(*r.Poll*float64(time.Second)))
	defer cancel()
	began := s.Log.Position() // a result is only certain to reach the positions before its subscription
	sub, err := s.follow(ctx, ctx, r, lastEvent(c.Request()))
	if err != nil {
		return err
	}
	defer sub.Close()
	w := response.NewWriter(c, s.ClientTimeout)
	defer w.Close()
	w.Media = echo.MIMEApplicationJSON
	c.Response().Header().Set(echo.HeaderCacheControl, "no-store")
	w.Buf = append(w.Buf, `{"events":[`...)
	p := pollReply{out: w, sub: sub, logEnd: began.Max(sub.atLeast), hasNew: !sub.Resumed()}
	if err := p.collect(ctx, until); err != nil {
		return err
	}
	w.Buf = append(w.Buf, ']')
	if p.resumable {
		w.Buf = append(w.Buf, `,"position":"`...)
		w.Buf = append(w.Buf, sub.ResumePosition().String()...)
		w.Buf = append(w.Buf, '"')
	}
	w.Buf = append(w.Buf, "}\n"...)
	if w.End(http.StatusOK) {
		sub.Confirm()
	}
	return nil
}

// A poll that does not wait must still return the events that are already in the log. The remaining
// entries may or may not affect the query, so the poll waits for them in steps. The first step is
// short, because there are usually none. Each step without events doubles the next one, up to
// maxPollDoublings times.
const (
	firstPollStep    = 500 * time.Microsecond
	maxPollDoublings = 16
)

// fullPollBytes is the size of event data at which a response may end before it reaches the end of
// the log.
const fullPollBytes = 4 << 20

// pollReply collects the events of one response.
type pollReply struct {
	out       *response.Writer
	sub       *liveQuery
	logEnd    log.Position // end of the log when the subscription started
	bytes     int          // size of the events' data
	any       bool         // the response contains an event
	hasNew    bool         // the response contains something new to the client
	resumable bool         // a position follows the events, from which the client can resume
	failed    bool         // the final error event has been added
}

// isComplete reports whether the response has reached logEnd, or is full and has reached atLeast.
func (p *pollReply) isComplete() bool {
	return p.sub.Covers(p.logEnd) || p.bytes >= fullPollBytes && p.sub.Covers(p.sub.atLeast)
}

// collect returns when the response can be sent: it is complete, and either contains something new
// or until is done. Initial rows are not subject to until.
func (p *pollReply) collect(ctx, until context.Context) error {
	for steps := 0; !p.failed; {
		waitCtx, stop := ctx, func() {}
		due := p.resumable && (p.hasNew || until.Err() != nil)
		switch {
		case due && p.isComplete():
			return nil
		case due:
			waitCtx, stop = context.WithTimeout(ctx, firstPollStep<<min(steps, maxPollDoublings))
		case p.resumable:
			waitCtx = until
		}
		d, err := p.sub.Next(waitCtx)
		over := d == nil && ctx.Err() == nil && waitCtx.Err() != nil
		stop()
		if over {
			steps++
			continue
		}
		if err != nil {
			return err
		}
		for i := range d.Events {
			if err := p.add(&d.Events[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

// add appends an event, unless it carries only a position.
func (p *pollReply) add(e *event.Event) error {
	//exhaustive:enforce
	switch e.Type {
	case event.Progress:
		p.resumable = true
		return nil
	case event.Reset: // the next ready event provides a position
		p.hasNew, p.resumable = true, false
	case event.InitialRow, event.Warnings:
		p.hasNew = true
	case event.Inserted, event.Updated, event.Deleted:
		// An event without its own position must be sent with the events that follow it.
		p.hasNew, p.resumable = true, e.MovesCursor()
	case event.Failed:
		if _, elsewhere := log.GroupsElsewhere(e.Problem); elsewhere && !p.out.Started() {
			return e.Problem // another node answers the poll
		}
		p.failed = true
	case event.Subscribed, event.Ready, event.Consistent, event.Ended:
	}
	p.resumable = p.resumable || e.MovesCursor()
	if p.any {
		p.out.Buf = append(p.out.Buf, ',')
	}
	p.any = true
	p.bytes += len(e.Data)
	p.out.Buf = AppendEvent(append(p.out.Buf, '{'), e)
	return p.out.Spill()
}

// AppendEvent appends the members of a wire.LiveEvent and the brace that closes the object.
func AppendEvent(dst []byte, e *event.Event) []byte {
	dst = append(dst, `"event":"`...)
	dst = append(dst, e.Type...)
	if e.MovesCursor() {
		dst = append(dst, `","position":"`...)
		dst = append(dst, e.Cursor.String()...)
	}
	dst = append(dst, `","data":`...)
	dst = append(dst, eventData(e)...)
	return append(dst, '}')
}
