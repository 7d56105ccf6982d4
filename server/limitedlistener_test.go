package server

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"testing"
	"time"
)

func TestListenerAtItsLimit(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	inner, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	must(err)
	l := newLimitedListener(inner, 2, slog.New(slog.DiscardHandler))
	defer l.Close()
	dial := func() net.Conn {
		c, err := new(net.Dialer).DialContext(t.Context(), "tcp", l.Addr().String())
		must(err)
		t.Cleanup(func() { c.Close() })
		return c
	}
	accept := func() net.Conn {
		c, err := l.Accept()
		must(err)
		t.Cleanup(func() { c.Close() })
		return c
	}
	speak := func(client, server net.Conn) {
		_, err := client.Write([]byte{1})
		must(err)
		_, err = server.Read(make([]byte, 1))
		must(err)
	}
	oldest, served := dial(), accept()
	_, err = oldest.Write([]byte{0}) // not silent, although the server has not read it
	must(err)
	silent, _ := dial(), accept()
	speak(dial(), accept())
	if _, err := silent.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("the silent connection was not displaced: %v", err)
	}
	speak(oldest, served)

	served.Close()
	served.Close() // a second Close must not free another slot
	speak(dial(), accept())
	dial()
	time.AfterFunc(silenceGrace/4, func() { l.Close() })
	if _, err := l.Accept(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("a connection beyond the limit was accepted: %v", err)
	}
}
