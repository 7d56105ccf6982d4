package certificate

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// Folder is a directory with an authority and the certificates that it has signed, which only its
// owner can read. A certificate is in NAME.pem, its key in NAME.key.
type Folder string

// authorityName is the name of the authority's files.
const authorityName = "ca"

// Path returns where the certificate with a name is.
func (f Folder) Path(name string) string { return filepath.Join(string(f), name+".pem") }

func (f Folder) keyPath(name string) string { return filepath.Join(string(f), name+".key") }

// Found makes an authority. It refuses to replace one, whose certificates nobody would trust any
// more.
func (f Folder) Found(validity time.Duration) error {
	for _, path := range []string{f.Path(authorityName), f.keyPath(authorityName)} {
		if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("%s exists: remove it if nothing relies on that authority", path)
		}
	}
	if err := os.MkdirAll(string(f), 0o700); err != nil {
		return err
	}
	p, err := NewAuthority("Kalam", validity)
	if err != nil {
		return err
	}
	return f.write(authorityName, p)
}

// Issue signs a certificate, see Authority.Issue, in place of one with the same name.
func (f Folder) Issue(name string, hosts []string, node bool, validity time.Duration) (expires time.Time, err error) {
	if name == authorityName || name != filepath.Base(name) {
		return expires, fmt.Errorf("%q cannot be the name of a certificate", name)
	}
	a, err := f.authority()
	if err != nil {
		return expires, err
	}
	p, err := a.Issue(hosts, node, validity)
	if err != nil {
		return expires, err
	}
	if err := f.write(name, p); err != nil {
		return expires, err
	}
	c, err := f.certificate(name)
	if err != nil {
		return expires, err
	}
	return c.NotAfter, nil
}

// Renew signs a certificate again that Issue has made, for the same hosts and as long as before.
func (f Folder) Renew(name string) (expires time.Time, err error) {
	old, err := f.certificate(name)
	if err != nil {
		return expires, err
	}
	hosts := slices.Clone(old.DNSNames)
	for _, ip := range old.IPAddresses {
		hosts = append(hosts, ip.String())
	}
	if i := slices.Index(hosts, old.Subject.CommonName); i > 0 {
		hosts[0], hosts[i] = hosts[i], hosts[0]
	}
	node := slices.Contains(old.ExtKeyUsage, x509.ExtKeyUsageClientAuth)
	return f.Issue(name, hosts, node, old.NotAfter.Sub(old.NotBefore)-early)
}

func (f Folder) authority() (*Authority, error) {
	var p Pair
	var err error
	if p.Cert, err = os.ReadFile(f.Path(authorityName)); err != nil {
		return nil, err
	}
	if p.Key, err = os.ReadFile(f.keyPath(authorityName)); err != nil {
		return nil, err
	}
	a, err := ParseAuthority(p)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", f.Path(authorityName), err)
	}
	return a, nil
}

func (f Folder) certificate(name string) (*x509.Certificate, error) {
	raw, err := os.ReadFile(f.Path(name))
	if err != nil {
		return nil, err
	}
	block, _ := pem.Decode(raw)
	if block == nil {
		return nil, fmt.Errorf("%s is not a PEM file", f.Path(name))
	}
	return x509.ParseCertificate(block.Bytes)
}

// write replaces the files of one name, each in one step.
func (f Folder) write(name string, p Pair) error {
	for _, one := range []struct {
		path    string
		content []byte
	}{{f.keyPath(name), p.Key}, {f.Path(name), p.Cert}} {
		if err := replace(one.path, one.content); err != nil {
			return err
		}
	}
	return nil
}

func replace(path string, content []byte) error {
	beside, err := os.CreateTemp(filepath.Dir(path), ".new-*") // with mode 0600
	if err != nil {
		return err
	}
	_, err = beside.Write(content)
	if err = errors.Join(err, beside.Close()); err == nil {
		err = os.Rename(beside.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(beside.Name()))
	}
	return nil
}
