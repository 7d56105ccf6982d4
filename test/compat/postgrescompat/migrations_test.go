package postgrescompat

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"
)

// state returns the SQLSTATE of a statement.
func (s *server) state(sql string) string {
	return s.psql("\\set ON_ERROR_STOP off\n" + sql + ";\n\\echo :SQLSTATE")
}

// native runs SQL in Kalam's dialect, and returns the response.
func (s *server) native(sql string) string {
	body, err := json.Marshal(map[string]string{"sql": sql})
	must(s.t, err)
	request, err := http.NewRequestWithContext(s.t.Context(), http.MethodPost, s.http+"/v1/sql", strings.NewReader(string(body)))
	must(s.t, err)
	request.SetBasicAuth("root", password)
	request.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(request)
	must(s.t, err)
	defer response.Body.Close()
	body, err = io.ReadAll(response.Body)
	must(s.t, err)
	return string(body)
}

func TestTypeChangeKeepsDigits(t *testing.T) {
	t.Parallel()
	s := startKalam(t)
	s.psql(`CREATE TABLE t (n numeric(30,24), f float8, s text, l numeric(30,24)[], d numeric(30,24) DEFAULT 1e-22);
		INSERT INTO t VALUES (1e-22, 1e-30, '1e-22', '{1e-22}', 1)`)
	s.psql(`ALTER TABLE t ALTER n TYPE numeric, ALTER f TYPE numeric, ALTER s TYPE numeric USING s::numeric,
		ALTER l TYPE numeric[], ALTER d TYPE numeric; INSERT INTO t DEFAULT VALUES`)
	small := "0." + strings.Repeat("0", 21) + "1"
	s.equal(s.psql("SELECT n, f, s, l, d FROM t ORDER BY n"),
		small+"|0."+strings.Repeat("0", 29)+"1|"+small+"|{"+small+"}|1\n||||"+small)
}

func TestTypeChangeWithTranslations(t *testing.T) {
	t.Parallel()
	s := startKalam(t)
	s.psql(`CREATE TABLE t (id int PRIMARY KEY, v int, p int, i int, c int CHECK (c > 0.5), n numeric CHECK (round(n) > 0),
			d int DEFAULT extract(year FROM now()), own int);
		CREATE VIEW v AS SELECT v * 1.5 FROM t;
		CREATE POLICY p ON t USING (p > 0.5);
		CREATE INDEX ON t ((i * 1.5))`)
	s.native("CREATE VIEW own AS SELECT own * 1.5 AS x FROM t; ALTER TABLE t ADD CHECK (own // 2 > 0); ALTER TABLE t RENAME c TO renamed")
	s.psql("ALTER TABLE t ALTER v TYPE bigint, ALTER i TYPE bigint, ALTER n TYPE bigint, ALTER own TYPE bigint")
	for _, column := range []string{"p", "renamed", "d"} {
		if got := s.native("ALTER TABLE t ALTER " + column + " TYPE BIGINT"); strings.Contains(got, "error") {
			t.Errorf("%s: got %s", column, got)
		}
	}
	const large = "6000000000"
	s.psql("INSERT INTO t (id, v, p, i, renamed, n, own) VALUES (1" + strings.Repeat(", "+large, 6) + ")")
	s.equal(s.psql("SELECT v.*, own.x FROM v, own, t WHERE i * 1.5 > 0 AND d > 2000"), "9000000000.0|9000000000.0")
	s.equal(s.state("UPDATE t SET renamed = 0"), "23514")
}

func TestDumpKeepsCharacters(t *testing.T) {
	t.Parallel()
	s := startKalam(t)
	s.psql("CREATE TABLE t (v char(3) DEFAULT 'USD' CHECK (v <> 'U'), l char(2)[] DEFAULT '{en,de}', g char(4) GENERATED ALWAYS AS (kalam_sql('concat(7 / 2, '''')')::text) STORED)")
	s.equal(s.psql("DROP TABLE t;\n"+s.dump("--schema-only")+"\nINSERT INTO public.t DEFAULT VALUES RETURNING g, v, l"), "3.5 |USD|{en,de}")
}

func TestDumpKeepsRowOwners(t *testing.T) {
	t.Parallel()
	s := startKalam(t)
	s.psql("CREATE USER ann PASSWORD '" + password + `';
		CREATE TABLE t (id int PRIMARY KEY, old int, twice int GENERATED ALWAYS AS (2 * id) STORED) WITH (type = 'user');
		CREATE TABLE child (parent int REFERENCES t) WITH (type = 'user');
		ALTER TABLE t DROP old; GRANT ALL ON t, child TO ann;
		INSERT INTO t VALUES (1);
		\connect - ann
		INSERT INTO t VALUES (1), (2); INSERT INTO child VALUES (2)`)
	const rows = `SELECT _user, id, twice, parent FROM public.t LEFT JOIN (SELECT _user, parent, parent AS id FROM public.child) c
		USING (_user, id) ORDER BY 1, 2`
	for _, option := range []string{"--no-sync", "--inserts", "--column-inserts"} {
		s.psql("DROP TABLE child, t;\n" + s.dump(option))
		s.equal(s.psql(rows), "ann|1|2|\nann|2|4|2\nroot|1|2|")
	}
	for _, command := range []string{"pg_dump -U ann", "pg_dump -d options=-ckalam.table_options=off"} {
		if got := s.run("sh", "-c", "! "+command+" -f dump.sql 2>&1"); !strings.Contains(got, "owners of its rows") {
			t.Errorf("%s: %s", command, got)
		}
	}
	s.equal(s.psql("SELECT count(*) FROM pg_attribute WHERE attname = '_user'"), "0")
}

func TestDumpDoesNotOpenAProtectedView(t *testing.T) {
	t.Parallel()
	s := startKalam(t)
	s.psql(`CREATE USER ann; CREATE TABLE t (owner text PRIMARY KEY);
		CREATE MATERIALIZED VIEW shown AS SELECT * FROM t; CREATE MATERIALIZED VIEW limited AS SELECT * FROM t;
		CREATE POLICY p ON limited USING (owner = current_user); GRANT SELECT ON shown, limited TO ann`)
	s.equal(s.psql(`SELECT relacl IS NULL FROM pg_class WHERE relname = 'limited'`), "f")
	if dump := s.dump("--schema-only"); !strings.Contains(dump, "shown TO ann") || strings.Contains(dump, "limited TO ann") {
		t.Error(dump)
	}
}

func TestTruncatePrivilege(t *testing.T) {
	t.Parallel()
	s := startKalam(t)
	s.psql("CREATE USER ann PASSWORD '" + password + `'; CREATE USER bob BYPASSRLS;
		CREATE TABLE plain (n int); CREATE TABLE limited (n int); CREATE TABLE private (n int PRIMARY KEY) WITH (type = 'user');
		ALTER TABLE limited ENABLE ROW LEVEL SECURITY; GRANT SELECT, DELETE ON plain, limited, private TO ann, bob`)
	for table, want := range map[string]string{"plain": "t\nt|t\n00000", "limited": "t\nf|t\n42501", "private": "t\nf|t\n42501"} {
		s.equal(s.state(strings.ReplaceAll(`SELECT has_table_privilege('bob', '@', 'truncate');
			\connect - ann
			SELECT has_table_privilege('@', 'truncate'), has_table_privilege('@', 'truncate, select'); TRUNCATE @`, "@", table)), want)
	}
}
