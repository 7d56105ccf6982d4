package linktest

import (
	"errors"
	"strings"
	"sync"

	"kalamlog.dev/kalam/test/process"
)

// Server is a server whose address stays the same when it is killed and started again. Safe for
// concurrent use.
type Server struct {
	URL string

	proxy *proxy
	data  string
	run   func(data string) (*process.Server, error)

	mu      sync.Mutex
	running *process.Server // nil: not started yet, or killed
	killed  bool
}

var errKilled = errors.New("linktest: the server was killed")

// address returns the server's listen address. It starts the server on first use.
func (s *Server) address() (string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.killed {
		return "", errKilled
	}
	if err := s.startLocked(); err != nil {
		return "", err
	}
	return strings.TrimPrefix(s.running.URL, "http://"), nil
}

// Start starts the server unless it is already running, and waits until it is ready.
func (s *Server) Start() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.startLocked()
}

func (s *Server) startLocked() (err error) {
	if s.running == nil {
		s.running, err = s.run(s.data)
	}
	s.killed = err != nil
	return err
}

// Kill terminates the server with SIGKILL.
func (s *Server) Kill() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.killed = true
	if s.running != nil {
		s.running.Kill()
		s.running = nil
	}
}

// Cut resets each new connection after a random number of bytes, up to most. Zero disables this.
func (s *Server) Cut(most int64, seed uint64) { s.proxy.cut(most, seed) }
