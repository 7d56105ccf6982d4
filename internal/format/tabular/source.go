package tabular

import (
	"bytes"
	"errors"
	"io"
)

// maxEmptyReads is how often a reader may give nothing before it counts as broken.
const maxEmptyReads = 100

// source is a text that is read piece by piece, with memory for the row that is being read.
type source struct {
	r    io.Reader
	buf  []byte // buf[pos:] is read and not yet taken
	pos  int
	base int64 // place of buf[0] in the text
	err  error // of r, io.EOF at its end
}

// fill reads more, making room first: by moving what is not taken to the front, and by growing when
// a row needs it.
func (s *source) fill() error {
	if s.err != nil {
		return s.err
	}
	s.makeRoom()
	for range maxEmptyReads {
		n, err := s.r.Read(s.buf[len(s.buf):cap(s.buf)])
		s.buf = s.buf[:len(s.buf)+n]
		s.err = err
		if n > 0 {
			return nil
		}
		if err != nil {
			return err
		}
	}
	s.err = io.ErrNoProgress
	return s.err
}

// more reads until there is twice as much that is not taken, or the end: whoever looks at all of it
// again after each time has looked at no more than a few times the text.
func (s *source) more() error {
	want := 2 * (len(s.buf) - s.pos)
	for {
		if err := s.fill(); err != nil {
			return err
		}
		if len(s.buf)-s.pos >= want {
			return nil
		}
	}
}

func (s *source) makeRoom() {
	if s.pos > 0 && len(s.buf) == cap(s.buf) {
		s.base += int64(s.pos)
		s.buf = s.buf[:copy(s.buf, s.buf[s.pos:])]
		s.pos = 0
	}
	if len(s.buf) == cap(s.buf) {
		grown := make([]byte, len(s.buf), max(512, 2*cap(s.buf)))
		copy(grown, s.buf)
		s.buf = grown
	}
}

// atEnd reports whether nothing but errors follows what is in buf.
func (s *source) atEnd() bool { return errors.Is(s.err, io.EOF) }

// brokenOff reports whether reading has failed. Nothing follows then, also if rows are skipped.
func (s *source) brokenOff() bool { return s.err != nil && !s.atEnd() }

// line takes the rest of the line, and returns as much of it as limit allows.
func (s *source) line(limit int) []byte {
	var line []byte
	for {
		rest := s.buf[s.pos:]
		end := bytes.IndexByte(rest, '\n')
		if end >= 0 {
			rest = rest[:end]
		}
		line = append(line, rest[:min(len(rest), limit-len(line))]...)
		if s.pos += len(rest); end >= 0 || s.fill() != nil {
			return bytes.TrimSpace(line)
		}
	}
}
