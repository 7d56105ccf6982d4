package query

import (
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
)

func TestWithdrawalsOpenNoColumns(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	for _, c := range []struct {
		grants, withdrawal string
		refused            bool
	}{
		{"GRANT CONSUME ON z.t TO authenticated; GRANT SELECT (id) ON z.t TO kim", "REVOKE ALL ON z.t FROM kim", true},
		{"GRANT CONSUME ON z.t TO public; GRANT SELECT (id) ON z.t TO kim", "REVOKE ALL ON ALL TABLES IN SCHEMA z FROM kim", true},
		{"GRANT SUBSCRIBE ON z.t TO kim; GRANT SELECT (id) ON z.t TO staff", "REVOKE staff FROM kim", true},
		{"GRANT SUBSCRIBE ON SCHEMA z TO kim; GRANT SELECT (id) ON z.t TO staff", "DROP ROLE staff", true},
		{"GRANT PRODUCE ON z.t TO kim; GRANT INSERT (id) ON z.t TO staff", "REVOKE ALL ON z.t FROM staff", true},
		{"GRANT CONSUME ON z.t TO etl; GRANT SELECT (id) ON z.t TO staff", "DROP ROLE staff", true},
		{"GRANT CONSUME ON z.t TO authenticated; GRANT SELECT (id) ON z.t TO kim", "REVOKE SELECT ON z.t FROM kim", false},
		{"GRANT CONSUME ON z.t TO authenticated; GRANT SELECT (id) ON z.t TO kim", "DROP USER kim", false},
		{"GRANT CONSUME, SELECT (id) ON z.t TO staff; GRANT SELECT, CONSUME ON z.t TO etl", "DROP ROLE staff", false},
		{"GRANT CONSUME, SELECT (id) ON z.t TO kim, staff", "REVOKE staff FROM kim", false},
		{"GRANT CREATE, CONSUME ON SCHEMA z TO kim; GRANT SELECT (id) ON z.t TO kim", "REVOKE ALL ON ALL TABLES IN SCHEMA z FROM kim", false},
	} {
		s.exec(`CREATE SCHEMA z; CREATE TABLE z.t (id INT PRIMARY KEY, secret TEXT);
			CREATE ROLE staff; CREATE ROLE etl; CREATE USER kim IN ROLE staff;` + c.grants)
		if _, err := s.run(c.withdrawal); c.refused && !problem.Is(err, problem.DependentObjects) || !c.refused && err != nil {
			t.Errorf("%s; %s: %v", c.grants, c.withdrawal, err)
		}
		s.exec("DROP SCHEMA z CASCADE; DROP USER IF EXISTS kim; DROP ROLE IF EXISTS staff; DROP ROLE etl")
	}
}

func TestWarningsOfGrantAndRevoke(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec("CREATE SCHEMA z; CREATE TABLE z.t (id INT PRIMARY KEY); CREATE USER kim")
	for sql, want := range map[string]string{
		"REVOKE SELECT, INSERT, UPDATE, DELETE ON z.t FROM kim": "kim still has SUBSCRIBE, CONSUME, PRODUCE on table z.t",
		"REVOKE DELETE ON z.t FROM kim":                         "kim still has PRODUCE on table z.t",
		"REVOKE SELECT ON ALL TABLES IN SCHEMA z FROM kim":      "kim still has SUBSCRIBE, CONSUME on table z.t",
		"REVOKE INSERT, PRODUCE ON z.t FROM kim":                "",
		"REVOKE ALL ON z.t FROM kim":                            "",
		"GRANT monitor TO public":                               "everybody is now a member of monitor",
	} {
		s.exec("GRANT ALL ON z.t TO kim")
		if got := strings.Join(s.exec(sql).summary.Warnings, "; "); !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Errorf("%s: %q", sql, got)
		}
	}
}

