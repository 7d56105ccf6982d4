package backup

import (
	"fmt"
	"io"
	"sync"
	"time"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/system/clock"
)

// Progress writes how far a long operation has come. A nil Progress writes nothing. Except for
// print, it is used by one goroutine.
type Progress struct {
	mu    sync.Mutex // guards out
	out   io.Writer
	clock clock.Clock

	what         string
	parts, done  int
	bytes, total int64
	began, told  time.Time
}

// tellEvery is how often a Progress says something.
const tellEvery = time.Second

// NewProgress returns a Progress that writes lines to out.
func NewProgress(out io.Writer, c clock.Clock) *Progress { return &Progress{out: out, clock: c} }

// begin starts a work on parts.
func (m *Progress) begin(what string, parts []wire.BackupPart) {
	if m == nil {
		return
	}
	now := m.clock.Now()
	m.what, m.parts, m.began, m.told = what, len(parts), now, now
	m.done, m.bytes, m.total = 0, 0, 0
	for _, p := range parts {
		m.total += p.Bytes
	}
}

func (m *Progress) add(n int64) {
	if m == nil {
		return
	}
	m.bytes += n
	if m.startLine() {
		m.tell()
	}
}

// Reportf writes a line, unless the previous one is too recent.
func (m *Progress) Reportf(format string, args ...any) {
	if m != nil && m.startLine() {
		m.print(fmt.Sprintf(format, args...))
	}
}

// startLine reports whether a line is due, and if so starts the next interval.
func (m *Progress) startLine() bool {
	now := m.clock.Now()
	due := now.Sub(m.told) >= tellEvery
	if due {
		m.told = now
	}
	return due
}

func (m *Progress) part() {
	if m != nil {
		m.done++
	}
}

// end says the last.
func (m *Progress) end() {
	if m != nil {
		m.tell()
	}
}

func (m *Progress) tell() {
	const mib = 1 << 20
	seconds := max(m.clock.Now().Sub(m.began).Seconds(), 0.001)
	line := fmt.Sprintf("%s: %.1f MiB, %d of %d parts, %.1f MiB/s", m.what, float64(m.bytes)/mib, m.done, m.parts, float64(m.bytes)/mib/seconds)
	if m.total > m.bytes {
		line += fmt.Sprintf(", at least %.1f MiB to go", float64(m.total-m.bytes)/mib)
	}
	m.print(line)
}

func (m *Progress) print(line string) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	fmt.Fprintln(m.out, line)
}
