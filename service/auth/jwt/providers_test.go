package jwt

import (
	"crypto/rand"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"maps"
	"math/big"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"

	"kalamlog.dev/kalam/internal/config"
)

// provider is an identity provider as its documentation shows it: where its keys are, what they
// look like, and what its tokens say.
type provider struct {
	name      string
	settings  config.Issuer
	pages     map[string]string
	algorithm jose.SignatureAlgorithm
	key       any
	id        string
	claims    string // without the times
	user      string
	role      string
	readable  map[string]any // claims by the path that jwt() takes
}

// TestProviders signs users in with tokens in the form that the large providers give them. The keys
// are of the test.
func TestProviders(t *testing.T) {
	certificate := selfSigned()
	for _, p := range []provider{keycloak(certificate), auth0(certificate), supabase(), supabaseBefore(), firebase(certificate), clerk()} {
		t.Run(p.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &site{}
				s.publish(p.pages)
				v := open(t, p.settings, Options{Transport: s, IsRole: func(role string, _ bool) bool { return role == "editor" || role == "authenticated" }})
				var all claims
				if err := json.Unmarshal([]byte(p.claims), &all); err != nil {
					t.Fatal(err)
				}
				now := time.Now()
				maps.Copy(all, claims{"iat": now.Unix(), "nbf": now.Unix(), "exp": now.Add(time.Minute).Unix()})
				f, err := v.Verify(t.Context(), sign(t, p.algorithm, p.key, p.id, all))
				if err != nil || f.Name != p.user || f.Role != p.role {
					t.Fatalf("got %+v, %v; want the user %s with the role %q", f, err, p.user, p.role)
				}
				for path, want := range p.readable {
					if got, err := claimOf(f.Claims, path); err != nil || fmt.Sprint(got) != fmt.Sprint(want) {
						t.Errorf("%s is %v, %v; want %v", path, got, err, want)
					}
				}
			})
		})
	}
}

// selfSigned returns a certificate of rsaKey, as providers publish it beside the key.
func selfSigned() *x509.Certificate {
	about := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "shop"}, NotAfter: time.Now().Add(time.Hour)}
	return must(x509.ParseCertificate(must(x509.CreateCertificate(rand.Reader, about, about, rsaKey().Public(), rsaKey()))))
}

// jwk returns a public key as JSON, with fields that a provider adds.
func jwk(k jose.JSONWebKey, more map[string]any) map[string]any {
	if len(k.Certificates) > 0 {
		one, two := sha1.Sum(k.Certificates[0].Raw), sha256.Sum256(k.Certificates[0].Raw)
		k.CertificateThumbprintSHA1, k.CertificateThumbprintSHA256 = one[:], two[:]
	}
	var fields map[string]any
	if err := json.Unmarshal(must(json.Marshal(k)), &fields); err != nil {
		panic(err)
	}
	maps.Copy(fields, more)
	return fields
}

func document(fields map[string]any) string { return string(must(json.Marshal(fields))) }

