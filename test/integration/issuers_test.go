package integration

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"kalamlog.dev/kalam/internal/config"
)

const issuerSecret = "a secret of the tests, long enough for each HMAC that there is: 64"

// issuerCase is a setting of [auth.NAME], and a token for which it makes the difference.
type issuerCase struct {
	name   string // of the setting
	change func(*config.Issuer)
	claims map[string]any
	key    any // default issuerSecret, which each issuer has that has no other key
	want   string
}

// TestIssuerSettings runs a server that believes many issuers. Each has one setting of its own, and
// a user of it asks who it is. A new setting needs a case here.
func TestIssuerSettings(t *testing.T) {
	t.Parallel()
	cases := issuerCases(t)
	c := testConfig(t.TempDir())
	c.Issuers = make(map[string]config.Issuer)
	for _, one := range cases {
		i := config.DefaultIssuer()
		i.Issuer = "https://" + one.name + ".example"
		if one.key == nil {
			i.Secret = issuerSecret
		} else {
			i.UserPrefix = "own:" + one.name + ":" // issuers with other keys have other users
		}
		one.change(&i)
		c.Issuers[one.name] = i
	}
	s := start(t, c)
	s.sql(`CREATE ROLE editor; CREATE ROLE viewer; CREATE ROLE bypass BYPASSRLS;
		CREATE USER kim PASSWORD 'x'; CREATE USER job; CREATE TOKEN FOR job; ALTER USER kim NOLOGIN; ALTER USER job NOLOGIN`)
	for _, one := range cases {
		t.Run(one.name, func(t *testing.T) {
			s.t = t
			s.want(s.body(http.MethodGet, "/v1/auth/me", "", "Authorization", "Bearer "+issuedToken(t, one)), one.want)
		})
	}
	s.t = t
	if shown := s.sql(`SELECT name, value FROM system.settings`); strings.Contains(shown, issuerSecret) || !strings.Contains(shown, "auth.role_claim.issuer") {
		t.Errorf("system.settings shows\n%s", shown)
	}
	if strings.Contains(s.output.String(), issuerSecret) {
		t.Error("the log has a secret")
	}
	for _, k := range (config.Config{Issuers: map[string]config.Issuer{"x": {}}}).Keys() {
		if name, ok := strings.CutPrefix(k.Name, "auth.x."); ok && c.Issuers[name].UserClaim == "" {
			t.Errorf("no case shows what %s changes", k.Name)
		}
	}
	s.stop()
}

func issuerCases(t *testing.T) []issuerCase {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.MarshalPKIXPublicKey(private.Public())
	if err != nil {
		t.Fatal(err)
	}
	public := string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}))
	keys := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{KeyID: "1", Key: private.Public()}}})
	}))
	t.Cleanup(keys.Close)
	file := func(text string) string {
		path := filepath.Join(t.TempDir(), "key")
		if err := os.WriteFile(path, []byte(text+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	const ann, own = `"user":"ann"`, `"user":"own:`
	everyRole := map[string]any{"group": []string{"kim", "job", "editor", "bypass", "viewer"}}
	return []issuerCase{
		{"issuer", func(i *config.Issuer) { i.Issuer = "me" }, map[string]any{"iss": "me"}, nil, ann},
		{"audience", func(i *config.Issuer) { i.Audience = []string{"kalam"} }, map[string]any{"aud": "kalam"}, nil, ann},
		{"authorized_parties", func(i *config.Issuer) { i.AuthorizedParties = []string{"web"} }, nil, nil, "auth.authorized_parties.authorized_parties"},
		{"secret", func(*config.Issuer) {}, nil, nil, ann},
		{"secret_file", func(i *config.Issuer) { i.SecretFile = file(issuerSecret) }, nil, []byte(issuerSecret), own},
		{"public_key", func(i *config.Issuer) { i.PublicKey = public }, nil, private, own},
		{"public_key_file", func(i *config.Issuer) { i.PublicKeyFile = file(public) }, nil, private, own},
		{"jwks", func(i *config.Issuer) { i.JWKS = keys.URL }, nil, private, own},
		{"algorithms", func(i *config.Issuer) { i.Algorithms = []string{"HS512"} }, nil, nil, "its issuer has no key for the token"},
		{"user_claim", func(i *config.Issuer) { i.UserClaim = "email" }, map[string]any{"email": "ann@shop.example"}, nil, `"user":"ann@shop.example"`},
		{"user_prefix", func(i *config.Issuer) { i.UserPrefix = "shop/" }, nil, nil, `"user":"shop/ann"`},
		{"role_claim", func(i *config.Issuer) { i.RoleClaim = "group" }, map[string]any{"group": "editor"}, nil, `"role":"editor"`},
		{"roles", func(i *config.Issuer) { i.RoleClaim, i.Roles = "group", []string{"bypass"} }, everyRole, nil, `"role":"bypass","foreign"`},
		{"unlisted", func(i *config.Issuer) { i.RoleClaim = "group" }, everyRole, nil, `"roles":["editor","viewer"]`},
		{"role", func(i *config.Issuer) { i.Role = "editor" }, nil, nil, `"role":"editor"`},
		{"skew", func(i *config.Issuer) { i.Skew = 0 }, map[string]any{"exp": time.Now().Add(-30 * time.Second).Unix()}, nil, "the token has expired"},
	}
}

func issuedToken(t *testing.T, c issuerCase) string {
	t.Helper()
	claims := map[string]any{"iss": "https://" + c.name + ".example", "sub": "ann", "exp": time.Now().Add(time.Hour).Unix()}
	maps.Copy(claims, c.claims)
	by := jose.SigningKey{Algorithm: jose.HS256, Key: []byte(issuerSecret)}
	if private, ok := c.key.(*ecdsa.PrivateKey); ok {
		by = jose.SigningKey{Algorithm: jose.ES256, Key: private}
	}
	payload, err := json.Marshal(claims)
	if err != nil {
		t.Fatal(err)
	}
	signer, err := jose.NewSigner(by, nil)
	if err != nil {
		t.Fatal(err)
	}
	signed, err := signer.Sign(payload)
	if err != nil {
		t.Fatal(err)
	}
	token, err := signed.CompactSerialize()
	if err != nil {
		t.Fatal(err)
	}
	return token
}
