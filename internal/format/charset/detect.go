package charset

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"
)

// Western is the encoding that Detect assumes for text that is not UTF-8.
const Western = "windows-1252"

// ErrUnknown reports that the encoding of a text cannot be detected.
var ErrUnknown = errors.New("its encoding is unknown")

// Detect reads a whole text and returns the name of its encoding for Decode: "" if it is UTF-8 or
// UTF-16, and Western, with a line that is not UTF-8, if it looks like a Western European language.
// Text that mixes UTF-8 with other bytes, or looks like another script, gives ErrUnknown.
func Detect(in io.Reader) (name string, example []byte, err error) {
	text := bufio.NewReaderSize(in, 256<<10)
	if head, _ := text.Peek(longestMark); len(head) > 1 {
		if e, mark := sniff(head); e != nil || mark > 0 {
			return "", nil, nil
		}
	}
	var s survey
	for err == nil {
		var block []byte
		block, err = text.Peek(text.Size())
		for cut := 1; err == nil && cut <= utf8.UTFMax; cut++ { // leave a partial character for the next block
			if utf8.RuneStart(block[len(block)-cut]) {
				block = block[:len(block)-cut]
				break
			}
		}
		s.add(block)
		_, _ = text.Discard(len(block))
	}
	switch {
	case !errors.Is(err, io.EOF):
		return "", nil, err
	case s.invalid == 0:
		return "", nil, nil
	case s.inRuns*2 > s.invalid && s.invalid > s.valid:
		return "", nil, fmt.Errorf("%w: line %d is neither UTF-8 nor, it seems, %s", ErrUnknown, s.line, Western)
	case s.valid > 0:
		return "", nil, fmt.Errorf("%w: it has UTF-8 characters, but line %d has the byte 0x%02X, which is not UTF-8", ErrUnknown, s.line, s.example[s.at])
	}
	return Western, s.example, nil
}

// survey counts the characters of a text that are not ASCII.
type survey struct {
	valid, invalid int // UTF-8 characters (at least one if there is any), and other bytes
	inRuns         int // weighs other bytes that follow two more, which is rare in Western languages
	lines          int
	line           int    // of the first invalid byte
	example        []byte // the text around it
	at             int    // its place in example
}

func (s *survey) add(block []byte) {
	if !utf8.Valid(block) {
		s.examine(block)
	} else if s.valid == 0 && utf8.RuneCount(block) < len(block) {
		s.valid++
	}
	s.lines += bytes.Count(block, []byte("\n"))
}

func (s *survey) examine(block []byte) {
	for at := 0; at < len(block); {
		r, size := utf8.DecodeRune(block[at:])
		switch {
		case size > 1:
			s.valid++
		case r == utf8.RuneError:
			if s.invalid++; s.invalid == 1 {
				from := max(at-12, bytes.LastIndexAny(block[:at], "\r\n")+1)
				to := min(at+12, at+lineLength(block[at:]))
				s.line, s.example, s.at = s.lines+bytes.Count(block[:at], []byte("\n"))+1, bytes.Clone(block[from:to]), at-from
			}
			if at > 1 && block[at-1] >= utf8.RuneSelf && block[at-2] >= utf8.RuneSelf {
				s.inRuns += 2
			}
		}
		at += size
	}
}

func lineLength(text []byte) int {
	if n := bytes.IndexAny(text, "\r\n"); n >= 0 {
		return n
	}
	return len(text)
}