// https://www.keycloak.org/securing-apps/oidc-layers
func keycloak(c *x509.Certificate) provider {
	const issuer = "https://sso.example/realms/shop"
	public := rsaKey().Public()
	return provider{
		name:     "Keycloak",
		settings: config.Issuer{Issuer: issuer, Audience: []string{"kalam"}, RoleClaim: "$.realm_access.roles"},
		pages: map[string]string{
			issuer + "/.well-known/openid-configuration": document(map[string]any{
				"issuer": issuer, "token_endpoint": issuer + "/protocol/openid-connect/token", "jwks_uri": issuer + "/protocol/openid-connect/certs",
				"id_token_signing_alg_values_supported": []string{"PS384", "RS384", "EdDSA", "ES384", "HS256", "RS256"},
			}),
			issuer + "/protocol/openid-connect/certs": document(map[string]any{"keys": []any{
				jwk(jose.JSONWebKey{KeyID: "e1", Key: public, Algorithm: "RSA-OAEP", Use: "enc", Certificates: []*x509.Certificate{c}}, nil),
				jwk(jose.JSONWebKey{KeyID: "s1", Key: public, Algorithm: "RS256", Use: "sig", Certificates: []*x509.Certificate{c}}, nil),
			}}),
		},
		algorithm: jose.RS256, key: rsaKey(), id: "s1",
		claims: `{"jti":"onrtac:8a1b1b4e-5d0c-4a3e-9f57-0d3c1c0f9b11","iss":"https://sso.example/realms/shop","aud":["kalam","account"],
			"sub":"f1c4f64e-2c0c-4cda-8c9f-9f3f8f3a2b0e","typ":"Bearer","azp":"web","sid":"4c0a3a8a-3a47-4f2f-8e89-9e5f9b0a0a0a","acr":"1",
			"allowed-origins":["https://shop.example"],"realm_access":{"roles":["default-roles-shop","offline_access","editor","uma_authorization"]},
			"resource_access":{"account":{"roles":["manage-account","view-profile"]}},"scope":"email profile","email_verified":true,
			"name":"Ann Lee","preferred_username":"ann","given_name":"Ann","family_name":"Lee","email":"ann@shop.example"}`,
		user: "f1c4f64e-2c0c-4cda-8c9f-9f3f8f3a2b0e", role: "editor",
		readable: map[string]any{"preferred_username": "ann", "$.resource_access.account.roles[0]": "manage-account"},
	}
}

// https://auth0.com/docs/secure/tokens/access-tokens/access-token-profiles
func auth0(c *x509.Certificate) provider {
	const issuer = "https://shop.eu.auth0.com/"
	return provider{
		name:     "Auth0",
		settings: config.Issuer{Issuer: issuer, Audience: []string{"https://kalam.shop.example"}, RoleClaim: "https://shop.example/roles"},
		pages: map[string]string{
			issuer + ".well-known/openid-configuration": document(map[string]any{"issuer": issuer, "jwks_uri": issuer + ".well-known/jwks.json"}),
			issuer + ".well-known/jwks.json": document(map[string]any{"keys": []any{
				jwk(jose.JSONWebKey{KeyID: "NjVBRjY5MDlCMUIwNzU4RTA2QzZFMDQ4QzQ2MDAyQjVDNjk1RTM2Qg", Key: rsaKey().Public(), Algorithm: "RS256", Use: "sig", Certificates: []*x509.Certificate{c}}, nil),
			}}),
		},
		algorithm: jose.RS256, key: rsaKey(), id: "NjVBRjY5MDlCMUIwNzU4RTA2QzZFMDQ4QzQ2MDAyQjVDNjk1RTM2Qg",
		claims: `{"iss":"https://shop.eu.auth0.com/","sub":"auth0|6553da60a54af58e29493993","aud":["https://kalam.shop.example","https://shop.eu.auth0.com/userinfo"],
			"azp":"K1AUPhZq8mRi0Q0pjhkfu1D7y6KjDQja","scope":"openid profile read:messages","permissions":["read:messages"],"https://shop.example/roles":["editor"]}`,
		user: "auth0|6553da60a54af58e29493993", role: "editor",
		readable: map[string]any{"$.permissions[0]": "read:messages", "https://shop.example/roles": []string{"editor"}},
	}
}

// https://supabase.com/docs/guides/auth/jwt-fields, with its signing keys of today.
func supabase() provider {
	const issuer = "https://abcdefghijklmnopqrst.supabase.co/auth/v1"
	return provider{
		name:     "Supabase",
		settings: config.Issuer{Issuer: issuer, JWKS: issuer + "/.well-known/jwks.json", Audience: []string{"authenticated"}, RoleClaim: "role"},
		pages: map[string]string{issuer + "/.well-known/jwks.json": document(map[string]any{"keys": []any{
			jwk(jose.JSONWebKey{KeyID: "7d9a1c5e-6f2b-4b8e-9a53-2f1f0b5d7c11", Key: ecKey().Public(), Algorithm: "ES256"}, map[string]any{"ext": true, "key_ops": []string{"verify"}}),
		}})},
		algorithm: jose.ES256, key: ecKey(), id: "7d9a1c5e-6f2b-4b8e-9a53-2f1f0b5d7c11",
		claims: `{"iss":"https://abcdefghijklmnopqrst.supabase.co/auth/v1","sub":"123e4567-e89b-12d3-a456-426614174000","aud":"authenticated","email":"ann@shop.example",
			"phone":"","app_metadata":{"provider":"email","providers":["email"],"tenant":"t1"},"user_metadata":{"theme":"dark"},"role":"authenticated","aal":"aal1",
			"amr":[{"method":"password","timestamp":1640991600}],"session_id":"5f1e3c9a-0f6d-4c55-8c2b-1b1f7f1d2a33","is_anonymous":false}`,
		user: "123e4567-e89b-12d3-a456-426614174000", role: "authenticated",
		readable: map[string]any{"$.app_metadata.tenant": "t1", "is_anonymous": false, "$.amr[0].method": "password"},
	}
}

