package integration

import (
	"net/http"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

func TestSignUpWithAddresses(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	c := testConfig(t.TempDir())
	c.Sessions.SignupRole = "authenticated"
	s := start(t, c)
	s.sql(`CREATE TABLE notes (owner TEXT PRIMARY KEY DEFAULT current_user_id()); GRANT SELECT, INSERT ON notes TO authenticated;
		CREATE POLICY p ON notes USING (owner = current_user_id())`)
	const pat, oneil = "pat@example.com", "pat.o'neil@example.com"
	for i, address := range []string{pat, pat, pat, oneil, "jos\u00e9=1@m\u00fcnchen.example", strings.Repeat("a", 64) + "@example.com"} {
		id := s.startSession("signup", " "+address+" ").User
		session := s.startSession("signin", strings.ToUpper(address)+" ")
		if session.User != id || (id == address) != (i == 0) {
			t.Errorf("%s signs up as %s and in as %s", address, id, session.User)
		}
		s.want(s.body(http.MethodPost, "/v1/sql", `{"sql": "INSERT INTO notes DEFAULT VALUES; SELECT count(*) FROM notes"}`,
			"Authorization", "Bearer "+session.Token), `"rows":[[1]]`)
		s.want(s.authenticate("signup", address, goodPassword), "is not available")
		name := address
		if len(name) > 63 { // too long for an identifier
			name = id
		}
		s.want(s.statement(`CREATE USER "`+name+`"`), "duplicate_role")
		s.sql(`CREATE USER IF NOT EXISTS "` + name + `"; REVOKE authenticated FROM "` + name + `"`)
		s.sql(`ALTER USER "` + name + `" NOLOGIN; DROP USER "` + name + `"`)
		s.want(s.body(http.MethodPost, "/v1/auth/token", `{"user": "`+id+`"}`), "anyone could sign up")
	}
	for _, foreign := range []string{"app|" + pat, oneil} {
		s.want(s.body(http.MethodPost, "/v1/auth/token", `{"user": "`+foreign+`"}`), `"token"`)
	}
}

func TestAccessFormsWaitForAllNodes(t *testing.T) {
	t.Parallel()
	c := testConfig(t.TempDir())
	c.Sessions.SignupRole, c.Cluster.MaxFeatureVersion = "authenticated", int(feature.Safeguards-1)
	s := start(t, c)
	s.sql(`CREATE TABLE t (id INT PRIMARY KEY); GRANT ALL ON t TO public; REVOKE ALL ON t FROM public`)
	const defaults, private = `ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO public`, `ALTER TABLE t SET (private_history = true)`
	for _, sql := range []string{defaults, private, `GRANT HISTORY ON t TO public`} {
		s.want(s.statement(sql), "needs feature version")
	}
	s.want(s.authenticate("signup", "a=b@example.com", goodPassword), "needs feature version")
	s.stop()

	c.Cluster.MaxFeatureVersion = 0
	s = start(t, c)
	s.sql(defaults + ";" + private + `; GRANT SELECT ON t TO public; CREATE USER ann`)
	s.stop()

	s = start(t, c)
	s.sql(`CREATE TABLE u (id INT PRIMARY KEY)`)
	s.wantAnswer(executeAs("ann", `SELECT count(*) FROM t, u`), "[[0]]")
	s.wantAnswer(executeAs("ann", `FROM CHANGES(t)`), "forbidden")
}
