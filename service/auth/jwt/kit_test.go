package jwt

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/internal/problem"
)

// These are private keys of the tests.
var (
	rsaKey = sync.OnceValue(func() *rsa.PrivateKey { return must(rsa.GenerateKey(rand.Reader, 2048)) })
	ecKey  = sync.OnceValue(func() *ecdsa.PrivateKey { return must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)) })
	edKey  = sync.OnceValue(func() ed25519.PrivateKey {
		_, private, err := ed25519.GenerateKey(rand.Reader)
		return must(private, err)
	})
)

const secret = "a secret of the tests that has 64 bytes, so it is for any of them"

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// claims of a token. Those of bob are good for an hour.
type claims map[string]any

func bob(more claims) claims {
	c := claims{"iss": "https://id.example", "sub": "bob", "exp": time.Now().Add(time.Hour).Unix()}
	for name, value := range more {
		if c[name] = value; value == nil {
			delete(c, name)
		}
	}
	return c
}

// sign returns a token. An id that is not empty is its kid.
func sign(t testing.TB, algorithm jose.SignatureAlgorithm, key any, id string, c any) string {
	t.Helper()
	payload, ok := c.(string)
	if !ok {
		payload = string(must(json.Marshal(c)))
	}
	if id != "" {
		key = jose.JSONWebKey{Key: key, KeyID: id}
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: algorithm, Key: key}, (&jose.SignerOptions{}).WithType("JWT"))
	if err != nil {
		t.Fatal(err)
	}
	return must(must(signer.Sign([]byte(payload))).CompactSerialize())
}

func pemOf(public crypto.PublicKey) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: must(x509.MarshalPKIXPublicKey(public))}))
}

// setOf returns the JWK Set of keys by their ids.
func setOf(keys map[string]crypto.PublicKey) []byte {
	var set jose.JSONWebKeySet
	for id, key := range keys {
		set.Keys = append(set.Keys, jose.JSONWebKey{Key: key, KeyID: id, Use: "sig"})
	}
	return must(json.Marshal(set))
}

// open returns a Verifier for one issuer, the section auth.idp. What c lacks is the default.
func open(t testing.TB, c config.Issuer, o Options) *Verifier {
	t.Helper()
	d := config.DefaultIssuer()
	if c.UserClaim == "" {
		c.UserClaim = d.UserClaim
	}
	if c.Skew == 0 {
		c.Skew = d.Skew
	}
	if c.Issuer == "" {
		c.Issuer = "https://id.example"
	}
	if o.Transport == nil {
		o.Transport = &site{} // no test asks anybody else
	}
	v, err := New(map[string]config.Issuer{"idp": c}, o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { v.Close() })
	return v
}

// lines is what was logged.
type lines struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lines) logger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// checkRefused expects an error that says why.
func checkRefused(t testing.TB, v *Verifier, token, why string) {
	t.Helper()
	f, err := v.Verify(t.Context(), token)
	p := problem.As(err)
	if p == nil || p.Code != problem.Unauthorized || !strings.Contains(p.Message+" "+p.Hint, why) {
		t.Errorf("got %+v, %+v; want %q", f, p, why)
	}
	if len(token) > 20 && strings.Contains(p.Message+p.Hint, token[len(token)-20:]) {
		t.Errorf("the error quotes the token: %v", p)
	}
}

func checkGood(t testing.TB, v *Verifier, token, name string) {
	t.Helper()
	if f, err := v.Verify(t.Context(), token); err != nil || f.Name != name {
		t.Errorf("got %+v, %v; want %s", f, err, name)
	}
}
