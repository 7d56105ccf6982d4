package integration

import (
	"strings"
	"testing"
)

func TestConflictingRoleOptions(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	for options, conflict := range map[string]bool{
		"NOLOGIN LOGIN":                                   true,
		"NOSUPERUSER LOGIN SUPERUSER":                     true,
		"BYPASSRLS NOBYPASSRLS":                           true,
		"PASSWORD 'ab' PASSWORD 'ac'":                     true,
		"PASSWORD NULL PASSWORD 'ab'":                     true,
		"VALID UNTIL 'infinity' VALID UNTIL '2030-01-31'": true,
		"CONNECTION LIMIT 1 WITH (connections = 2)":       true,
		"NOLOGIN":                     false,
		"CONNECTION LIMIT -1":         false,
		"LOGIN LOGIN":                 false,
		"PASSWORD 'ab' PASSWORD 'ab'": false,
		"RESET (requests) SET (requests = 2, connections = 1)": false,
	} {
		for _, statement := range []string{"DROP USER IF EXISTS ann; CREATE USER ann ", "ALTER USER ann "} {
			_, body := inSession(s, "", statement+options)
			if strings.Contains(body, `"error"`) || strings.Contains(body, "conflicting options") != conflict {
				t.Errorf("%s%s: %s", statement, options, body)
			}
		}
	}
}

func TestAlterRoleGrantsMembership(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql(`CREATE ROLE staff; CREATE USER ann PASSWORD 'x'`)
	s.want(sqlAs(s, "ann", "", `ALTER USER ann PASSWORD 'a long password' IN ROLE staff`), "forbidden")
	s.wantAnswer(`ALTER USER ann IN ROLE nobody`, "unknown_role")
	s.sql(`ALTER USER ann IN ROLE staff CONNECTION LIMIT 5`)
	s.wantAnswer(`SELECT role, member FROM system.role_members`, `[["staff","ann"]]`)
}

func TestTypeOwner(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql(`CREATE ROLE staff; CREATE TYPE mood AS ENUM ('calm')`)
	s.sql(`ALTER TYPE mood OWNER TO staff`)
	s.wantAnswer(`DROP ROLE staff`, "dependent_objects")
	s.wantAnswer(`ALTER TYPE mood OWNER TO nobody`, "unknown_role")
}
