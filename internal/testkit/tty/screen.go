package tty

import (
	"bytes"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/jedib0t/go-pretty/v6/text"
)

// cell is a place on the screen. The second one of a wide character has none of its own.
type cell struct {
	shown  string
	colour string
}

// screen obeys those control sequences that programs of ours use. It is no complete terminal.
type screen struct {
	columns, rows int
	lines         [][]cell
	x, y          int
	colour        string
	saved         *screen // what was there before the alternate screen
	rest          []byte  // the beginning of a character or sequence
}

func newScreen(columns, rows int) *screen {
	s := &screen{}
	s.resize(columns, rows)
	return s
}

// resize keeps what fits.
func (s *screen) resize(columns, rows int) {
	s.columns, s.rows = columns, rows
	for len(s.lines) < rows {
		s.lines = append(s.lines, nil)
	}
	s.lines = s.lines[:rows]
	for i, line := range s.lines {
		for len(line) < columns {
			line = append(line, cell{})
		}
		s.lines[i] = line[:columns]
	}
	s.x, s.y = min(s.x, columns-1), min(s.y, rows-1)
	if s.saved != nil {
		s.saved.resize(columns, rows)
	}
}

var sequence = regexp.MustCompile(`^\x1b\[([?0-9;]*)([A-Za-z])`)

func (s *screen) write(p []byte) {
	p = append(s.rest, p...)
	for len(p) > 0 {
		n := s.next(p)
		if n == 0 {
			break
		}
		p = p[n:]
	}
	s.rest = bytes.Clone(p)
}

// next obeys the first character or sequence and returns its length, 0 if the rest of it has not
// come.
func (s *screen) next(p []byte) int {
	if p[0] == 0x1b {
		m := sequence.FindSubmatch(p)
		if m == nil {
			return 0
		}
		s.obey(string(m[1]), m[2][0])
		return len(m[0])
	}
	if !utf8.FullRune(p) {
		return 0
	}
	r, n := utf8.DecodeRune(p)
	switch r {
	case '\r':
		s.x = 0
	case '\n':
		s.feed()
	case '\b':
		s.x = max(s.x-1, 0)
	case '\a':
	default:
		s.put(r)
	}
	return n
}

func (s *screen) put(r rune) {
	w := text.RuneWidth(r)
	if w == 0 {
		return
	}
	if s.x+w > s.columns {
		s.x = 0
		s.feed()
	}
	s.lines[s.y][s.x] = cell{string(r), s.colour}
	for i := 1; i < w; i++ {
		s.lines[s.y][s.x+i] = cell{"", s.colour}
	}
	s.x += w
}

func (s *screen) feed() {
	if s.y++; s.y == s.rows {
		s.lines = append(s.lines[1:], make([]cell, s.columns))
		s.y--
	}
}

var colours = map[string]string{"1": "bold", "32": "green", "33": "yellow"}

func (s *screen) obey(arguments string, command byte) {
	number, _ := strconv.Atoi(arguments)
	switch command {
	case 'm':
		s.colour = colours[arguments]
	case 'G':
		s.x = max(number, 1) - 1
	case 'H':
		s.x, s.y = 0, 0
	case 'K':
		clear(s.lines[s.y][min(s.x, s.columns-1):])
	case 'J':
		clear(s.lines[s.y][min(s.x, s.columns-1):])
		for _, line := range s.lines[s.y+1:] {
			clear(line)
		}
	case 'h':
		if arguments == "?1049" {
			before := *s
			*s = screen{saved: &before}
			s.resize(before.columns, before.rows)
		}
	case 'l':
		if arguments == "?1049" && s.saved != nil {
			*s = *s.saved
		}
	}
}

func (s *screen) String() string {
	var b strings.Builder
	for _, line := range s.lines {
		b.WriteString(strings.TrimRight(lineText(line), " ") + "\n")
	}
	return b.String()
}

func lineText(line []cell) string {
	var b strings.Builder
	colour := ""
	for i, c := range line {
		if c.colour != colour && colour != "" {
			b.WriteString("</>")
		}
		if c.colour != colour && c.colour != "" {
			b.WriteString("<" + c.colour + ">")
		}
		colour = c.colour
		switch {
		case c.shown != "":
			b.WriteString(c.shown)
		case i == 0 || text.StringWidthWithoutEscSequences(line[i-1].shown) < 2:
			b.WriteByte(' ')
		}
	}
	if colour != "" {
		b.WriteString("</>")
	}
	return b.String()
}
