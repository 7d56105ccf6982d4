package http

import (
	"context"
	"net/http"
	"time"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/subscribe"
)

// maxPoll is the maximum wait of a poll in seconds.
const maxPoll = 300

// poll responds with the available events of a live query as a wire.PollReply. If none is new to
// the client, it waits for as long as the client requested. The server keeps no state between
// polls: the next poll resumes from the position in the response.
func (s *Server) poll(c echo.Context, r *liveRequest) error {
	if !(*r.Poll >= 0 && *r.Poll <= maxPoll) {
		return problem.New(problem.OutOfRange, "poll is %g seconds, it must be between 0 and %d", *r.Poll, maxPoll)
	}
	ctx := c.Request().Context()
	until, cancel := context.WithTimeout(ctx, time.Duration(*r.Poll*float64(time.Second)))
	defer cancel()
	sub, err := s.follow(ctx, ctx, r, lastEvent(c.Request()))
	if err != nil {
		return err
	}
	defer sub.Close()
	w := s.newResultWriter(c)
	defer w.close()
	w.media = echo.MIMEApplicationJSON
	c.Response().Header().Set(echo.HeaderCacheControl, "no-store")
	w.buf = append(w.buf, `{"events":[`...)
	p := pollReply{out: w, sub: sub, logEnd: s.log.Position(), atLeast: sub.atLeast, hasNew: !sub.Resumed()}
	if err := p.collect(ctx, until); err != nil {
		return err
	}
	w.buf = append(w.buf, ']')
	if p.resumable {
		w.buf = append(w.buf, `,"position":"`...)
		w.buf = append(w.buf, sub.ResumePosition().String()...)
		w.buf = append(w.buf, '"')
	}
	w.buf = append(w.buf, "}\n"...)
	if w.end(http.StatusOK) {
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
	out       *resultWriter
	sub       pollSubscription
	logEnd    log.Position // end of the log when the subscription started
	atLeast   log.Position // not after logEnd
	bytes     int          // size of the events' data
	any       bool         // the response contains an event
	hasNew    bool         // the response contains something new to the client
	resumable bool         // a position follows the events, from which the client can resume
	failed    bool         // the final error event has been added
}

type pollSubscription interface {
	subscription
	Covers(p log.Position) bool
}

// isComplete reports whether the response has reached logEnd, or is full and has reached atLeast.
func (p *pollReply) isComplete() bool {
	return p.sub.Covers(p.logEnd) || p.bytes >= fullPollBytes && p.sub.Covers(p.atLeast)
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
func (p *pollReply) add(e *subscribe.Event) error {
	//exhaustive:enforce
	switch e.Type {
	case subscribe.Progress:
		p.resumable = true
		return nil
	case subscribe.Reset: // the next ready event provides a position
		p.hasNew, p.resumable = true, false
	case subscribe.InitialRow:
		p.hasNew = true
	case subscribe.Inserted, subscribe.Updated, subscribe.Deleted:
		// An event without its own position must be sent with the events that follow it.
		p.hasNew, p.resumable = true, e.MovesCursor()
	case subscribe.Failed:
		p.failed = true
	case subscribe.Subscribed, subscribe.Ready, subscribe.Consistent, subscribe.Ended:
	}
	p.resumable = p.resumable || e.MovesCursor()
	if p.any {
		p.out.buf = append(p.out.buf, ',')
	}
	p.any = true
	p.bytes += len(e.Data)
	p.out.buf = appendLiveEvent(append(p.out.buf, '{'), e)
	return p.out.spill()
}
