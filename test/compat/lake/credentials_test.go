package lake

import (
	"encoding/base64"
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"kalamlog.dev/kalam/api/wire"
)

func basic(user, password string) []string {
	return []string{"Authorization", "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))}
}

func bearer(token string) []string { return []string{"Authorization", "Bearer " + token} }

// session calls a route under /v1/auth.
func (s *server) session(route, body string) (session wire.Session) {
	s.t.Helper()
	reply, err := http.Post(s.URL+"/v1/auth/"+route, "application/json", strings.NewReader(body))
	must(s.t, err)
	defer reply.Body.Close()
	if reply.StatusCode != http.StatusNoContent {
		must(s.t, json.NewDecoder(reply.Body).Decode(&session))
	}
	if reply.StatusCode >= http.StatusBadRequest {
		s.t.Fatalf("%s: status %d", route, reply.StatusCode)
	}
	return session
}

func TestFileCredentialsEndWithTheirOrigin(t *testing.T) {
	t.Parallel()
	s := start(t, t.TempDir(), "KALAM_SESSIONS_ENABLED=true")
	const create, signIn = "CREATE USER kim PASSWORD 'first-one'; GRANT SELECT ON app.t TO kim", `{"user": "kim", "password": "first-one"}`
	s.job("CREATE SCHEMA app; " + twoRows)
	s.sql(create)
	load := func(header []string) snapshot {
		current := s.load("app.t", header...)
		s.files(current)
		return current
	}
	ended := func(all ...snapshot) {
		t.Helper()
		for _, old := range all {
			s.request(http.StatusForbidden, "GET "+old.List, old.credentials...)
		}
	}
	session := s.session("signin", signIn)
	signedOut, bySession := load(bearer(session.Token)), load(bearer(s.session("signin", signIn).Token))
	byPassword, byToken := load(basic("kim", "first-one")), load(bearer(s.sql("CREATE TOKEN 'lake' FOR kim")["token"]))

	s.session("signout", `{"refresh_token": "`+session.RefreshToken+`"}`)
	ended(signedOut)
	s.crash()
	s.files(bySession)
	s.files(byPassword)

	s.sql("ALTER USER kim PASSWORD 'second-one'")
	ended(bySession, byPassword)
	s.files(byToken)
	second := load(basic("kim", "second-one"))

	s.sql("REVOKE SELECT ON app.t FROM kim; DROP USER kim; " + create)
	ended(byPassword, second, byToken)

	open := load(nil)
	s.sql("ALTER USER root PASSWORD 'third-one'")
	ended(open)
}
