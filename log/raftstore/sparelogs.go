package raftstore

import (
	"errors"
	"io/fs"
	"os"
	"sync"
	"time"
)

const (
	// sparesMost is how many logs are kept: those that a checkpoint frees under a heavy load.
	maxSpares = 4
	// sparesFor is how long they are kept while no log is begun.
	spareTTL = time.Minute
	// sparesRoom is how much space writes must have left, or none is kept.
	spareMinRoom = 2 * maxSpares * tanLogSize
)

// spareLogs has full Raft logs that tan has given up, for its next ones to be written over them. They
// keep their names meanwhile, so tan removes them when it starts. Safe for concurrent use.
type spareLogs struct {
	mu sync.Mutex
	// The logs that this process has filled. After a power loss an older name may be a second one of a
	// log that is needed.
	full    map[string]bool
	names   []string
	enabled bool
	idle    time.Duration // since a log was kept or taken
}

// filled notes a log that tan has written to its end.
func (s *spareLogs) filled(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.full == nil {
		s.full = make(map[string]bool)
	}
	s.full[name] = true
}

// keep reports whether a file that tan removes is to stay.
func (s *spareLogs) keep(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	keep := s.full[name] && s.enabled && len(s.names) < maxSpares
	delete(s.full, name)
	if keep {
		s.names, s.idle = append(s.names, name), 0
	}
	return keep
}

// take returns a log that is the caller's from now on.
func (s *spareLogs) take() (name string, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.names) == 0 {
		return "", false
	}
	name, s.names, s.idle = s.names[0], s.names[1:], 0
	return name, true
}

// tend is told that time has passed, and whether the disk has room for spare logs. It removes those
// that are not wanted.
func (s *spareLogs) maintain(passed time.Duration, room bool) error {
	s.mu.Lock()
	s.enabled, s.idle = room, s.idle+passed
	var unwanted []string
	if !room || s.idle >= spareTTL {
		unwanted, s.names = s.names, nil
	}
	s.mu.Unlock()
	var errs []error
	for _, name := range unwanted {
		if err := os.Remove(name); !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// close removes all, and keeps none any more.
func (s *spareLogs) close() error { return s.maintain(0, false) }
