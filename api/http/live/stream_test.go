package live

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kalamlog.dev/kalam/api/http/hijack"
	"kalamlog.dev/kalam/internal/net/certificate"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/subscribe/event"
)

func TestFrame(t *testing.T) {
	t.Parallel()
	at := log.PositionOf(log.Part{Group: 1, Index: 7, Seen: 2})
	for _, c := range []struct {
		name  string
		event event.Event
		want  string
	}{
		{"with cursor", event.Event{Type: event.Inserted, Cursor: at, Data: []byte("{}")}, "event: insert\nid: 1:7.2\ndata: {}\n\n"},
		{"without", event.Event{Type: event.InitialRow, Data: []byte("{}")}, "event: row\ndata: {}\n\n"},
		{"empty log", event.Event{Type: event.Ready, Data: []byte("{}")}, "event: ready\nid: 0\ndata: {}\n\n"},
		{"lines", event.Event{Type: event.InitialRow, Data: []byte("a\nb\r\nc\rd\n")}, "event: row\ndata: a\ndata: b\ndata: c\ndata: d\ndata: \n\n"},
	} {
		if got := string(appendFrame(nil, &c.event)); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

// quietSubscription produces no events for a minute.
type quietSubscription struct{}

func (quietSubscription) Next(context.Context) (*event.Delivery, error) {
	<-time.After(time.Minute + time.Second)
	return nil, errors.New("over")
}

func (quietSubscription) Close() {}

// rootCaller is a caller whose credentials do not expire.
type rootCaller struct{}

func (rootCaller) Expires() (time.Time, bool) { return time.Time{}, false }

func (rootCaller) Close() {}

func TestHeartbeats(t *testing.T) {
	t.Parallel()
	t.Run("plain", func(t *testing.T) {
		testHeartbeats(t, func(_ *testing.T, ours, theirs net.Conn) (server, client net.Conn) { return ours, theirs })
	})
	t.Run("TLS", func(t *testing.T) {
		testHeartbeats(t, func(t *testing.T, ours, theirs net.Conn) (server, client net.Conn) {
			authority, err := certificate.NewAuthority("test", time.Hour)
			must(t, err)
			pair, err := tls.X509KeyPair(authority.Cert, authority.Key)
			must(t, err)
			return tls.Server(ours, &tls.Config{Certificates: []tls.Certificate{pair}}), tls.Client(theirs, &tls.Config{InsecureSkipVerify: true})
		})
	})
}

// testHeartbeats runs an idle stream on a connection created by wrap.
func testHeartbeats(t *testing.T, wrap func(t *testing.T, ours, theirs net.Conn) (server, client net.Conn)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		ours, theirs := net.Pipe()
		ours, theirs = wrap(t, ours, theirs)
		s := &Handler{Conns: new(hijack.Conns), ClientTimeout: time.Minute, Logger: slog.New(slog.DiscardHandler)}
		stream := &eventStream{handler: s, conn: ours, sub: quietSubscription{}, caller: rootCaller{}, lastWrite: time.Now()}
		s.Conns.Add(stream)
		go stream.run(t.Context())
		got, err := io.ReadAll(theirs)
		if want := strings.Repeat(":\n\n", 6); err != nil || string(got) != want {
			t.Errorf("got %q, %v, want %q", got, err, want)
		}
		must(t, s.Conns.Wait(t.Context()))
	})
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
