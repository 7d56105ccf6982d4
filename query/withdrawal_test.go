package query

import (
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
)

func TestRevokeOnAllTablesReachesSingleGrants(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec(`CREATE USER kim; CREATE SCHEMA z; CREATE TABLE z.t (id INT PRIMARY KEY); CREATE TABLE z.c (id INT PRIMARY KEY);
		CREATE TABLE z.own (id INT PRIMARY KEY); ALTER TABLE z.own OWNER TO kim; CREATE VIEW z.v AS SELECT 1 AS n;
		CREATE SCHEMA y; CREATE TABLE y.t (id INT PRIMARY KEY);
		GRANT ALL ON z.t, z.v, y.t TO kim; GRANT SELECT (id) ON z.c TO kim; GRANT SELECT, CREATE ON SCHEMA z TO kim;
		REVOKE SELECT ON ALL TABLES IN SCHEMA z FROM kim`)
	expect := func(allowed map[string]bool) {
		t.Helper()
		for sql, want := range allowed {
			err := s.Run(as("kim"), Request{SQL: sql}, &collect{})
			if (err == nil) != want {
				t.Errorf("%s: %v", sql, err)
			}
		}
	}
	expect(map[string]bool{"TABLE z.t": false, "TABLE z.c": false, "TABLE z.v": false, "INSERT INTO z.t VALUES (1)": true})
	s.exec("REVOKE ALL ON ALL TABLES IN SCHEMA z FROM kim")
	expect(map[string]bool{"INSERT INTO z.t VALUES (2)": false, "TABLE z.own": true, "TABLE y.t": true})
}

func TestValidUntilEndsARequestInProgress(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec("CREATE USER kim VALID UNTIL '2200-01-01'")
	kim, err := s.state.Catalog().Rights().Caller("kim", identity.Login{}, 0)
	s.must(err)
	s.must(s.CheckCaller(&kim))
	s.exec("ALTER USER kim VALID UNTIL '2000-01-01'")
	if err := s.CheckCaller(&kim); !problem.Is(err, problem.Unauthorized) {
		t.Error(err)
	}
}

func TestRoleWithTheNameOfAUserWhoHasRows(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec("CREATE TABLE ut (id INT PRIMARY KEY) WITH (type = 'user')")
	s.must(s.Run(as("lee"), Request{SQL: "INSERT INTO ut VALUES (1)"}, &collect{}))
	if _, err := s.run("CREATE ROLE lee"); !problem.Is(err, problem.DependentObjects) {
		t.Error(err)
	}
	for name, want := range map[string]int{"lee": 1, "kim": 0} {
		if got := s.exec("CREATE USER " + name).summary.Warnings; len(got) != want {
			t.Errorf("%s: %q", name, got)
		}
	}
}

func TestMistakenSecretsAreRefused(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	made := s.exec("CREATE USER kim; CREATE TOKEN 't' FOR kim").rows[0]
	_, err := s.run("DROP TOKEN IF EXISTS '" + made[0] + "'")
	if p := problem.As(err); p == nil || !strings.HasSuffix(p.Hint, made[1]) || strings.Contains(err.Error(), made[0]) {
		t.Errorf("a whole token: %v", err)
	}
	if _, err := s.run("ALTER USER kim PASSWORD 'md5" + strings.Repeat("0a", 16) + "'"); !problem.Is(err, problem.Unsupported) {
		t.Errorf("an MD5 hash: %v", err)
	}
}
