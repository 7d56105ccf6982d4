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

// maxPoll is how many seconds a client may wait for a reply.
const maxPoll = 300

// poll answers with the events of a live query that there are, as a wire.PollReply. If the client
// knows all of them already it waits for more, for as long as the client asks. Nothing of it is
// kept between two polls: the position in the reply is where the next one goes on.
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
	p := pollReply{out: w, sub: sub, present: s.log.Position(), atLeast: sub.atLeast, news: !sub.Resumed()}
	if err := p.collect(ctx, until); err != nil {
		return err
	}
	w.buf = append(w.buf, ']')
	if p.placed {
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

// A poll that does not wait still answers with what is in the log already. It looks for that in
// steps, since what follows may concern the query or not. The first step is short, because there is
// mostly nothing; each one without events doubles the next, up to maxPollDoublings times.
const (
	firstPollStep    = 500 * time.Microsecond
	maxPollDoublings = 16
)

// fullPollBytes is the size of events at which a reply may end before the present.
const fullPollBytes = 4 << 20

// pollReply collects the events of one reply.
type pollReply struct {
	out     *resultWriter
	sub     pollSubscription
	present log.Position // of the log when the subscription began
	atLeast log.Position // not after present
	bytes   int          // size of the events' data
	any     bool         // there are events
	news    bool         // there is something that the client does not know
	placed  bool         // a client that has all of the events can go on from a position
	failed  bool         // the last event was told
}

type pollSubscription interface {
	subscription
	Covers(p log.Position) bool
}

// isComplete reports whether the reply has reached the present, or is full and has reached atLeast.
func (p *pollReply) isComplete() bool {
	return p.sub.Covers(p.present) || p.bytes >= fullPollBytes && p.sub.Covers(p.atLeast)
}

// collect returns when the reply can be sent: it is complete, and there is news or until is done.
// Initial rows take as long as they take.
func (p *pollReply) collect(ctx, until context.Context) error {
	for steps := 0; !p.failed; {
		patience, stop := ctx, func() {}
		due := p.placed && (p.news || until.Err() != nil)
		switch {
		case due && p.isComplete():
			return nil
		case due:
			patience, stop = context.WithTimeout(ctx, firstPollStep<<min(steps, maxPollDoublings))
		case p.placed:
			patience = until
		}
		d, err := p.sub.Next(patience)
		over := d == nil && ctx.Err() == nil && patience.Err() != nil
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

// add appends an event, unless it says no more than the position of the reply.
func (p *pollReply) add(e *subscribe.Event) error {
	//exhaustive:enforce
	switch e.Type {
	case subscribe.Progress:
		p.placed = true
		return nil
	case subscribe.Reset: // a position comes with the next ready
		p.news, p.placed = true, false
	case subscribe.InitialRow:
		p.news = true
	case subscribe.Inserted, subscribe.Updated, subscribe.Deleted:
		// without a position of its own it belongs to what follows
		p.news, p.placed = true, e.MovesCursor()
	case subscribe.Failed:
		p.failed = true
	case subscribe.Subscribed, subscribe.Ready:
	}
	p.placed = p.placed || e.MovesCursor()
	if p.any {
		p.out.buf = append(p.out.buf, ',')
	}
	p.any = true
	p.bytes += len(e.Data)
	p.out.buf = appendLiveEvent(append(p.out.buf, '{'), e)
	return p.out.spill()
}
