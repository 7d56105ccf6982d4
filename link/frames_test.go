package link

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"kalamlog.dev/kalam/internal/testkit/seed"
)

// However the bytes arrive, the events are the same.
func TestFramesInAnyPieces(t *testing.T) {
	random := seed.Rand(t)
	var text strings.Builder
	var want []string
	text.WriteString("retry: 1000\n\n")
	for i := range 200 {
		data := strings.Repeat("x", random.IntN(1+i*i*10))
		fmt.Fprintf(&text, "event: insert\nid: 1:%d\ndata: a\ndata:%s\n\n:\n\n", i, data)
		want = append(want, fmt.Sprintf("insert 1:%d a\n%s", i, data))
	}
	text.WriteString("event: insert\nid: 1:9\ndata: half")
	for name, in := range map[string]io.Reader{
		"whole":  strings.NewReader(text.String()),
		"halves": iotest.HalfReader(strings.NewReader(text.String())),
		"pieces": &pieces{in: strings.NewReader(text.String()), random: random},
	} {
		f := newFrames(in)
		var got []string
		var err error
		for err == nil {
			for e, ok := f.next(); ok; e, ok = f.next() {
				got = append(got, fmt.Sprintf("%s %s %s", e.event, e.id, e.data))
			}
			err = f.fill()
		}
		if !errors.Is(err, errEnded) || !slices.Equal(got, want) {
			t.Errorf("%s: %d events of %d, then %v", name, len(got), len(want), err)
		}
	}
}

func TestFramesWithAnyLineEnds(t *testing.T) {
	const text = "event: a\ndata: 1\ndata: 2\n\nevent: b\ndata: 3\n\n"
	for _, end := range []string{"\n", "\r\n", "\r"} {
		for _, split := range []func(io.Reader) io.Reader{iotest.OneByteReader, iotest.DataErrReader} {
			f := newFrames(split(strings.NewReader(strings.ReplaceAll(text, "\n", end))))
			var got []string
			for f.fill() == nil {
				for e, ok := f.next(); ok; e, ok = f.next() {
					got = append(got, e.event+" "+string(e.data))
				}
			}
			if !slices.Equal(got, []string{"a 1\n2", "b 3"}) {
				t.Errorf("with %q: %q", end, got)
			}
		}
	}
}

type pieces struct {
	in     io.Reader
	random *rand.Rand
}

func (p *pieces) Read(b []byte) (int, error) { return p.in.Read(b[:1+p.random.IntN(len(b))]) }
