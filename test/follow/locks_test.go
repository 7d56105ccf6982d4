package follow

import (
	"regexp"
	"strings"
	"testing"
	"time"
)

const (
	sampleInterval = 100 * time.Millisecond
	longestWait    = time.Second // of a statement in the source, because of Kalam
)

// backend is a sample of one process of the source.
type backend struct {
	kalam     bool
	walSender bool
	statement string // identifies the process and its current statement
	query     string
	blockers  []string // process IDs
}

// lockMonitor attributes lock waits to Kalam by sampling the source's wait graph.
type lockMonitor struct {
	t       *testing.T
	session *session

	previous map[string]backend // by process ID
	sampled  time.Time
	delays   map[string]time.Duration // by statement
	reported map[string]bool          // by the format of the message
}

// watchLocks runs a monitor until the test ends.
func watchLocks(t *testing.T, s *session) {
	t.Helper()
	m := &lockMonitor{t: t, session: s, delays: map[string]time.Duration{}, reported: map[string]bool{}}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for t.Context().Err() == nil {
			m.check()
			time.Sleep(sampleInterval)
		}
	}()
	t.Cleanup(func() { <-done })
}

func (m *lockMonitor) sample() map[string]backend {
	rows := m.session.query(`SELECT pid, application_name LIKE 'kalam%', backend_type = 'walsender', query_start, query,
		CASE wait_event_type WHEN 'Lock' THEN array_to_string(pg_blocking_pids(pid), ' ') ELSE '' END FROM pg_stat_activity`).rows
	m.session.finish()
	backends := map[string]backend{}
	for _, row := range rows {
		backends[row[0]] = backend{
			kalam: row[1] == "t", walSender: row[2] == "t", statement: row[0] + " " + row[3], query: row[4], blockers: strings.Fields(row[5]),
		}
	}
	return backends
}

// check counts the time between two samples as a wait only if both show it.
func (m *lockMonitor) check() {
	current, now := m.sample(), time.Now()
	for pid, b := range current {
		before := m.previous[pid]
		if len(b.blockers) == 0 || len(before.blockers) == 0 {
			continue
		}
		if b.kalam {
			if !b.walSender {
				m.report("Kalam waits for a lock in consecutive samples: %.300s\nbehind: %.300s", b.query, current[b.blockers[0]].query)
			}
			continue
		}
		cause, blocked := blockedByKalam(current, pid)
		_, wasBlocked := blockedByKalam(m.previous, pid)
		if blocked && wasBlocked && before.statement == b.statement {
			m.delays[b.statement] += now.Sub(m.sampled)
			if m.delays[b.statement] > longestWait {
				m.report("a statement has waited over a second for Kalam: %.300s\nbehind: %.300s", b.query, cause.query)
			}
		}
	}
	m.previous, m.sampled = current, now
}

// report fails the test, once for each kind of violation.
func (m *lockMonitor) report(format string, args ...any) {
	if !m.reported[format] {
		m.reported[format] = true
		m.session.source.journal.note(m.session.name, "-- a forbidden lock wait is reported")
		m.t.Errorf(format, args...)
	}
}

// blockedByKalam returns a backend of Kalam that a process waits for, directly or through others.
func blockedByKalam(backends map[string]backend, pid string) (backend, bool) {
	seen := map[string]bool{pid: true}
	for queue := []string{pid}; len(queue) > 0; queue = queue[1:] {
		for _, blocker := range backends[queue[0]].blockers {
			if backends[blocker].kalam {
				return backends[blocker], true
			}
			if !seen[blocker] {
				seen[blocker] = true
				queue = append(queue, blocker)
			}
		}
	}
	return backend{}, false
}

var deadlockParty = regexp.MustCompile(`Process (\d+) waits for .*; blocked by process \d+`)

// checkDeadlocks reads the source's log, which also has the deadlocks whose victim was Kalam.
func (r *rig) checkDeadlocks() {
	log := r.control.value("SELECT pg_read_file('log/server.log')")
	r.must(r.control.err)
	for _, match := range deadlockParty.FindAllStringSubmatchIndex(log, -1) {
		if _, own := r.source.ownPIDs.Load(log[match[2]:match[3]]); !own {
			r.t.Errorf("a deadlock involves Kalam:\n%.1000s", log[max(0, match[0]-200):])
			return
		}
	}
}
