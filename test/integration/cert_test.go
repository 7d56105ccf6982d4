package integration

import (
	"crypto/tls"
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// certs runs kalam cert in a folder and fails the test unless it succeeds.
func certs(t *testing.T, dir string, args ...string) string {
	t.Helper()
	out, errs, code := command(t, "", append(append([]string{"cert"}, args...), "--dir", dir)...)
	if code != 0 {
		t.Fatalf("kalam cert %q: %s", args, errs)
	}
	return out
}

// certFlagCases makes certificates with every flag.
func certFlagCases(t *testing.T) map[string]flagCase {
	t.Helper()
	dir := t.TempDir()
	certs(t, dir, "ca")
	certs(t, dir, "node", "old")
	cases := map[string]flagCase{
		"kalam cert ca --dir":    {[]string{"cert", "ca", "--dir", filepath.Join(dir, "other")}, filepath.Join(dir, "other", "ca.pem")},
		"kalam cert ca --days":   {[]string{"cert", "ca", "--dir", filepath.Join(dir, "more"), "--days", "0"}, "not 0"},
		"kalam cert renew --dir": {[]string{"cert", "renew", "old", "--dir", dir}, filepath.Join(dir, "old.pem")},
	}
	for _, verb := range []string{"node", "server"} {
		issue := []string{"cert", verb, "127.0.0.1", "--dir", dir, "--name", verb + "-7", "--days", "36500"}
		for flag, want := range map[string]string{"dir": dir, "name": verb + "-7.pem", "days": "valid until"} {
			cases["kalam cert "+verb+" --"+flag] = flagCase{issue, want}
		}
	}
	return cases
}

func TestCert(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "certs")
	certs(t, dir, "ca", "--days", "30")
	certs(t, dir, "node", "node-1.internal", "127.0.0.1", "--name", "node-1", "--days", "7")
	files, err := filepath.Glob(filepath.Join(dir, "*"))
	if err != nil || len(files) != 4 {
		t.Fatalf("there are %v, %v", files, err)
	}
	for _, file := range append(files, dir) {
		if info, err := os.Stat(file); err != nil || info.Mode().Perm()&0o077 != 0 {
			t.Errorf("others may read %s: %v, %v", file, info.Mode(), err)
		}
	}
	before, err := os.ReadFile(filepath.Join(dir, "node-1.pem"))
	if err != nil {
		t.Fatal(err)
	}
	certs(t, dir, "renew", "node-1")
	after, err := tls.LoadX509KeyPair(filepath.Join(dir, "node-1.pem"), filepath.Join(dir, "node-1.key"))
	if err != nil || string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: after.Certificate[0]})) == string(before) {
		t.Fatalf("the certificate was not renewed: %v", err)
	}
	for _, host := range []string{"node-1.internal", "127.0.0.1"} {
		if err := after.Leaf.VerifyHostname(host); err != nil {
			t.Errorf("renewed: %v", err)
		}
	}
	for want, args := range map[string][]string{
		"ca.pem exists":                    {"ca"},
		"cannot be the name":               {"node", "127.0.0.1", "--name", "ca"},
		"requires at least 1 arg":          {"server"},
		"node-2.pem: no such file":         {"renew", "node-2"},
		"valid for 1 to 36500 days, not 0": {"node", "x", "--days", "0"},
	} {
		if _, errs, code := command(t, "", append(append([]string{"cert"}, args...), "--dir", dir)...); code != 1 || !strings.Contains(errs, want) {
			t.Errorf("kalam cert %q: exit code %d, %s", args, code, errs)
		}
	}
}