func TestRefusalsAboutOwnersAndNames(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec(`CREATE USER kim; CREATE USER lee; CREATE SCHEMA z; ALTER SCHEMA z OWNER TO kim;
		CREATE TABLE z.t (id INT PRIMARY KEY); CREATE VIEW z.v AS TABLE z.t`)
	s.must(s.Run(as("kim"), Request{SQL: "CREATE POLICY p ON z.t TO CURRENT_USER USING (true)"}, &collect{}))
	for _, c := range [][3]string{
		{"root", "REVOKE ALL ON z.t FROM kim", "ALTER SCHEMA z OWNER TO"},
		{"root", "DROP USER kim", "target of policy p"},
		{"root", "ALTER TABLE z.t RENAME TO u", "create it again"},
		{"root", "ALTER ROLE lee RENAME TO ann", "cannot be renamed"},
		{"lee", "DROP POLICY p ON z.t", "is not its owner"},
	} {
		p := problem.As(s.Run(as(c[0]), Request{SQL: c[1]}, &collect{}))
		if p == nil || !strings.Contains(p.Message+p.Hint, c[2]) {
			t.Errorf("%s: %v", c[1], p)
		}
	}
}

func TestWarningsOfOwnersAndImpersonators(t *testing.T) {
	s := openStack(t)
	s.exec("CREATE USER kim; CREATE SCHEMA z; CREATE TABLE z.t (id INT PRIMARY KEY); ALTER TABLE z.t OWNER TO kim")
	for sql, want := range map[string]string{
		"REVOKE ALL ON ALL TABLES IN SCHEMA z FROM kim": "kim owns table z.t, and keeps all privileges on it",
		"REVOKE ALL ON SCHEMA z FROM kim":               "kim owns table z.t, and keeps all privileges on it",
		"GRANT impersonator TO authenticated":           "everybody who signs in may now act for other users",
	} {
		if got := strings.Join(s.exec(sql).summary.Warnings, "; "); got != want {
			t.Errorf("%s: got %q, want %q", sql, got, want)
		}
	}
}

func TestIfNotExistsDoesNotRevealTables(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec(`CREATE SCHEMA z; CREATE TABLE z.hidden (id INT PRIMARY KEY); CREATE TABLE z.granted (id INT PRIMARY KEY);
		CREATE USER kim; GRANT SELECT ON z.granted TO kim`)
	for name, denied := range map[string]bool{"hidden": true, "missing": true, "granted": false} {
		err := s.Run(as("kim"), Request{SQL: "CREATE TABLE IF NOT EXISTS z." + name + " (id INT PRIMARY KEY)"}, new(collect))
		if denied && !problem.Is(err, problem.Forbidden) || !denied && err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestUsageAndEnumsOfAnOlderCluster(t *testing.T) {
	t.Parallel()
	s := openAt(t, 1, nil, feature.Recovery)
	s.exec(`CREATE USER kim; CREATE USER lee; CREATE SCHEMA z; GRANT CREATE ON SCHEMA z TO kim, lee;
		CREATE TYPE z.mood AS ENUM ('calm'); CREATE TYPE z.spare AS ENUM ('one')`)
	if _, err := s.run("REVOKE USAGE ON SCHEMA z FROM kim"); !problem.Is(err, problem.Unsupported) {
		t.Errorf("a revocation that older nodes cannot apply gives %v", err)
	}
	if got := s.exec("ALTER TYPE z.mood OWNER TO lee").summary.Warnings; len(got) != 1 || !strings.HasPrefix(got[0], "OWNER TO has no effect") {
		t.Errorf("an owner that older nodes cannot store warns %q", got)
	}
	s.must(s.features.Activate(feature.Routines))
	s.must(s.Run(as("kim"), Request{SQL: "ALTER TYPE z.mood ADD VALUE 'sad'; ALTER TYPE z.mood OWNER TO kim; DROP TYPE z.spare"}, new(collect)))
	s.must(s.Run(as("lee"), Request{SQL: "ALTER TYPE z.mood ADD VALUE 'glad'"}, new(collect)))
	s.exec("ALTER TYPE z.mood OWNER TO lee")
	if err := s.Run(as("kim"), Request{SQL: "DROP TYPE z.mood"}, new(collect)); !problem.Is(err, problem.Forbidden) {
		t.Errorf("dropping the enum of another role gives %v", err)
	}
}
