package integration

import (
	"encoding/base64"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

const goodPassword = "correct horse"

// authenticate sends a sign-up or sign-in request and returns the response body.
func (s *served) authenticate(action, user, password string, header ...string) string {
	body, _ := json.Marshal(wire.SignInRequest{User: user, Password: password})
	return s.body(http.MethodPost, "/v1/auth/"+action, string(body), header...)
}

func (s *served) startSession(action, user string) (session wire.Session) {
	s.t.Helper()
	body := s.authenticate(action, user, goodPassword)
	if json.Unmarshal([]byte(body), &session) != nil || session.Token == "" {
		s.t.Fatalf("%s of %s: %s", action, user, body)
	}
	return session
}

func sessionSettings() []setting {
	return []setting{
		{"sessions.enabled", "true", func(s *served) {
			s.sql(`CREATE USER ann PASSWORD 'correct horse'`)
			s.startSession("signin", "ann")
		}},
		{"sessions.idle_timeout", `"10h"`, func(s *served) {
			s.want(s.cell(`SELECT expires = created + INTERVAL '10 hours' FROM system.tokens`), "true")
		}},
		{"sessions.token_lifetime", `"5h"`, func(s *served) {
			s.want(time.Until(s.startSession("signin", "ann").Expires).Round(time.Hour).String(), "5h")
		}},
		{"sessions.address_signins", "2", func(s *served) {
			var replies string
			for range 10 {
				replies += s.authenticate("signin", "ann", goodPassword)
			}
			s.want(replies, "too many sign-in attempts")
		}},
	}
}

func signupSettings() []setting {
	return []setting{
		{"sessions.signup_role", `"authenticated"`, func(s *served) { s.startSession("signup", "ann") }},
		{"sessions.address_signups", "1", func(s *served) { s.want(s.authenticate("signup", "bob", goodPassword), "too many sign-up attempts") }},
	}
}

func TestSignUp(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	c := testConfig(t.TempDir())
	c.Sessions.SignupRole = "member"
	issuer := config.DefaultIssuer()
	issuer.Secret = strings.Repeat("s", 32)
	c.Issuers = map[string]config.Issuer{"sso": issuer}
	if err := kalamProgram.Serve(t.Context(), c, io.Discard, nil); err == nil || !strings.Contains(err.Error(), "auth.sso.user_prefix") {
		t.Errorf("an issuer without a prefix: %v", err)
	}
	issuer.UserPrefix = "sso-"
	c.Issuers["sso"] = issuer
	s := start(t, c)
	s.want(s.output.String(), "set auth.root_password before you deploy")
	s.want(s.authenticate("signup", "ann", goodPassword), "CREATE ROLE")
	s.sql(`CREATE ROLE staff IN ROLE impersonator`)
	for _, privilege := range []string{"LOGIN", "SUPERUSER", "BYPASSRLS", "IN ROLE monitor", "IN ROLE staff"} {
		s.sql(`CREATE ROLE member ` + privilege)
		s.want(s.authenticate("signup", "ann", goodPassword), "cannot be granted")
		s.sql(`DROP ROLE member`)
	}
	s.sql(`CREATE ROLE member WITH (requests = 77); CREATE USER "Kim"; CREATE USER gone; DROP USER gone;
		CREATE TABLE notes (id BIGINT PRIMARY KEY) WITH (type = 'user'); GRANT SELECT ON notes TO member;
		INSERT INTO notes (_user, id) VALUES ('former', 1)`)
	for _, name := range []string{"Root", "anonymous", "member", "kim", "Gone", "former", "sso-17"} {
		s.want(s.authenticate("signup", name, goodPassword), "is not available")
	}
	for _, name := range []string{"", " ", "a nn", "a\nnn", "a b@example.com", "\u0430nn", "\u212aim", "app:ann", `a"b`, strings.Repeat("a", 64)} {
		s.want(s.authenticate("signup", name, goodPassword), "name is not valid")
	}
	for _, password := range []string{"1234567", "Annabelle", strings.Repeat("a", 257)} {
		s.want(s.authenticate("signup", "annabelle", password), "the password must")
	}
	s.want(s.authenticate("signup", "ann", goodPassword, "X-Forwarded-For", "192.0.2.1"), "only on localhost")
	s.want(s.authenticate("signin", "ann", goodPassword, "Origin", "https://app.example", "Sec-Fetch-Site", "same-origin"), "only on localhost")
	s.want(s.body(http.MethodPost, "/v1/auth/token", `{"user": "u17"}`), "anyone could sign up")
	s.want(s.body(http.MethodPost, "/v1/auth/token", `{"user": "app:u17"}`), `"token"`)
	s.want(s.statement(`EXECUTE AS USER 'u17' (SELECT 1)`), "anyone could sign up")

	ann := s.startSession("signup", "Ann+1@Example.com")
	for sql, want := range map[string]string{
		"SELECT current_user_id(), count(*) FROM notes": `["ann+1@example.com",0]`,
		"CREATE TOKEN 'forever'":                        "forbidden",
		"ALTER USER CURRENT_USER PASSWORD 'stolen'":     "requires the current password",
	} {
		s.want(s.body(http.MethodPost, "/v1/sql", `{"sql": "`+sql+`"}`, "Authorization", "Bearer "+ann.Token), want)
	}
	s.want(s.body(http.MethodPost, "/v1/auth/refresh", `{"refresh_token": "`+ann.RefreshToken+`"}`, "Authorization", "Bearer kalam1.stale"), ann.User)
	s.want(s.cell(`SELECT limits FROM system.roles WHERE name LIKE 'ann%'`), "77")
	s.want(s.cell(`SELECT "user" FROM system.audit_log WHERE action = 'SIGN UP' AND outcome = 'done'`), ann.User)

	s.want(s.authenticate("signup", "bob", goodPassword, "Idempotency-Key", "k"), "refresh_token")
	s.want(s.authenticate("signup", "bob", goodPassword, "Idempotency-Key", "k"), "refresh_token")
	s.want(s.authenticate("signup", "bob", "another password", "Idempotency-Key", "k"), "unauthorized")
}

func TestOwnPasswordInSQL(t *testing.T) {
	t.Parallel()
	c := testConfig(t.TempDir())
	c.Sessions.SignupRole = "member"
	s := start(t, c)
	s.sql(`CREATE ROLE member; CREATE USER "Kim" PASSWORD 'correct horse'`)
	s.startSession("signup", "Annabelle")
	alter := func(user, password string) string {
		return s.body(http.MethodPost, "/v1/sql", `{"sql": "ALTER USER CURRENT_USER PASSWORD `+password+`"}`,
			"Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(user+":"+goodPassword)))
	}
	for _, password := range []string{"'short'", "'ANNABELLE'", "NULL", "'" + credential.HashOfNothing() + "'"} {
		s.want(alter("Annabelle", password), "the password must")
	}
	for user, password := range map[string]string{"Annabelle": "battery staple", "Kim": "short"} { // Kim is not a member
		alter(user, "'"+password+"'")
		s.want(s.authenticate("signin", user, password), "refresh_token")
	}
	s.sql(`ALTER USER annabelle PASSWORD 'short'`)
}
