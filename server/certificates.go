package server

import (
	"context"
	"crypto/tls"
	"fmt"

	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/internal/net/certificate"
	"kalamlog.dev/kalam/internal/system/metric"
)

// certificates holds the node's TLS certificates. A field is nil if it is not configured.
type certificates struct {
	clients *certificate.Store // for the HTTP, Kafka and PostgreSQL listeners
	peers   *certificate.Store // for connections between nodes
}

// openCertificates loads the files named in [tls] and enables TLS on the client listeners.
func (s *Server) openCertificates(context.Context) (err error) {
	t := s.config.TLS
	if s.certified.clients, err = s.openCertificate(certificate.Files{Name: "tls.cert", Cert: t.Cert, Key: t.Key}); err != nil {
		return err
	}
	s.certified.peers, err = s.openCertificate(certificate.Files{Name: "tls.peer_cert", Cert: t.PeerCert, Key: t.PeerKey, CA: t.PeerCA})
	if err != nil {
		return err
	}
	if s.certified.clients == nil {
		s.warnOfPlainText()
		return nil
	}
	s.listeners.http = tls.NewListener(s.listeners.http, s.certified.clients.Server("h2", "http/1.1"))
	if s.listeners.kafka != nil {
		s.listeners.kafka = s.certified.clients.Listener(s.listeners.kafka)
	}
	return nil
}

// warnOfPlainText warns that client traffic is unencrypted, unless the listener is on loopback, a
// trusted proxy is configured, or server.insecure is set.
func (s *Server) warnOfPlainText() {
	c := s.config.Server
	if c.Postgres != "" && !config.Loopback(c.Postgres) && !c.Insecure {
		s.logger.Warn("PostgreSQL connections are not encrypted: set tls.cert", "postgres", c.Postgres)
	}
	if !config.Loopback(c.HTTP) && !c.Insecure && len(c.TrustedProxies) == 0 {
		s.logger.Warn("passwords and tokens travel unencrypted: set tls.cert, or put a proxy with TLS in front and name it in server.trusted_proxies", "http", c.HTTP)
	}
}

// openCertificate loads a certificate, exports its expiry time as a metric, and watches its files
// for changes until the server stops.
func (s *Server) openCertificate(f certificate.Files) (*certificate.Store, error) {
	if f.Cert == "" {
		return nil, nil //nolint:nilnil // no certificate is configured
	}
	store, err := certificate.Open(f, s.logger.With("part", "tls"))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", f.Name, err)
	}
	s.stores.add(store.Close)
	m := metric.New(s.metrics, "kalam_tls_").Labeled("certificate", f.Name)
	m.GaugeFunc("expiry_timestamp_seconds", "When the certificate expires, in seconds since 1970.", func() float64 { return float64(store.Expires().Unix()) })
	m.Flag("files_refused", "1 if the certificate's files have changed to something that cannot be used.", store.Refused)
	return store, nil
}
