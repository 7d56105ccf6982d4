package http

import (
	"net/http"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
)

func TestSlowClientsHoldOnlyTheirShareOfTheSlots(t *testing.T) {
	t.Parallel()
	const (
		slowBody   = "POST /v1/sql HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1000\r\n\r\n{"
		slowReader = "POST /v1/sql HTTP/1.1\r\nHost: localhost\r\nContent-Length: 45\r\n\r\n" + `{"sql": "SELECT * FROM range(1000000000000)"}`
	)
	ann := identity.Caller{Name: "ann", Access: identity.Connect}
	visitor := identity.Caller{Name: "anonymous", Access: identity.Connect, Login: identity.Login{Address: "192.0.2.1"}}
	for name, c := range map[string]struct {
		caller  identity.Caller
		request string
	}{"bodies": {ann, slowBody}, "readers": {ann, slowReader}, "anonymous": {visitor, slowBody}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newStack(t, RequestLimits{InFlight: 8, SlotWait: 200 * time.Millisecond})
			slow := s.serveAs(t, c.caller)
			for range 10 {
				slow.raw(c.request)
			}
			for t.Context().Err() == nil && s.heldSlots() < 2 {
				s.do(http.MethodGet, "/health", nil)
			}
			s.checkError(slow.try(`SELECT 1`), "one more", problem.RateLimited)
			if held := s.heldSlots(); held != 2 {
				t.Errorf("the slow client holds %d of 8 slots", held)
			}
			s.serveAs(t, identity.Caller{Name: "bob", Access: identity.Connect}).sql(`SELECT 1`)
		})
	}
}

func TestRefusedStatementsKeepTheirShareForAMoment(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{InFlight: 4})
	ann := s.serveAs(t, identity.Caller{Name: "ann", Access: identity.Connect})
	began := time.Now()
	s.checkError(ann.try(`SELECT repeat('x', 4000000000)`), "a long text", problem.OutOfMemory)
	ann.sql(`SELECT 1`)
	if took := time.Since(began); took < exceededPause { // a busy machine only makes it longer
		t.Errorf("the next statement has ended after %s", took)
	}
}

func (s *stack) heldSlots() int {
	held, _ := s.server.slots.Load()
	return held
}
