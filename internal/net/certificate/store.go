package certificate

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
)

// lookEvery is how often the files are compared with what was read. Their times say too little:
// they may have been copied, or stand behind a symbolic link that is exchanged.
const lookEvery = time.Second

// Store holds a certificate with its key, and the authorities that are trusted. It is safe for
// concurrent use.
type Store struct {
	files   Files
	logger  *slog.Logger
	current atomic.Pointer[material]
	refused atomic.Bool // the files say something that is not used

	judged  contents // are in use, or were refused
	doubted contents // did not make sense the last time: perhaps not all files were there yet
	stop    chan struct{}
	owned   sync.WaitGroup
	closing sync.Once
}

// Open reads the files and begins to follow them.
func Open(f Files, logger *slog.Logger) (*Store, error) {
	read, err := f.read()
	if err != nil {
		return nil, err
	}
	m, err := f.parse(read)
	if err != nil {
		return nil, err
	}
	s := &Store{files: f, logger: logger, judged: read, stop: make(chan struct{})}
	s.use(m)
	s.owned.Go(s.follow)
	return s, nil
}

// Close ends the following of the files. What was read stays in use. It is idempotent.
func (s *Store) Close() error {
	s.closing.Do(func() { close(s.stop) })
	s.owned.Wait()
	return nil
}

func (s *Store) follow() {
	ticker := time.NewTicker(lookEvery)
	defer ticker.Stop()
	for {
		select {
		case <-s.stop:
			return
		case <-ticker.C:
			s.look()
		}
	}
}

// look uses what the files say, if that is new and makes sense. What does not is looked at twice
// before anybody hears of it: a certificate and its key are seldom replaced in one step.
func (s *Store) look() {
	read, err := s.files.read()
	if err != nil {
		read = contents{cert: err.Error()}
	}
	if read == s.judged {
		return
	}
	var m *material
	if err == nil {
		m, err = s.files.parse(read)
	}
	switch {
	case err == nil:
		s.judged = read
		s.use(m)
	case read != s.doubted:
		s.doubted = read
	default:
		s.judged = read
		s.refused.Store(true)
		s.logger.Error("the new certificate cannot be used, the old one stays", "files", s.files.Name, "expires", s.Expires(), "error", err)
	}
}

func (s *Store) use(m *material) {
	s.current.Store(m)
	s.refused.Store(false)
	s.logger.Info("certificate", "files", s.files.Name, "names", m.names(), "expires", m.expires)
	if now := (clock.System{}).Now(); m.expires.Before(now) {
		s.logger.Error("the certificate has expired: clients will refuse it", "files", s.files.Name, "expires", m.expires)
	}
}

// Expires returns when the certificate that is in use expires.
func (s *Store) Expires() time.Time { return s.current.Load().expires }

// Refused reports whether the files have changed to something that cannot be used.
func (s *Store) Refused() bool { return s.refused.Load() }

// Server returns the configuration of a listener whose clients need no certificate. protocols are
// those above TLS, the preferred one first.
func (s *Store) Server(protocols ...string) *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS12, NextProtos: protocols, GetCertificate: s.own}
}

func (s *Store) own(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	return &s.current.Load().certificate, nil
}

// MutualServer returns the configuration of a listener that refuses clients without a certificate
// of the authorities.
func (s *Store) MutualServer() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS13, GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		m := s.current.Load()
		return &tls.Config{
			MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{m.certificate},
			ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: m.authorities,
		}, nil
	}}
}

// MutualClient returns the configuration of one connection to a server that has to prove, by a
// certificate of the authorities, that it is host.
func (s *Store) MutualClient(host string) *tls.Config {
	m := s.current.Load()
	return &tls.Config{
		MinVersion: tls.VersionTLS13, ServerName: host, RootCAs: m.authorities, Certificates: []tls.Certificate{m.certificate},
	}
}

// Listener returns l with TLS for a server that knows nothing of it: what goes wrong before a
// connection is ready comes from its first Read or Write, as an error of the network.
func (s *Store) Listener(l net.Listener) net.Listener {
	return &listener{Listener: tls.NewListener(l, s.Server())}
}

type listener struct{ net.Listener }

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &conn{Conn: c.(*tls.Conn)}, nil
}

type conn struct{ *tls.Conn }

// Read implements net.Conn.
func (c *conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	return n, c.explain(err)
}

// Write implements net.Conn.
func (c *conn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	return n, c.explain(err)
}

func (c *conn) explain(err error) error {
	if err == nil || c.ConnectionState().HandshakeComplete {
		return err
	}
	return &net.OpError{Op: "begin TLS with", Net: "tcp", Addr: c.RemoteAddr(), Err: fmt.Errorf("%w", err)}
}
