package jwt

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/service/auth"
)

func TestEachKindOfKey(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name       string
		settings   config.Issuer
		private    any
		algorithms []jose.SignatureAlgorithm
	}{
		{"secret", config.Issuer{Secret: secret}, []byte(secret), hmacs},
		{"RSA", config.Issuer{PublicKey: pemOf(rsaKey().Public())}, rsaKey(), ofRSA},
		{"elliptic curve", config.Issuer{PublicKey: pemOf(ecKey().Public())}, ecKey(), []jose.SignatureAlgorithm{jose.ES256}},
		{"Edwards curve", config.Issuer{PublicKey: pemOf(edKey().Public())}, edKey(), []jose.SignatureAlgorithm{jose.EdDSA}},
	} {
		v := open(t, c.settings, Options{})
		for _, a := range c.algorithms {
			t.Run(fmt.Sprint(c.name, "/", a), func(t *testing.T) {
				token := sign(t, a, c.private, "", bob(nil))
				checkGood(t, v, token, "bob")
				checkGood(t, v, sign(t, a, c.private, "some id", bob(nil)), "bob")
				checkRefused(t, v, token[:strings.LastIndexByte(token, '.')]+".AAAA", "the token's signature is wrong")
			})
		}
	}
}

// TestConfusedAlgorithms signs with what everybody knows: nothing, or a public key.
func TestConfusedAlgorithms(t *testing.T) {
	t.Parallel()
	text := pemOf(rsaKey().Public())
	file := filepath.Join(t.TempDir(), "key.pem")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	v := open(t, config.Issuer{PublicKeyFile: file}, Options{})
	checkGood(t, v, sign(t, jose.RS256, rsaKey(), "", bob(nil)), "bob")
	for _, known := range []string{text, strings.TrimSpace(text)} {
		checkRefused(t, v, sign(t, jose.HS256, []byte(known), "", bob(nil)), "its issuer has no key for the token")
	}
	payload := base64.RawURLEncoding.EncodeToString([]byte(`{"iss":"https://id.example","sub":"bob","exp":9999999999}`))
	for _, header := range []string{`{"alg":"none"}`, `{"alg":"None"}`, `{"alg":""}`, `{}`} {
		checkRefused(t, v, base64.RawURLEncoding.EncodeToString([]byte(header))+"."+payload+".", "which is not accepted")
	}

	other := must(rsa.GenerateKey(rand.Reader, 2048))
	embedded, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.RS256, Key: other}, &jose.SignerOptions{EmbedJWK: true})
	if err != nil {
		t.Fatal(err)
	}
	token := must(must(embedded.Sign([]byte(`{"iss":"https://id.example","sub":"bob","exp":9999999999}`))).CompactSerialize())
	checkRefused(t, v, token, "the token's signature is wrong")
}

func TestAlgorithmsOfTheSettings(t *testing.T) {
	t.Parallel()
	v := open(t, config.Issuer{PublicKey: pemOf(rsaKey().Public()) + pemOf(ecKey().Public()), Algorithms: []string{"RS512"}}, Options{})
	checkGood(t, v, sign(t, jose.RS512, rsaKey(), "", bob(nil)), "bob")
	checkRefused(t, v, sign(t, jose.RS256, rsaKey(), "", bob(nil)), "no key for the token")
	checkRefused(t, v, sign(t, jose.ES256, ecKey(), "", bob(nil)), "no key for the token")
}

// TestIssuersHaveTheirOwnUsers makes sure that an issuer without a prefix cannot name the users of one
// that has some.
func TestIssuersHaveTheirOwnUsers(t *testing.T) {
	t.Parallel()
	usual := config.DefaultIssuer()
	usual.Issuer, usual.Secret = "https://id.example", secret
	shop := usual
	shop.Issuer, shop.UserPrefix = "https://shop.example", "shop:"
	v := must(New(map[string]config.Issuer{"idp": usual, "shop": shop}, Options{}))
	t.Cleanup(func() { must(0, v.Close()) })
	checkGood(t, v, sign(t, jose.HS256, []byte(secret), "", bob(nil)), "bob")
	checkGood(t, v, sign(t, jose.HS256, []byte(secret), "", bob(claims{"iss": "https://shop.example"})), "shop:bob")
	checkRefused(t, v, sign(t, jose.HS256, []byte(secret), "", bob(claims{"sub": "shop:bob"})), "auth.idp.user_prefix")
}

