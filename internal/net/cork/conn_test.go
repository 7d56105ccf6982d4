package cork

import (
	"io"
	"net"
	"testing"
)

func TestCorkedConnSendsTogether(t *testing.T) {
	t.Parallel()
	ours, theirs := net.Pipe()
	g := &Conn{Conn: ours}
	go func() {
		for _, w := range []struct {
			text string
			more bool
		}{{"a", false}, {"b", true}, {"c", true}, {"d", false}, {"e", false}} {
			g.Expect(w.more)
			if n, err := g.Write([]byte(w.text)); n != 1 || err != nil {
				t.Errorf("%s: %d, %v", w.text, n, err)
			}
		}
		ours.Close()
	}()
	var got []string
	buf := make([]byte, 10) // a pipe gives what one write has sent
	for {
		n, err := theirs.Read(buf)
		if err == io.EOF { //nolint:errorlint // as io.Reader says
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, string(buf[:n]))
	}
	if len(got) != 3 || got[1] != "bcd" {
		t.Errorf("got %q", got)
	}
}