// supabaseBefore is a project with the shared secret that all projects had once.
func supabaseBefore() provider {
	p := supabase()
	p.name, p.settings.JWKS, p.settings.Secret, p.pages = "Supabase with a secret", "", secret, nil
	p.algorithm, p.key, p.id = jose.HS256, []byte(secret), ""
	return p
}

// https://firebase.google.com/docs/auth/admin/verify-id-tokens, with the certificates that it
// recommends for JWT libraries.
func firebase(c *x509.Certificate) provider {
	const keys = "https://www.googleapis.com/robot/v1/metadata/x509/securetoken@system.gserviceaccount.com"
	text := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw}))
	return provider{
		name:      "Firebase",
		settings:  config.Issuer{Issuer: "https://securetoken.google.com/shop-1234", JWKS: keys, Audience: []string{"shop-1234"}, Role: "editor"},
		pages:     map[string]string{keys: document(map[string]any{"a1b2c3d4e5f60718293a4b5c6d7e8f9012345678": text, "b1b2c3d4e5f60718293a4b5c6d7e8f9012345678": text})},
		algorithm: jose.RS256, key: rsaKey(), id: "b1b2c3d4e5f60718293a4b5c6d7e8f9012345678",
		claims: `{"iss":"https://securetoken.google.com/shop-1234","aud":"shop-1234","auth_time":1640991600,"user_id":"Xy9Zk2LmN3oPq4RsT5uVw6","sub":"Xy9Zk2LmN3oPq4RsT5uVw6",
			"email":"ann@shop.example","email_verified":true,"firebase":{"identities":{"email":["ann@shop.example"]},"sign_in_provider":"password"}}`,
		user: "Xy9Zk2LmN3oPq4RsT5uVw6", role: "editor",
		readable: map[string]any{"$.firebase.sign_in_provider": "password", "email_verified": true},
	}
}

// https://clerk.com/docs/guides/sessions/session-tokens, version 2. Its tokens have no audience.
func clerk() provider {
	const issuer = "https://clerk.shop.example"
	return provider{
		name:     "Clerk",
		settings: config.Issuer{Issuer: issuer, JWKS: issuer + "/.well-known/jwks.json", AuthorizedParties: []string{"https://shop.example"}, RoleClaim: "$.o.rol"},
		pages: map[string]string{issuer + "/.well-known/jwks.json": document(map[string]any{"keys": []any{
			jwk(jose.JSONWebKey{KeyID: "ins_2gXkJ8aV1bQ", Key: rsaKey().Public(), Algorithm: "RS256", Use: "sig"}, nil),
		}})},
		algorithm: jose.RS256, key: rsaKey(), id: "ins_2gXkJ8aV1bQ",
		claims: `{"azp":"https://shop.example","fea":"u:articles,o:billing","fva":[7,-1],"iss":"https://clerk.shop.example","pla":"u:free",
			"o":{"id":"org_123","slg":"org-slug","rol":"editor","per":"read,manage","fpm":"3"},"sid":"sess_123","sub":"user_123","sts":"active","v":2}`,
		user: "user_123", role: "editor",
		readable: map[string]any{"$.o.id": "org_123", "v": 2},
	}
}
