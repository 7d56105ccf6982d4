package http

import (
	"context"
	"time"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/internal/concurrent/share"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
)

// userShare is the divisor of the number of slots that gives one user's share.
const userShare = 4

// statementMemory is the memory in bytes that a statement's expressions may use outside DuckDB.
const statementMemory = 32 << 20

// inSlot limits the number of concurrent requests. Further requests wait and are eventually
// rejected. A request holds its slot while its body arrives and while its response is read, so each
// user gets only a share of the slots.
func (s *Server) inSlot(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		units := 1
		if c.Path() != rowsRoute {
			units = s.statementUnits(c.Request().Context())
		}
		r, _ := c.Request().Context().(*requestContext) // set by observe
		ctx, slot, err := s.holdSlot(r.Context, units)
		if err != nil {
			return err
		}
		r.Context = ctx
		defer func() {
			pause, _ := c.Get(exceededKey).(time.Duration)
			slot.end(pause)
		}()
		return next(c)
	}
}

// A statement that exceeds a limit wastes work, and fails quickly enough to be repeated thousands
// of times a second. It therefore holds its part of the user's share for exceededPause after its
// response. exceededKey marks such a request.
const (
	exceededPause = 200 * time.Millisecond
	exceededKey   = "exceeded"
)

// noteExceeded marks a request that failed because of a limit on expressions or memory.
func noteExceeded(c echo.Context, err error) {
	if pause := pauseAfter(err); pause > 0 {
		c.Set(exceededKey, pause)
	}
}

func pauseAfter(err error) time.Duration {
	if problem.Is(err, problem.TooExpensive) || problem.Is(err, problem.OutOfMemory) {
		return exceededPause
	}
	return 0
}

// Admit acquires a slot for a statement of another protocol. The statement must run in the returned
// context, and pass its error to done.
func (s *Server) Admit(ctx context.Context) (_ context.Context, done func(error), err error) {
	ctx, slot, err := s.holdSlot(ctx, s.statementUnits(ctx))
	return ctx, func(err error) { slot.end(pauseAfter(err)) }, err
}

// statementUnits returns how many units of its user's share a statement takes. A user with a memory
// limit may run only as many concurrent statements as fit in that limit, but at least two.
func (s *Server) statementUnits(ctx context.Context) int {
	caller, _ := identity.FromContext(ctx)
	memory := int(s.quotas.Of(&caller).QueryMemory)
	if memory == 0 {
		return 1
	}
	return s.shares.Units() / max(memory/statementMemory, 2)
}

// acquireSlot acquires a slot and the given units of the share of the caller in ctx.
func (s *Server) acquireSlot(ctx context.Context, units int) (share.Pass, error) {
	var limited context.Context
	cancel := func() {}
	defer func() { cancel() }()
	wait := func() context.Context { // most requests need no timer
		if limited == nil {
			limited, cancel = context.WithTimeout(ctx, s.limits.SlotWait)
		}
		return limited
	}
	caller, _ := identity.FromContext(ctx)
	pass, err := s.shares.Enter(share.UserOf(&caller), units, wait)
	if err != nil {
		return pass, unlessEnded(ctx, problem.New(problem.RateLimited, "%s has too many requests in progress", caller.Describe()).
			WithHint("send fewer at a time, and read their replies").RetryIn(time.Second))
	}
	select {
	case s.slots <- struct{}{}:
		return pass, nil
	default:
	}
	select {
	case s.slots <- struct{}{}:
		return pass, nil
	case <-wait().Done():
		pass.Leave()
		return share.Pass{}, unlessEnded(ctx, problem.New(problem.Overloaded, "%d requests are in progress", cap(s.slots)).
			WithHint("retry later, or raise limits.in_flight"))
	}
}

// unlessEnded returns the error of ctx if it is done, and p otherwise.
func unlessEnded(ctx context.Context, p *problem.Error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	return p
}
