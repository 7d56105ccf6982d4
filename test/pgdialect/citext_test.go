package pgdialect

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/tidwall/gjson"
)

func TestRowsByCitextKey(t *testing.T) {
	s := startTriggered(t)
	expect(t, s.conn, `CREATE EXTENSION citext; CREATE TABLE people (name citext PRIMARY KEY, n int);
		CREATE TABLE tags (shop int, name citext, n int, PRIMARY KEY (shop, name));
		CREATE TABLE own (name citext PRIMARY KEY, n int) WITH (type = 'user');
		CREATE TABLE later (name citext, n int); ALTER TABLE later ADD PRIMARY KEY (name)`, "[]")
	for table, prefix := range map[string]string{"people": "/", "tags": "/7/", "own": "/", "later": "/"} {
		for _, c := range []struct{ path, body, want string }{
			{"?mode=upsert", `{"name": "Ann", "n": 1}`, "[1]"},
			{prefix + "ANN", "", `["Ann",1]`},
			{"?mode=upsert", `{"name": "anN", "n": 2}`, "[1]"},
			{prefix + "ann", "", `["anN",2]`},
			{"?mode=patch", `{"name": "ANN", "n": 3}`, "[1]"},
			{prefix + "Ann", "", `["anN",3]`},
			{"", `{"name": "ANN"}`, "duplicate_key"},
			{"?mode=patch", `{"name": "Bob", "n": 4}`, "key_not_found"},
			{"?mode=delete", `{"name": "aNN"}`, "[1]"},
			{prefix + "ann", "", "key_not_found"},
		} {
			method, reply := "POST", json.RawMessage{}
			if c.body == "" {
				method = "GET"
			} else if table == "tags" {
				c.body = `{"shop": 7, ` + c.body[1:]
			}
			err := s.Call(t.Context(), method, "/v1/tables/default/"+table+"/rows"+c.path, "application/json", strings.NewReader(c.body), nil, &reply)
			got := gjson.GetBytes(reply, "[row.name,row.n,row_count]").Raw
			if err != nil {
				got = err.Error()
			}
			if !strings.Contains(got, c.want) {
				t.Errorf("%s%s %s: got %s, want %s", table, c.path, c.body, got, c.want)
			}
		}
	}
}

func TestPurgeWarnsOfCaseInCitext(t *testing.T) {
	config, err := pgconn.ParseConfig(startKalam(t))
	must(t, err)
	var warnings string
	config.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) { warnings += n.Message }
	c, err := pgconn.ConnectConfig(t.Context(), config)
	must(t, err)
	defer c.Close(t.Context())
	expect(t, c, "CREATE EXTENSION citext; CREATE TABLE people (name text PRIMARY KEY, email citext)", "[]")
	for condition, warns := range map[string]bool{"email = 'ANN'": true, "lower(email) = 'ann'": false, "name = 'ANN'": false} {
		warnings = ""
		must(t, c.Exec(t.Context(), "PURGE FROM people WHERE "+condition).Close())
		if strings.Contains(warnings, "compare lower(email)") != warns {
			t.Errorf("%s: got the warnings %q", condition, warnings)
		}
	}
}

func TestUniqueKeyRefusesNestedCitext(t *testing.T) {
	t.Parallel()
	c := connect(t, startKalam(t))
	expect(t, c, "CREATE EXTENSION citext; CREATE TYPE tagged AS (tag citext); CREATE TABLE t (id int PRIMARY KEY, pair tagged)", "[]")
	for _, sql := range []string{
		"CREATE TABLE u (pair tagged UNIQUE)", "CREATE TABLE u (pair tagged PRIMARY KEY)", "CREATE UNIQUE INDEX ON t (pair)", "ALTER TABLE t ADD UNIQUE (pair)",
	} {
		expect(t, c, sql, "0A000")
	}
	expect(t, c, "CREATE UNIQUE INDEX ON t (lower((pair).tag)); INSERT INTO t VALUES (1, ROW('a'))", "[]")
	expect(t, c, "INSERT INTO t VALUES (2, ROW('A'))", "23505")
}