func TestClaims(t *testing.T) {
	t.Parallel()
	now := time.Now()
	v := open(t, config.Issuer{Secret: secret, Audience: []string{"kalam", "other"}, AuthorizedParties: []string{"web"}, Skew: time.Minute}, Options{})
	for _, c := range []struct {
		name   string
		claims any
		why    string // empty: the token is good
	}{
		{"good", bob(nil), ""},
		{"for others too", bob(claims{"aud": []string{"x", "other"}}), ""},
		{"for others", bob(claims{"aud": "x"}), `not for this server but for ["x"]`},
		{"for nobody", bob(claims{"aud": nil}), "auth.idp.audience"},
		{"of another client", bob(claims{"azp": "mobile"}), "auth.idp.authorized_parties"},
		{"expired", bob(claims{"exp": now.Add(-time.Hour).Unix()}), "has expired"},
		{"expired by another clock", bob(claims{"exp": now.Add(-30 * time.Second).Unix()}), ""},
		{"for ever", bob(claims{"exp": nil}), "lacks the claim exp"},
		{"for ages", bob(claims{"exp": 1e15}), "not a time in seconds"},
		{"later", bob(claims{"nbf": now.Add(time.Hour).Unix()}), "is not valid yet"},
		{"now by another clock", bob(claims{"nbf": now.Add(30 * time.Second).Unix()}), ""},
		{"of nobody", bob(claims{"sub": nil}), "auth.idp.user_claim"},
		{"of an empty name", bob(claims{"sub": ""}), "names no user"},
		{"of a list", bob(claims{"sub": []string{"bob"}}), "one of them is malformed"},
		{"of a strange name", bob(claims{"sub": "b\x00b"}), "control characters"},
		{"of a long name", bob(claims{"sub": strings.Repeat("b", 600)}), "more than 512 bytes"},
		{"of another issuer", bob(claims{"iss": "https://id.example/"}), `the issuer "https://id.example/", which this server does not know`},
		{"of no issuer", bob(claims{"iss": nil}), "does not say who has issued it"},
		{"two names", `{"iss":"https://id.example","sub":"ann","sub":"bob","exp":9999999999,"aud":"kalam","azp":"web"}`, "not a JSON object"},
		{"two names below", `{"iss":"https://id.example","sub":"bob","a":{"b":1,"b":2},"exp":9999999999,"aud":"kalam","azp":"web"}`, "not a JSON object"},
		{"a list of claims", `[]`, "not a JSON object"},
		{"null", `null`, "does not say who has issued it"},
		{"text for a number", bob(claims{"exp": "tomorrow"}), "one of them is malformed"},
		{"no text", "\xff", "not a JSON object"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if m, ok := c.claims.(claims); ok {
				for name, value := range (claims{"aud": "kalam", "azp": "web"}) {
					if _, ok := m[name]; !ok && c.name != "for nobody" {
						m[name] = value
					}
				}
			}
			token := sign(t, jose.HS256, []byte(secret), "", c.claims)
			if c.why == "" {
				checkGood(t, v, token, "bob")
			} else {
				checkRefused(t, v, token, c.why)
			}
		})
	}
}

func TestNoToken(t *testing.T) {
	t.Parallel()
	v := open(t, config.Issuer{Secret: secret}, Options{})
	for _, text := range []string{"", "x", "..", "a.b.c", "a.b.c.d.e", `{"payload":""}`, strings.Repeat("a", largestToken+1)} {
		checkRefused(t, v, text, "the token")
	}
	checkRefused(t, v, sign(t, jose.HS256, []byte(secret), "", bob(claims{"aud": "somebody"})), `not for this server but for ["somebody"]`)
}

