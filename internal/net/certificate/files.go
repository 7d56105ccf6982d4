package certificate

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"
)

// Files are the paths of PEM files.
type Files struct {
	Name string // of the settings that name them, for messages and metrics
	Cert string // the certificate, and those between it and its authority
	Key  string // its private key
	CA   string // the authorities that may have signed the other side's certificate; empty: not asked for
}

// contents is what the files have in them.
type contents struct{ cert, key, ca string }

func (f Files) read() (contents, error) {
	var c contents
	for _, one := range []struct {
		path string
		to   *string
	}{{f.Cert, &c.cert}, {f.Key, &c.key}, {f.CA, &c.ca}} {
		if one.path == "" {
			continue
		}
		raw, err := os.ReadFile(one.path)
		if err != nil {
			return contents{}, err
		}
		*one.to = string(raw)
	}
	return c, nil
}

// material is what contents mean.
type material struct {
	certificate tls.Certificate
	authorities *x509.CertPool
	expires     time.Time // of the first certificate that does
}

func (f Files) parse(c contents) (*material, error) {
	pair, err := tls.X509KeyPair([]byte(c.cert), []byte(c.key))
	if err != nil {
		return nil, fmt.Errorf("%s and %s: %w", f.Cert, f.Key, err)
	}
	m := &material{certificate: pair, expires: pair.Leaf.NotAfter}
	for _, der := range pair.Certificate {
		one, err := x509.ParseCertificate(der)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", f.Cert, err)
		}
		if one.NotAfter.Before(m.expires) {
			m.expires = one.NotAfter
		}
	}
	if f.CA == "" {
		return m, nil
	}
	if m.authorities, err = Pool([]byte(c.ca)); err != nil {
		return nil, fmt.Errorf("%s: %w", f.CA, err)
	}
	return m, nil
}

func (m *material) names() string {
	names := m.certificate.Leaf.DNSNames
	for _, ip := range m.certificate.Leaf.IPAddresses {
		names = append(names, ip.String())
	}
	return strings.Join(names, ", ")
}

// Pool returns the authorities in a PEM file.
func Pool(pem []byte) (*x509.CertPool, error) {
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(pem) {
		return nil, errors.New("there is no certificate in it: want a PEM file that begins with -----BEGIN CERTIFICATE-----")
	}
	return pool, nil
}
