package jsontext

import (
	"strings"
	"testing"
)

func TestBytesThatEndAValue(t *testing.T) {
	t.Parallel()
	for i := range 256 {
		c := byte(i)
		text := []byte{'1', c, ','}
		among := func(set string) bool { return strings.IndexByte(set, c) >= 0 }
		if got := SkipSpace(text, 1) == 2; got != among(" \t\r\n") {
			t.Errorf("SkipSpace skips %q: %v", c, got)
		}
		if got := EndsMember(text, 1); got != among(",} \t\r\n") {
			t.Errorf("EndsMember at %q: %v", c, got)
		}
		if n, _ := ValueEnd(text, 0); (n == 1) != among(",:{}[]\" \t\r\n") {
			t.Errorf("ValueEnd with %q: %d", c, n)
		}
		if n, _ := ScalarEnd(text); (n == 1) != (c <= ' ' || among(`,:{}[]"`)) {
			t.Errorf("ScalarEnd with %q: %d", c, n)
		}
	}
}

func TestStringFramerAtEverySplit(t *testing.T) {
	t.Parallel()
	const literal = "\"a\\\"b\n\\\\\""
	text := []byte(literal + `,"next"`)
	for split := range len(literal) {
		var f StringFramer
		if _, ended := f.Scan(text[:split]); ended {
			t.Fatalf("the string ends within %d bytes", split)
		}
		if n, ended := f.Scan(text[split:]); !ended || split+n != len(literal) {
			t.Errorf("split at %d: %d, %v", split, n, ended)
		}
	}
}
