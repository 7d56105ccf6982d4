package certificate

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
)

// Authority signs certificates.
type Authority struct {
	certificate *x509.Certificate
	key         any
}

// Pair is a certificate and its private key in PEM.
type Pair struct{ Cert, Key []byte }

// early is how long before now a certificate is valid: clocks differ.
const early = time.Hour

// NewAuthority makes an authority that is valid for a time and signs certificates for names and
// addresses alone, not other authorities.
func NewAuthority(name string, validity time.Duration) (Pair, error) {
	template, err := templateOf(name, validity)
	if err != nil {
		return Pair{}, err
	}
	template.IsCA, template.BasicConstraintsValid, template.MaxPathLenZero = true, true, true
	template.KeyUsage = x509.KeyUsageCertSign | x509.KeyUsageCRLSign
	return sign(template, nil)
}

// ParseAuthority reads an authority that NewAuthority or another program has made.
func ParseAuthority(p Pair) (*Authority, error) {
	pair, err := tls.X509KeyPair(p.Cert, p.Key)
	if err != nil {
		return nil, err
	}
	if !pair.Leaf.IsCA {
		return nil, errors.New("the certificate is not that of an authority")
	}
	return &Authority{certificate: pair.Leaf, key: pair.PrivateKey}, nil
}

// Expires returns until when the authority is valid. No certificate that it signs is valid longer.
func (a *Authority) Expires() time.Time { return a.certificate.NotAfter }

// Issue makes a certificate with a new key for hosts, which are names and IP addresses. With node
// its holder is a node of the cluster, which other nodes let in; without, only a server.
func (a *Authority) Issue(hosts []string, node bool, validity time.Duration) (Pair, error) {
	if len(hosts) == 0 {
		return Pair{}, errors.New("a certificate needs the name or address at which its holder is reached")
	}
	template, err := templateOf(hosts[0], validity)
	if err != nil {
		return Pair{}, err
	}
	if template.NotAfter.After(a.Expires()) {
		template.NotAfter = a.Expires()
	}
	template.KeyUsage = x509.KeyUsageDigitalSignature
	template.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	if node {
		template.ExtKeyUsage = append(template.ExtKeyUsage, x509.ExtKeyUsageClientAuth)
	}
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	return sign(template, a)
}

func templateOf(name string, validity time.Duration) (*x509.Certificate, error) {
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127))
	if err != nil {
		return nil, fmt.Errorf("number the certificate: %w", err)
	}
	now := clock.System{}.Now()
	return &x509.Certificate{
		SerialNumber: serial, Subject: pkix.Name{CommonName: name}, NotBefore: now.Add(-early), NotAfter: now.Add(validity),
	}, nil
}

// sign makes a key and has a sign its certificate, or the key itself if a is nil.
func sign(template *x509.Certificate, a *Authority) (Pair, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return Pair{}, fmt.Errorf("make a key: %w", err)
	}
	if a == nil {
		a = &Authority{certificate: template, key: key}
	}
	cert, err := x509.CreateCertificate(rand.Reader, template, a.certificate, key.Public(), a.key)
	if err != nil {
		return Pair{}, fmt.Errorf("sign the certificate: %w", err)
	}
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return Pair{}, fmt.Errorf("write the key: %w", err)
	}
	return Pair{
		Cert: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}),
		Key:  pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret}),
	}, nil
}