// TestForeign: what a token says of its bearer, by the settings.
func TestForeign(t *testing.T) {
	t.Parallel()
	exists := func(role string, listed bool) bool {
		return role == "editor" || role == "guest" || role == "bypass" && listed
	}
	for _, c := range []struct {
		name     string
		settings config.Issuer
		claims   claims
		want     auth.Foreign
	}{
		{"defaults", config.Issuer{}, nil, auth.Foreign{Name: "bob"}},
		{"a number", config.Issuer{UserClaim: "uid"}, claims{"uid": 9007199254740993}, auth.Foreign{Name: "9007199254740993"}},
		{"a prefix", config.Issuer{UserPrefix: "shop:"}, nil, auth.Foreign{Name: "shop:bob"}},
		{"a claim with dots", config.Issuer{RoleClaim: "https://a.example/role"}, claims{"https://a.example/role": "editor"}, auth.Foreign{Name: "bob", Role: "editor"}},
		{
			"all roles that exist",
			config.Issuer{RoleClaim: "$.realm_access.roles"},
			claims{"realm_access": claims{"roles": []string{"offline_access", "editor", "guest"}}},
			auth.Foreign{Name: "bob", Role: "editor:guest"},
		},
		{"a dotted path", config.Issuer{RoleClaim: "app.roles"}, claims{"app": claims{"roles": []string{"editor"}}}, auth.Foreign{Name: "bob", Role: "editor"}},
		{"a dotted path to the user", config.Issuer{UserClaim: "app.id"}, claims{"app": claims{"id": "u1"}}, auth.Foreign{Name: "u1"}},
		{"a role that must be listed", config.Issuer{RoleClaim: "r"}, claims{"r": "bypass"}, auth.Foreign{Name: "bob"}},
		{"listed roles", config.Issuer{RoleClaim: "r", Roles: []string{"bypass"}}, claims{"r": []string{"editor", "bypass"}}, auth.Foreign{Name: "bob", Role: "bypass"}},
		{"no default beside a role", config.Issuer{RoleClaim: "r", Role: "guest"}, claims{"r": "editor"}, auth.Foreign{Name: "bob", Role: "editor"}},
		{"two roles in one name", config.Issuer{RoleClaim: "r"}, claims{"r": "editor:bypass"}, auth.Foreign{Name: "bob"}},
		{"a role for all", config.Issuer{RoleClaim: "role", Role: "guest"}, nil, auth.Foreign{Name: "bob", Role: "guest"}},
		{"a role that is not there", config.Issuer{RoleClaim: "role"}, claims{"role": "boss"}, auth.Foreign{Name: "bob"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.settings.Secret = secret
			all := bob(c.claims)
			v := open(t, c.settings, Options{IsRole: exists})
			got, err := v.Verify(t.Context(), sign(t, jose.HS256, []byte(secret), "", all))
			if err != nil {
				t.Fatal(err)
			}
			if !strings.Contains(got.Claims, `"iss":"https://id.example"`) || got.Expires != (all["exp"].(int64)+60)*1e6 {
				t.Errorf("claims %s, expires %d", got.Claims, got.Expires)
			}
			got.Claims, got.Expires = "", 0
			if got != c.want {
				t.Errorf("got %+v, want %+v", got, c.want)
			}
		})
	}
}

// TestRememberedTokens: a token that was good expires all the same, and its role is looked up again.
func TestRememberedTokens(t *testing.T) {
	t.Parallel()
	then, exists := clock.NewManual(time.Now().Add(-time.Hour)), false
	v := open(t, config.Issuer{Secret: secret, Role: "new"}, Options{Clock: then, IsRole: func(string, bool) bool { return exists }})
	token := sign(t, jose.HS256, []byte(secret), "", bob(claims{"exp": time.Now().Add(-30 * time.Minute).Unix()}))
	checkGood(t, v, token, "bob")
	exists = true
	if f, err := v.Verify(t.Context(), token); err != nil || f.Role != "new" {
		t.Errorf("got %+v, %v", f, err)
	}
	then.Move(time.Hour)
	checkRefused(t, v, token, "has expired")
}

func TestTokensForOtherPurposes(t *testing.T) {
	t.Parallel()
	v := open(t, config.Issuer{Secret: secret}, Options{})
	typed := func(mediaType jose.ContentType, c claims) string {
		signer := must(jose.NewSigner(jose.SigningKey{Algorithm: jose.HS256, Key: []byte(secret)}, (&jose.SignerOptions{}).WithType(mediaType)))
		return must(must(signer.Sign(must(json.Marshal(bob(c))))).CompactSerialize())
	}
	for _, mediaType := range []jose.ContentType{"JWT", "at+jwt", "application/AT+JWT"} {
		checkGood(t, v, typed(mediaType, claims{"typ": "Bearer"}), "bob")
	}
	for _, mediaType := range []jose.ContentType{"logout+jwt", "application/secevent+jwt", "DPoP+JWT"} {
		checkRefused(t, v, typed(mediaType, nil), "not an access token")
	}
	checkRefused(t, v, typed("JWT", claims{"typ": "Refresh"}), "not an access token")
	checkRefused(t, v, typed("JWT", claims{"events": claims{"http://schemas.openid.net/event/backchannel-logout": claims{}}}), "logout")
	checkRefused(t, v, typed("JWT", claims{"cnf": claims{"jkt": "x"}}), "bound to a key")
	checkRefused(t, v, typed("JWT", claims{"exp": time.Now().UnixMilli()}), "not a time in seconds")
	f := must(v.Verify(t.Context(), typed("JWT", claims{"exp": latest})))
	if _, err := time.UnixMicro(f.Expires).UTC().MarshalJSON(); err != nil {
		t.Error(err)
	}
}

