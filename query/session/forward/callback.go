package forward

import (
	"context"
	"errors"
	"io"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/session"
	"kalamlog.dev/kalam/query/write"
)

// This file has both ends of the callbacks: exchange.answer at the front, and front at the host.

// copyBytes is the size of the rows of COPY after which an answer ends.
const copyBytes = 1 << 20

func (x *exchange) answer(ctx context.Context, c *callback) *answer {
	local, a := x.replica.local, new(answer)
	var err error
	switch c.Service {
	case lockAdvisory:
		if local.Advisory == nil && local.Front == nil {
			local.Advisory = x.router.o.Materializer.Locks().NewAdvisory(x.call.Caller.Name)
		}
		a.OK, err = local.Locks().Lock(lock.WithPartner(lock.WithTimeout(ctx, c.LockTimeout), c.Partner), c.Claim, c.Lock)
		x.affected = x.affected || a.OK && !c.Lock.Transaction
	case unlockAdvisory:
		a.OK = local.Locks().Unlock(ctx, c.Claim)
		x.affected = x.affected || a.OK
	case unlockAllAdvisory:
		local.Locks().UnlockAll(ctx)
	case releaseAdvisory:
		local.Locks().ReleaseFrom(ctx, c.Mark)
	case confirmAdvisory:
		a.Epoch, err = session.ConfirmAdvisory(ctx, local)
	case signalBackend, listRows:
		err = x.inspect(c, a)
	case openCopy:
		x.source, err = x.copying.Open(ctx, c.Columns)
		x.affected = true
	case readCopy:
		err = readRows(x.source, a)
	case renewCaller:
		var renewed identity.Caller
		renewed, err = x.call.Renewed()
		a.Caller = callerOf(renewed)
	}
	a.Failure, a.Advisory = failureOf(err), advisoryOf(local)
	return a
}

// inspect answers a callback about the connections of this node.
func (x *exchange) inspect(c *callback, a *answer) error {
	caller, err := c.Caller.decode()
	if err != nil {
		return err
	}
	o, own := &x.router.o, &call.Call{Caller: caller, Local: x.replica.local}
	switch s := session.Of(own.Local); {
	case c.Service == signalBackend:
		a.OK, err = o.Sessions.Signal(own, o.Materializer.Catalog().Rights(), c.ProcessID, c.Fatal.err())
	case c.Relation == "pg_stat_activity":
		a.Relation = o.Sessions.ActivityRows(own)
	case s != nil:
		a.Relation = s.Rows(c.Relation)
	}
	return err
}

func readRows(source write.Source, a *answer) error {
	for len(a.Rows.Data) < copyBytes {
		values, line, err := source()
		if a.OK = errors.Is(err, io.EOF); a.OK {
			return nil
		}
		if a.Lines = append(a.Lines, line); err != nil {
			return err
		}
		a.Rows.add(values)
	}
	return nil
}

// front implements call.Front for a guest.
type front struct {
	link     *link
	local    *call.Local
	advisory advisory
}

var errNoFront = problem.New(problem.Cancelled, "the node of the client is not available")

// ask sends a callback and returns its answer, which is never nil.
func (f *front) ask(ctx context.Context, c *callback) (*answer, error) {
	if f.link.send(&frame{Callback: c}) != nil {
		return new(answer), errNoFront
	}
	var got *frame
	select {
	case got = <-f.link.frames:
		f.link.took()
	case <-ctx.Done():
		f.link.signal(&frame{Cancel: true})
		got = f.link.receive()
	}
	if got == nil || got.Answer == nil {
		f.link.end(errNoFront)
		return new(answer), errNoFront
	}
	a := got.Answer
	if f.advisory = a.Advisory; a.Failure != nil && ctx.Err() != nil {
		return a, call.AsProblem(ctx, ctx.Err())
	}
	return a, a.Failure.err()
}

// tell sends a callback that only releases locks, which the front also does if the link ends.
func (f *front) tell(ctx context.Context, c *callback) *answer {
	a, _ := f.ask(context.WithoutCancel(ctx), c)
	return a
}

func (f *front) Active() bool { return f.advisory.Active }
func (f *front) ID() int64    { return f.advisory.ID }
func (f *front) Mark() int    { return f.advisory.Mark }

func (f *front) Lock(ctx context.Context, c lock.Claim, o lock.AdvisoryOptions) (bool, error) {
	a, err := f.ask(ctx, &callback{Service: lockAdvisory, Claim: c, Lock: o, LockTimeout: f.local.Settings.LockTimeout, Partner: lock.PartnerOf(ctx)})
	return a.OK, err
}

func (f *front) Unlock(ctx context.Context, c lock.Claim) bool {
	return f.Active() && f.tell(ctx, &callback{Service: unlockAdvisory, Claim: c}).OK
}

func (f *front) UnlockAll(ctx context.Context) {
	if f.Active() {
		f.tell(ctx, &callback{Service: unlockAllAdvisory})
	}
}

func (f *front) ReleaseFrom(ctx context.Context, mark int) {
	if mark < f.Mark() {
		f.tell(ctx, &callback{Service: releaseAdvisory, Mark: mark})
	}
}

func (f *front) Confirm(ctx context.Context) (epoch string, err error) {
	if !f.Active() {
		return "", nil
	}
	a, err := f.ask(ctx, &callback{Service: confirmAdvisory})
	return a.Epoch, err
}

func (f *front) Signal(c *identity.Caller, pid int64, fatal error) (bool, error) {
	a, err := f.ask(context.Background(), &callback{Service: signalBackend, Caller: callerOf(*c), ProcessID: pid, Fatal: failureOf(fatal)})
	return a.OK, err
}

func (f *front) Rows(c *identity.Caller, relation string) []map[string]string {
	a, _ := f.ask(context.Background(), &callback{Service: listRows, Caller: callerOf(*c), Relation: relation}) // the statement ends with the link
	return a.Relation
}

// renew signs the caller in again, for which only the front has the credentials.
func (f *front) renew(ctx context.Context) (identity.Caller, error) {
	a, err := f.ask(ctx, &callback{Service: renewCaller})
	if err != nil {
		return identity.Caller{}, err
	}
	return a.Caller.decode()
}

// openCopy implements pgdriver.CopyFrom.Open.
func (f *front) openCopy(ctx context.Context, columns []pgvalue.Column) (write.Source, error) {
	a, failed := f.ask(ctx, &callback{Service: openCopy, Columns: columns})
	var values []datum.Value
	return func() (_ []datum.Value, line int64, err error) {
		for len(a.Lines) == 0 && !a.OK && failed == nil {
			a, failed = f.ask(ctx, &callback{Service: readCopy})
		}
		if len(a.Lines) > 0 {
			line, a.Lines = a.Lines[0], a.Lines[1:]
		}
		switch {
		case len(a.Rows.Data) > 0:
			values, err = a.Rows.next(values)
			return values, line, err
		case failed != nil:
			return nil, line, failed
		}
		return nil, line, io.EOF
	}, failed
}
