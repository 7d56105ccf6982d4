package forward

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/postgres/pgdriver"
	"kalamlog.dev/kalam/query/session"
	"kalamlog.dev/kalam/query/write"
)

// exchange is one request at the front, from its sending to its reply.
type exchange struct {
	*remote
	out          result.Sink        // nil if the request has no output
	copying      *pgdriver.CopyFrom // may be nil
	withPrepared bool

	source   write.Source // nil until the host has opened the data of COPY
	affected bool         // see routing
	failure  error        // of out
	stopped  bool         // the host was asked to cancel

	waits        int // for locks at the host
	waiting      context.Context
	resume       func()
	interruption error // with which this node has ended a wait

	reply    *reply
	position log.Position // of reply
}

// run sends a request, serves its callbacks, passes its output on, and applies its reply to the session.
func (x *exchange) run(ctx context.Context, q *request) error {
	local := x.replica.local
	joined := q.Transaction != nil && !q.Aside || x.block.Remote() == x.remote
	q.Guest, x.header = x.header, nil
	q.State, q.Advisory, q.Position = x.replica.changes(x.withPrepared), advisoryOf(local), x.router.position(q.Groups).String()
	if deadline, ok := ctx.Deadline(); ok {
		q.Deadline = max(time.Until(deadline), 1)
	}
	from := local.Listener.Start()
	last := x.converse(ctx, q)
	if last == nil {
		if q.Op == opRun {
			x.router.lost.Inc()
		}
		x.abandon(ctx)
		return cmp.Or(x.failure, unavailable(x.node, errLost))
	}
	a := last.Reply
	if a.Refused {
		x.router.pool.noteFailure(x.node)
		x.abandon(ctx)
		return unavailable(x.node, errRefused)
	}
	if a.Elsewhere != 0 {
		x.router.pool.give(x.node, x.link)
		x.emit(last.Output)
		return cmp.Or[error](x.failure, log.Elsewhere(a.Elsewhere))
	}
	var err error
	if x.position, err = log.ParsePosition(a.Position); err == nil {
		err = x.replica.adopt(a.State, from)
	}
	if err != nil {
		x.abandon(ctx)
		return err
	}
	x.reply = a
	err = x.follow(ctx, a, joined)
	session.Of(local).Publish()
	return cmp.Or(x.finish(ctx, last), err)
}

// finish passes the last output on, once the later reads of the client on this node would include it.
func (x *exchange) finish(ctx context.Context, last *frame) error {
	x.router.note(x.position)
	err := x.reply.Failure.err()
	if problem.Is(err, problem.Internal) { // its text may speak of "this node"
		err = problem.As(err).WithPrefix(fmt.Sprintf("on node %d: ", x.node))
	}
	if cause := x.reply.Misplaced; cause.Needs != 0 {
		err = problem.As(err).Because(cause)
	}
	if !x.reply.Stays {
		if lag := x.router.reach(context.WithoutCancel(ctx), x.position); lag != nil && err == nil {
			return problem.New(problem.Timeout, "the statement has succeeded on node %d, but this node has not applied its changes in time", x.node).
				WithReason(problem.Incomplete).WithHint("do not repeat it; ask another node").Because(lag)
		}
	}
	x.emit(last.Output)
	switch p := problem.As(err); {
	case p == nil || p.Code != problem.Cancelled:
	case x.interruption != nil:
		err = x.interruption
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		p.Code, p.Message = problem.Timeout, "the statement took longer than allowed"
	}
	return cmp.Or(x.failure, err)
}

// converse returns the frame with the reply, or nil if the link has ended.
func (x *exchange) converse(ctx context.Context, q *request) *frame {
	serving, cancel := context.WithCancel(ctx)
	defer cancel()
	x.link.cancel.Store(&cancel)
	x.waiting, x.resume = ctx, func() {}
	defer func() { x.resume() }()
	ticker := time.NewTicker(beat / 2)
	defer ticker.Stop()
	_ = x.link.send(&frame{Request: q}) // a failure closes frames
	for {
		interrupted := x.waiting.Done()
		if x.stopped {
			interrupted = nil
		}
		select {
		case f := <-x.link.frames:
			if f == nil || f.Reply != nil {
				x.link.took()
				return f
			}
			x.consume(ctx, serving, f)
			x.link.took()
		case <-interrupted:
			if ctx.Err() == nil {
				x.interruption = context.Cause(x.waiting)
			}
			x.stop()
		case <-ticker.C:
			if x.link.isSuspect() && (x.stopped || x.leads != 0 && x.router.o.Log.LeaderOf(x.leads).Node() != x.node) {
				x.link.end(errSilent)
			}
		}
	}
}

func (x *exchange) stop() {
	if !x.stopped {
		x.stopped = true
		x.link.signal(&frame{Cancel: true})
	}
}

// consume handles a frame that precedes the reply.
func (x *exchange) consume(ctx, serving context.Context, f *frame) {
	// While the host waits for a lock, the request frees what the holder of the lock may need on this node.
	if x.waits += f.Waits; f.Waits > 0 && x.waits == 1 {
		x.waiting, x.resume = lock.Waiting(ctx)
	} else if f.Waits < 0 && x.waits == 0 {
		x.resume()
		x.waiting, x.resume = ctx, func() {}
	}
	x.emit(f.Output)
	if x.failure != nil {
		x.stop()
	}
	if f.Callback != nil {
		_ = x.link.send(&frame{Answer: x.answer(serving, f.Callback)}) // a failure closes frames
	}
}

// emit passes output on until the sink fails.
func (x *exchange) emit(all []output) {
	for i := 0; i < len(all) && x.failure == nil; i++ {
		switch o := &all[i]; {
		case o.Notice != nil && x.call.OnNotice != nil:
			x.call.OnNotice(*o.Notice)
		case x.out != nil:
			x.failure = o.sendTo(x.out)
		}
	}
}

// renumber converts the number of a statement in a unit to that in its request.
func renumber(err error, first int) error {
	p := problem.As(err)
	if p == nil || p.Statement == 0 || first == 0 {
		return err
	}
	p = new(*p)
	p.Statement += first
	return p
}