func TestSettingsThatAreWrong(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	short := filepath.Join(dir, "secret")
	if err := os.WriteFile(short, []byte("short\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	small := must(rsa.GenerateKey(rand.Reader, 1024)).Public()
	for _, c := range []struct {
		settings config.Issuer
		want     string
	}{
		{config.Issuer{Secret: "hunter2"}, "auth.idp.secret: it has 7 bytes"},
		{config.Issuer{SecretFile: short}, "auth.idp.secret_file: it has 5 bytes"},
		{config.Issuer{SecretFile: filepath.Join(dir, "none")}, "auth.idp.secret_file: open"},
		{config.Issuer{Secret: secret, SecretFile: short}, "auth.idp.secret: secret_file is set too"},
		{config.Issuer{Secret: pemOf(rsaKey().Public())}, "auth.idp.secret: this is a key in PEM"},
		{config.Issuer{PublicKey: "x"}, "auth.idp.public_key: there is no PEM block"},
		{config.Issuer{PublicKey: pemOf(small)}, "auth.idp.public_key: an RSA key of 1024 bits"},
		{config.Issuer{PublicKey: "-----BEGIN PRIVATE KEY-----\n-----END PRIVATE KEY-----\n"}, "want a PUBLIC KEY"},
		{config.Issuer{JWKS: "http://id.example/keys"}, "auth.idp.jwks: http://id.example could be read and changed"},
		{config.Issuer{JWKS: "https://me:hunter2@id.example/keys"}, "auth.idp.jwks: the URL has a user or password"},
		{config.Issuer{JWKS: "id.example"}, "auth.idp.jwks: not a URL"},
		{config.Issuer{Issuer: "me"}, "auth.idp: it has no secret, public_key or jwks"},
		{config.Issuer{Algorithms: []string{"none"}}, `auth.idp.algorithms: "none" is not one of`},
		{config.Issuer{Secret: secret, Algorithms: []string{"RS256"}}, "auth.idp.algorithms: no key of the issuer is for these"},
		{config.Issuer{Secret: secret, RoleClaim: "$.a["}, "auth.idp.role_claim: "},
	} {
		c.settings.UserClaim = "sub"
		v, err := New(map[string]config.Issuer{"idp": c.settings}, Options{Transport: &site{}})
		if err == nil {
			v.Close()
		}
		if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("err = %v, want %s", err, c.want)
		}
	}
}

func FuzzVerify(f *testing.F) {
	v := open(f, config.Issuer{Secret: secret, PublicKey: pemOf(edKey().Public())}, Options{})
	f.Add(sign(f, jose.HS256, []byte(secret), "1", bob(nil)))
	f.Add(sign(f, jose.EdDSA, edKey(), "", bob(claims{"aud": []string{"a"}})))
	f.Fuzz(func(t *testing.T, token string) {
		if foreign, err := v.Verify(t.Context(), token); err == nil && foreign.Name != "bob" {
			t.Errorf("%q is a token of %+v", token, foreign)
		}
	})
}

func FuzzKeys(f *testing.F) {
	f.Add(setOf(map[string]crypto.PublicKey{"1": rsaKey().Public(), "2": ecKey().Public(), "3": edKey().Public()}))
	f.Add([]byte(`{"1":"-----BEGIN CERTIFICATE-----"}`))
	f.Fuzz(func(t *testing.T, document []byte) {
		s, err := parseKeys(document)
		if err == nil && len(s.keys) > mostKeys {
			t.Errorf("%q has too many keys", document)
		}
	})
}
