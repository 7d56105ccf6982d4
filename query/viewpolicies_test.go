package query

import (
	"testing"

	"kalamlog.dev/kalam/internal/security/identity"
)

func TestViewsApplyThePoliciesOfTheirOwner(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec(`CREATE USER kim; CREATE USER lee BYPASSRLS; CREATE SCHEMA z; GRANT CREATE ON SCHEMA z TO lee;
		CREATE TABLE z.t (id INT PRIMARY KEY, s TEXT); INSERT INTO z.t VALUES (1, 'a'), (2, 'secret');
		CREATE TABLE z.open (id INT PRIMARY KEY); INSERT INTO z.open VALUES (1); GRANT INSERT ON z.open TO lee;
		CREATE POLICY p ON z.t TO kim USING (id IN (SELECT id FROM z.open)); GRANT SELECT ON z.t TO kim;
		CREATE VIEW z.v AS TABLE z.t; ALTER VIEW z.v OWNER TO kim; CREATE VIEW z.whole AS TABLE z.t;
		GRANT SELECT ON z.v, z.whole TO lee`)
	check := func(sql, want string) {
		t.Helper()
		got, err := s.runAs(s.signIn("lee", identity.Login{}), sql)
		if err != nil || got.lines() != want+"\n" {
			t.Errorf("%s: %v, %v", sql, got, err)
		}
	}
	check("SELECT max(s) FROM z.v", "a")
	check("SELECT count(*) FROM z.v, z.whole", "2")
	check("SELECT count(*) FROM z.v WHERE CASE WHEN id = 2 THEN s::INT ELSE 1 END = 1", "1")
	check("SELECT max(s) FROM z.v AS OF POSITION '"+s.exec("SELECT 1 FROM z.t").summary.Position.String()+"'", "a")
	check("SELECT count(*) FROM (PIVOT z.v ON s USING count(*))", "1")
	check("CREATE TABLE z.copy (id INT PRIMARY KEY, s TEXT); INSERT INTO z.copy SELECT * FROM z.v; SELECT max(s) FROM z.copy", "a")
	check("BEGIN; INSERT INTO z.open VALUES (2); INSERT INTO z.copy SELECT * FROM z.v WHERE id = 2; COMMIT; SELECT max(s) FROM z.copy", "secret")
	s.exec("DELETE FROM z.open WHERE id = 2")
	check("SELECT count(*) FROM z.v", "1")
	s.exec("ALTER USER kim BYPASSRLS")
	check("SELECT count(*) FROM z.v", "2")
}
