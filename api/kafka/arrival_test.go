package kafka

import (
	"net"
	"testing"
	"time"
)

// A client always has a backlog of requests in its socket, and sends the next one when there is room.
func TestArrivalsAreNeverEstimatedTooLate(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		size, backlog int
		service       time.Duration
	}{{1 << 20, 6, 4 * time.Second}, {1 << 20, 6, 5 * time.Millisecond}, {1000, 100, 10 * time.Millisecond}, {100, 1, time.Millisecond}} {
		start := time.Now()
		a := arrivals{unread: func() int64 { return int64(c.size * c.backlog) }}
		for i := range 1000 {
			at := start.Add(time.Duration(i) * c.service)
			sent := start.Add(time.Duration(max(i-c.backlog, 0)) * c.service)
			if early := sent.Sub(a.begin(c.size, at, at)); early < 0 || early > markInterval+c.service {
				t.Fatalf("%+v: the estimate for request %d is %v too early", c, i, early)
			}
		}
		if len(a.marks) > c.backlog+2 {
			t.Errorf("%+v: %d marks are kept", c, len(a.marks))
		}
		later := start.Add(24 * time.Hour)
		if got := a.begin(c.size, later.Add(-time.Minute), later); !got.Equal(later) {
			t.Errorf("%+v: a request after a pause counts as %v old", c, later.Sub(got))
		}
	}
}

func TestUnreadBytesIncludeTheSendersBuffer(t *testing.T) {
	t.Parallel()
	l := must(net.Listen("tcp", "127.0.0.1:0"))(t)
	defer l.Close()
	client := must(net.Dial("tcp", l.Addr().String()))(t)
	defer client.Close()
	server := must(l.Accept())(t)
	defer server.Close()
	unread := unreadOf(server)
	if got := unread(); got != hiddenBytes {
		t.Errorf("an idle connection has %d unread bytes", got)
	}
	must(0, client.SetWriteDeadline(time.Now().Add(500*time.Millisecond)))(t)
	written, _ := client.Write(make([]byte, 64<<20)) // it ends when the buffers are full
	if got := unread(); got < int64(written) {
		t.Errorf("%d bytes are written, and at most %d count as unread", written, got)
	}
}
