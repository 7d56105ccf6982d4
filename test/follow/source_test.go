package follow

import (
	"sync"
	"sync/atomic"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/pgtest"
)

// source is the PostgreSQL server that Kalam follows.
type source struct {
	*pgtest.Server
	t       *testing.T
	journal *journal

	restarting sync.RWMutex // held during a crash, so that sessions connect only after it
	crashes    atomic.Int64
	ownPIDs    sync.Map // the process IDs of the tester's sessions, as strings
}

func startSource(t *testing.T, programs string, j *journal) *source {
	t.Helper()
	server := pgtest.StartPublisherFrom(t, programs, "logging_collector=on", "log_filename=server.log", "log_min_messages=error")
	return &source{Server: server, t: t, journal: j}
}

func (s *source) crash() {
	s.restarting.Lock()
	defer s.restarting.Unlock()
	s.crashes.Add(1)
	s.Crash(s.t)
}

// session returns a session that connects when it is first used.
func (s *source) session(name string) *session {
	c := &session{source: s, name: name}
	s.t.Cleanup(c.disconnect)
	return c
}
