package livetable

import (
	"fmt"
	"io"
	"strings"
	"time"
)

// What a terminal is told. Between hold and release it shows nothing new, so that no half picture is
// seen; terminals that do not know that ignore it.
const (
	openScreen  = "\x1b[?1049h\x1b[?25l" // the alternate one, without a cursor
	closeScreen = "\x1b[?25h\x1b[?1049l"
	hold        = "\x1b[?2026h\x1b[H"
	release     = "\x1b[J\x1b[?2026l"
	clearLine   = "\x1b[K" // before its text: after a text as wide as the window it would take the last letter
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
	columns, rows int  // of the window in the last picture
	marks         bool // the last picture has marked rows
	open          bool // there was a picture
}

// close brings back what the terminal showed before, and leaves the last rows below it.
func (s *screen) close() error {
	if s.table.columns == nil {
		return nil // the query has not begun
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
		return 80, 24 // a terminal that does not know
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

// state is the last line of a picture.
func (s *screen) state(summary string) string {
	switch {
	case s.table.lost != "":
		return "no connection, trying again: " + clean(s.table.lost)
	case !s.table.ready:
		return summary + ", more to come; Ctrl-C ends"
	}
	return summary + ", live; Ctrl-C ends"
}
