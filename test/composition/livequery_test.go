package composition

import (
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"kalamlog.dev/kalam/test/fixture"
)

// migration is an open transaction on a table that a named live query reads.
type migration struct {
	*trial
	t    *testing.T
	conn *pgconn.PgConn
}

func beginMigration(t *testing.T, x *trial, sql string) migration {
	conn, err := pgconn.Connect(x.ctx, "postgres://root@"+x.server.Postgres+"/kalam?sslmode=disable")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close(x.ctx) })
	m := migration{x, t, conn}
	m.must("CREATE SCHEMA $s; CREATE TABLE $s.t (id int PRIMARY KEY, a int); CREATE TABLE $s.other (id int PRIMARY KEY)")
	m.expectEvents("SELECT id, a FROM $s.t", "subscribed ready")
	m.must("INSERT INTO $s.t VALUES (1, 10)")
	m.must("BEGIN; INSERT INTO $s.other VALUES (1), (2), (3); " + sql)
	return m
}

func (m migration) must(sql string) {
	m.t.Helper()
	if err := m.conn.Exec(m.ctx, m.expand(sql)).Close(); err != nil {
		m.t.Fatalf("%s: %v", sql, err)
	}
}

func (m migration) expectEvents(sql, want string) {
	m.t.Helper()
	var out strings.Builder
	m.printEvents(&out, m.expand(sql), false)
	if got := strings.Join(strings.Fields(out.String()), " "); got != want {
		m.t.Fatalf("got the events %s, want %s", got, want)
	}
}

// stored returns an expression on the row of the live query, or "" if there is none.
func (m migration) stored(expression string) string {
	m.t.Helper()
	results, err := m.run("", "SELECT "+expression+" FROM system.live_queries WHERE ends_with(id, '$s')")
	if err != nil {
		m.t.Fatal(err)
	}
	if len(results[0].Rows) == 0 {
		return ""
	}
	return string(results[0].Rows[0][0])
}

// savePosition delivers the row, and returns the position that the server then stores.
func (m migration) savePosition() string {
	m.t.Helper()
	m.expectEvents("", `subscribed ready insert {"id":1,"a":10}`)
	for m.stored("delivered") != "1" {
		time.Sleep(10 * time.Millisecond)
	}
	return m.stored("position")
}

func TestMigrationsMeetTheWritesOfLiveQueries(t *testing.T) {
	const renames = "ALTER TABLE $s.t RENAME a TO z; ALTER TABLE $s.t RENAME TO u"
	for storage, spillRows := range map[string]string{"memory": "0", "disk": "2"} {
		server := startServer(t, "KALAM_LIMITS_TRANSACTION_SPILL_ROWS="+spillRows)
		run := func(name, sql string, f func(*testing.T, migration)) {
			t.Run(storage+"/"+name, func(t *testing.T) {
				f(t, beginMigration(t, &trial{ctx: fixture.Within(t, time.Minute), server: server, schema: name}, sql))
			})
		}
		run("renamed", renames, func(t *testing.T, m migration) {
			position := m.savePosition()
			m.must("COMMIT")
			if got := m.stored("position"); got != position {
				t.Errorf("got the position %s, want %s", got, position)
			}
			m.must("UPDATE $s.u SET z = 11")
			m.expectEvents("", `subscribed reset row {"id":1,"a":11} ready`)
		})
		run("dropped", "DROP TABLE $s.t CASCADE", func(t *testing.T, m migration) {
			m.savePosition()
			m.must("COMMIT")
			if id := m.stored("id"); id != "" {
				t.Errorf("the live query %s remains", id)
			}
		})
		for name, sql := range map[string]string{"replaced": renames, "spared": "DROP TABLE $s.t CASCADE"} {
			run(name, sql, func(t *testing.T, m migration) {
				other := m.expand("SELECT id FROM $s.other")
				if _, err := m.poll(url.Values{"sql": {other}, "replace": {"true"}}); err != nil {
					t.Fatal(err)
				}
				m.must("COMMIT")
				if got := m.stored("sql"); got != `"`+other+`"` {
					t.Errorf("got the query %s, want %s", got, other)
				}
			})
		}
	}
}
