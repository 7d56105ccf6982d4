package http

import (
	"context"
	"time"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/internal/identity"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/share"
)

// userShare divides the slots to give those that one user may hold.
const userShare = 4

// statementMemory is what the expressions of a statement may take outside of DuckDB, in bytes.
const statementMemory = 32 << 20

// inSlot lets a bounded number of requests work at once. The others wait for a while, then are
// refused. A request holds its slot while its body arrives and while its reply is read, so each
// user gets only a share of the slots.
func (s *Server) inSlot(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		units := 1
		if c.Path() != rowsRoute {
			units = s.statementUnits(c)
		}
		pass, err := s.acquireSlot(c.Request().Context(), units)
		if err != nil {
			return err
		}
		defer func() {
			if c.Get(exceededKey) == nil {
				s.releaseSlot(pass)
				return
			}
			<-s.slots
			time.AfterFunc(exceededPause, pass.Leave)
		}()
		return next(c)
	}
}

// A statement that exceeds a limit has wasted work, and fails quickly enough to be repeated
// thousands of times a second. So it keeps its part of the user's share for exceededPause after its
// reply. exceededKey marks such a request.
const (
	exceededPause = 200 * time.Millisecond
	exceededKey   = "exceeded"
)

// noteExceeded marks a request if its error is that of a limit on expressions or memory.
func noteExceeded(c echo.Context, err error) {
	if problem.Is(err, problem.TooExpensive) || problem.Is(err, problem.OutOfMemory) {
		c.Set(exceededKey, true)
	}
}

// statementUnits returns how much of its user's share a statement takes. A user with a limit on
// memory runs only as many at a time as fit into that, but at least two.
func (s *Server) statementUnits(c echo.Context) int {
	memory := int(s.ownLimits(c).QueryMemory)
	if memory == 0 {
		return 1
	}
	return s.shares.Units() / max(memory/statementMemory, 2)
}

// acquireSlot takes a slot, and units of the share of the caller of ctx.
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

func (s *Server) releaseSlot(pass share.Pass) {
	<-s.slots
	pass.Leave()
}

// unlessEnded returns the error of ctx if it has ended, and otherwise p.
func unlessEnded(ctx context.Context, p *problem.Error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	return p
}
