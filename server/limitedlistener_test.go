package server

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/internal/format/size"
	"kalamlog.dev/kalam/internal/system/descriptors"
)

// testPort is a listener of a pool whose connections the test receives.
type testPort struct {
	t *testing.T
	*limitedListener
	accepted chan net.Conn
}

func newTestPool(connections int) *connectionPool {
	return newConnectionPool(connections, slog.New(slog.DiscardHandler), prometheus.NewRegistry())
}

func listenLocally(t *testing.T) net.Listener {
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

// openPorts adds a listener for each share to a new pool.
func openPorts(t *testing.T, connections int, shares ...connectionShare) (ports []*testPort) {
	pool := newTestPool(connections)
	for _, share := range shares {
		ports = append(ports, &testPort{t, pool.add("test", listenLocally(t), share), make(chan net.Conn)})
	}
	for _, p := range ports {
		t.Cleanup(func() { p.Close() })
		go func() {
			for c, err := p.Accept(); err == nil; c, err = p.Accept() {
				p.accepted <- c
			}
		}()
	}
	return ports
}

func (p *testPort) dial(text string) net.Conn {
	p.t.Helper()
	c, err := new(net.Dialer).DialContext(p.t.Context(), "tcp", p.Addr().String())
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() { c.Close() })
	_, _ = io.WriteString(c, text) // fails if the connection is already refused
	return c
}

// connect opens a connection that sends text. The server's end is nil if the connection was refused.
func (p *testPort) connect(text string) (client, server net.Conn) {
	client = p.dial(text)
	ended := make(chan struct{})
	go func() {
		_, _ = client.Read(make([]byte, 1))
		close(ended)
	}()
	select {
	case server = <-p.accepted:
		p.t.Cleanup(func() { server.Close() })
	case <-ended:
	}
	return client, server
}

// fill opens connections until one is refused, and returns the others.
func (p *testPort) fill() (served []net.Conn) {
	for {
		_, server := p.connect("x")
		if server == nil {
			return served
		}
		served = append(served, server)
	}
}

func TestListenersShareConnections(t *testing.T) {
	t.Parallel()
	ports := openPorts(t, 20, connectionShare{reserved: 2}, connectionShare{reserved: 4, spare: 2}, connectionShare{reserved: 3, most: 5})
	kafka, http, postgres := ports[0], ports[1], ports[2]
	want := func(what string, got, want int) {
		t.Helper()
		if got != want {
			t.Fatalf("%s: %d connections, want %d", what, got, want)
		}
	}
	want("served at first", http.served(), 20-2-3-2)
	flood := kafka.fill()
	want("all but the reserves", len(flood), 20-4-3)
	want("served during the flood", http.served(), 2)
	want("a reserve", len(postgres.fill()), 3)
	for _, c := range flood {
		c.Close()
		c.Close() // must not free another place
	}
	want("up to the listener's own limit", len(postgres.fill()), 2)
	for range 6 {
		http.connect("x")
	}
	want("beside spare connections", len(kafka.fill()), 20-5-6-2)
	want("served when the pool is full", http.served(), 6)
	want("spare", len(http.fill()), 2)
}

func TestSilentConnectionsAreDisplaced(t *testing.T) {
	t.Parallel()
	ports := openPorts(t, 4, connectionShare{reserved: 1}, connectionShare{reserved: 1}, connectionShare{reserved: 1})
	_, reserved := ports[0].connect("")
	_, unread := ports[1].connect("x") // not silent, although the server has not read it
	_, silent := ports[1].connect("")
	if served := ports[2].fill(); len(served) != 2 {
		t.Fatalf("%d connections were served, want one in the reserve and one in place of another", len(served))
	}
	for name, c := range map[string]net.Conn{"reserved": reserved, "unread": unread, "silent": silent} {
		if _, err := c.Write([]byte{1}); errors.Is(err, net.ErrClosed) != (name == "silent") {
			t.Errorf("the %s connection: %v", name, err)
		}
	}
	if _, server := ports[0].connect("x"); server == nil {
		t.Error("a silent connection of the same listener was not displaced")
	}
}

func TestConnectionLimitsFollowTheResources(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		files                 descriptors.Limit
		memory                size.Bytes
		kafka, postgres, http int
	}{
		{1024, 0, 320, 304, 304},
		{20_000, 0, 12_892, 12_395, 12_395},
		{32_768, 4 << 30, 24_064, 23_552, 23_552},
		{1 << 20, 1 << 30, 32_768, 7680, 933_991},
		{1 << 20, 256 << 20, 8192, 3584, 933_991},
	} {
		l := listeners{http: listenLocally(t), kafka: listenLocally(t), postgres: listenLocally(t), raft: listenLocally(t)}
		l.limit(newTestPool(c.files.Clients()), c.memory)
		kafka := l.kafka.(*limitedListener).served()
		if kafka != c.kafka || l.postgresCapacity() != c.postgres || l.httpCapacity() != c.http {
			t.Errorf("%+v: got %d, %d and %d", c, kafka, l.postgresCapacity(), l.httpCapacity())
		}
	}
}
