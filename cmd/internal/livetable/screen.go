package livetable

import (
	"fmt"
	"io"
	"strings"
	"time"
)

// Terminal escape sequences. The terminal defers its updates between hold and release, so a partial
// frame is never shown. Terminals that do not support this ignore it.
const (
	openScreen  = "\x1b[?1049h\x1b[?25l" // alternate screen, cursor hidden
	closeScreen = "\x1b[?25h\x1b[?1049l"
	hold        = "\x1b[?2026h\x1b[H"
	release     = "\x1b[J\x1b[?2026l"
	clearLine   = "\x1b[K" // precedes the text; after a full-width line it would erase a character
	plain       = "\x1b[0m"
	bold        = "\x1b[1m"
	green       = "\x1b[32m"
	yellow      = "\x1b[33m"
)

// screen draws a table on a terminal.
type screen struct {
	out           io.Writer
	size          func() (columns, rows int)
	colour        bool
	table         *table
	columns, rows int  // window size at the last frame
	marks         bool // the last frame has marked rows
	open          bool // a frame has been drawn
}

// close restores the previous contents of the terminal, and prints the last rows below them.
func (s *screen) close() error {
	if s.table.columns == nil {
		return nil // the query has not started
	}
	back := closeScreen
	if !s.open {
		back = ""
		s.columns, s.rows = s.window()
	}
	p := s.render(time.Time{})
	return s.write(back + strings.Join(p.lines, "\n") + "\n(" + p.summary + ")\n")
}

func (s *screen) window() (columns, rows int) {
	columns, rows = s.size()
	if columns <= 0 || rows <= 0 {
		return 80, 24 // the terminal does not report its size
	}
	return columns, rows
}

func (s *screen) write(text string) error {
	if _, err := io.WriteString(s.out, text); err != nil {
		return fmt.Errorf("write to the terminal: %w", err)
	}
	return nil
}

// refresh draws the table if something has changed.
func (s *screen) refresh(now time.Time) error {
	if s.table.columns == nil {
		return nil
	}
	columns, rows := s.window()
	resized := columns != s.columns || rows != s.rows
	if !resized && (!s.table.dirty || !s.table.settled) && (!s.marks || now.Before(s.table.marked)) {
		return nil
	}
	s.columns, s.rows = columns, rows
	p := s.render(now)
	s.table.dirty, s.marks, s.table.hidden = false, now.Before(s.table.marked), p.first
	var b strings.Builder
	if !s.open {
		s.open = true
		b.WriteString(openScreen)
	}
	b.WriteString(hold)
	for _, line := range p.lines {
		b.WriteString(clearLine + line + "\r\n")
	}
	b.WriteString(clearLine + cut(s.state(p.summary), max(columns-1, 2)) + release)
	return s.write(b.String())
}

// state returns the status line at the bottom of a frame.
func (s *screen) state(summary string) string {
	switch {
	case s.table.lost != "":
		return "no connection, trying again: " + clean(s.table.lost)
	case s.table.warning != "":
		return "warning: " + clean(s.table.warning)
	case !s.table.ready:
		return summary + ", more to come; Ctrl-C ends"
	}
	return summary + ", live; Ctrl-C ends"
}
