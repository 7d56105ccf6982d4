package raftstore

import (
	"errors"
	"io/fs"
	"os"
	"sync"
	"time"
)

const (
	// maxSpares is the number of spare logs to keep. A checkpoint frees this many under heavy load.
	maxSpares = 4
	// spareTTL is how long spare logs are kept while no new log is created.
	spareTTL = time.Minute
	// spareMinRoom is the disk space that must be available to writes for spare logs to be kept.
	spareMinRoom = 2 * maxSpares * tanLogSize
)

// spareLogs holds full log files that tan has released, so that its next logs can overwrite them.
// The files keep their names in the meantime, so tan removes them at its next start. It is safe for
// concurrent use.
type spareLogs struct {
	mu sync.Mutex
	// full has the logs that this process has filled. Only these are recycled, because after a
	// power loss an older name may be a second link to a log that is still needed.
	full    map[string]bool
	names   []string
	enabled bool
	idle    time.Duration // time since a log was kept or taken
}

// filled records that tan has filled a log.
func (s *spareLogs) filled(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.full == nil {
		s.full = make(map[string]bool)
	}
	s.full[name] = true
}

// keep reports whether a file that tan wants to remove is kept as a spare instead.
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

// take transfers ownership of a spare log to the caller.
func (s *spareLogs) take() (name string, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.names) == 0 {
		return "", false
	}
	name, s.names, s.idle = s.names[0], s.names[1:], 0
	return name, true
}

// maintain records the elapsed time and whether the disk has room for spare logs. It removes the
// spare logs if there is no room or they have expired.
func (s *spareLogs) maintain(elapsed time.Duration, room bool) error {
	s.mu.Lock()
	s.enabled, s.idle = room, s.idle+elapsed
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

// close removes all spare logs and disables recycling.
func (s *spareLogs) close() error { return s.maintain(0, false) }
