package peer

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/soheilhy/cmux"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/net/certificate"
	"kalamlog.dev/kalam/internal/security/identity"
)

// Options configures a Net. Listener, Self and Book are required.
type Options struct {
	Listener net.Listener // Close closes it
	Self     string       // target of this node
	Book     *Book
	Logger   *slog.Logger
	Features *feature.State // default one that supports all versions and stores nothing

	// Dial connects to the listener of another node. Default: over TCP.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)

	// by which nodes know each other; nil: there is no TLS, and whoever reaches Listener is a node
	Certificates *certificate.Store
}

// Net is the node's end of the connections to other nodes. It is safe for concurrent use.
type Net struct {
	o       Options
	mux     cmux.CMux
	server  *http.Server
	handler atomic.Pointer[http.Handler]
	routes  sync.Map                 // http.Handler by path
	raft    atomic.Pointer[receiver] // nil: Raft is not running
	cluster atomic.Pointer[string]   // id of the cluster, once it is known
	owned   sync.WaitGroup
	closing sync.Once

	refusedCaller atomic.Bool // see RefusedCaller
	refused       sync.Map    // the VersionError that was logged last, by target

	mu     sync.Mutex // guards closed and conns, the connections that carry Raft to this node
	closed bool
	conns  map[net.Conn]struct{}
}

// Open starts to serve the listener. HTTP requests are answered with 503 until Handle is called,
// and connections for Raft are refused until it runs.
func Open(o Options) (*Net, error) {
	if o.Listener == nil || o.Self == "" || o.Book == nil {
		return nil, errors.New("peer: Options.Listener, Self and Book are required")
	}
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	if o.Features == nil {
		o.Features = feature.NewState(feature.Options{})
	}
	if o.Dial == nil {
		d := net.Dialer{Timeout: dialTimeout, KeepAlive: 10 * time.Second, Control: controlSocket}
		o.Dial = d.DialContext
	}
	l := o.Listener
	if o.Certificates != nil {
		l = tls.NewListener(l, o.Certificates.MutualServer())
	}
	n := &Net{o: o, mux: cmux.New(l), conns: make(map[net.Conn]struct{})}
	n.mux.SetReadTimeout(handshakeTimeout)
	// a connection that is neither; the next may be
	n.mux.HandleError(func(error) bool { return true })
	raft := n.mux.Match(cmux.PrefixMatcher(preface, unversionedPreface))
	calls := n.mux.Match(cmux.HTTP1Fast())
	n.server = &http.Server{
		Handler: n.versioned(http.HandlerFunc(n.serveHTTP)), ConnContext: n.identify,
		ReadHeaderTimeout: 10 * time.Second,
		IdleTimeout:       2 * time.Minute, // longer than that of Client
	}
	n.owned.Go(func() { n.acceptRaft(raft) })
	n.owned.Go(func() { _ = n.server.Serve(calls) })
	n.owned.Go(func() { _ = n.mux.Serve() })
	return n, nil
}

// Address returns the address of the listener.
func (n *Net) Address() net.Addr { return n.o.Listener.Addr() }

// Handle sets the handler for HTTP requests of other nodes.
func (n *Net) Handle(h http.Handler) { n.handler.Store(&h) }

// SetCluster sets the id of the cluster. From then on nodes of other clusters are refused.
func (n *Net) SetCluster(id string) { n.cluster.Store(&id) }

func (n *Net) clusterID() string {
	if id := n.cluster.Load(); id != nil {
		return *id
	}
	return ""
}

// identify puts the caller of a connection that carries calls into its context: a peer, with the
// name in its certificate if nodes have some.
func (n *Net) identify(ctx context.Context, c net.Conn) context.Context {
	caller := identity.Caller{Name: "peer", Access: identity.Peer}
	if n.o.Certificates != nil {
		chains := verifiedChains(c)
		if len(chains) == 0 {
			return ctx // nobody, who may do nothing
		}
		caller.Name = chains[0][0].Subject.CommonName
	}
	return identity.NewContext(ctx, caller)
}

// verifiedChains returns how the other side of a connection of the listener has proved that it is a
// node.
func verifiedChains(c net.Conn) [][]*x509.Certificate {
	if m, ok := c.(*cmux.MuxConn); ok {
		c = m.Conn
	}
	if encrypted, ok := c.(*tls.Conn); ok {
		return encrypted.ConnectionState().VerifiedChains
	}
	return nil
}

func (n *Net) serveHTTP(w http.ResponseWriter, r *http.Request) {
	h := n.handlerOf(r.URL.Path)
	if h == nil {
		http.Error(w, "the node is starting", http.StatusServiceUnavailable)
		return
	}
	(*h).ServeHTTP(w, r)
}

// Client returns an HTTP client that sends requests for http://TARGET/... to that node. Requests
// have no timeout but their context. Close its idle connections when the client is no longer
// needed. A request to a node of an incompatible version fails with a *VersionError.
func (n *Net) Client() *http.Client {
	return &http.Client{Transport: versionedTransport{net: n, Transport: &http.Transport{
		DialContext: func(ctx context.Context, _, target string) (net.Conn, error) {
			host, _, err := net.SplitHostPort(target)
			if err != nil {
				return nil, err
			}
			return n.dial(ctx, host, handshakeTimeout)
		},
		MaxIdleConnsPerHost: 4,
		IdleConnTimeout:     time.Minute,
	}}}
}

// dialTimeout is how long connecting may take.
const dialTimeout = 3 * time.Second

// dial connects to a node. patience is how long TLS may take to begin.
func (n *Net) dial(ctx context.Context, target string, patience time.Duration) (net.Conn, error) {
	address, err := n.o.Book.Address(target)
	if err != nil {
		return nil, err
	}
	c, err := n.o.Dial(ctx, "tcp", address)
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", target, err)
	}
	if n.o.Certificates == nil {
		return c, nil
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	return n.encrypt(ctx, c, target, address)
}

// encrypt begins TLS on a connection to a node, which has to prove that it is at address.
func (n *Net) encrypt(ctx context.Context, c net.Conn, target, address string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	encrypted := tls.Client(c, n.o.Certificates.MutualClient(host))
	if err := encrypted.HandshakeContext(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("begin TLS with %s at %s: %w", target, address, err), c.Close())
	}
	return encrypted, nil
}

// Close closes all connections and returns when no goroutine of the Net runs any more. It is
// idempotent.
func (n *Net) Close() error {
	n.closing.Do(func() {
		_ = n.o.Listener.Close()
		n.mux.Close()
		_ = n.server.Close()
		n.mu.Lock()
		n.closed = true
		for c := range n.conns {
			_ = c.Close()
		}
		n.mu.Unlock()
	})
	n.owned.Wait()
	return nil
}

// Route sets a handler for one path. It takes precedence over the handler of Handle, and also
// answers before Handle is called.
func (n *Net) Route(path string, h http.Handler) { n.routes.Store(path, h) }

// handlerOf returns the handler for a path, or nil.
func (n *Net) handlerOf(path string) *http.Handler {
	if h, ok := n.routes.Load(path); ok {
		return new(h.(http.Handler))
	}
	return n.handler.Load()
}
