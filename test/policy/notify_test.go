package policy

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"kalamlog.dev/kalam/internal/testkit/pgtest"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/test/fixture"
)

func wantNotification(t *testing.T, c *pgx.Conn, payload string) {
	t.Helper()
	if n, err := c.WaitForNotification(fixture.Within(t, fixture.Patience)); err != nil || n.Payload != payload {
		t.Fatalf("got %v (%v), want the notification %s", n, err, payload)
	}
}

// TestNotificationsAcrossFailovers alternates between two Raft groups while each node is killed once.
func TestNotificationsAcrossFailovers(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	c := startCluster(t)
	c.nodes[0].admin("CREATE SCHEMA far; CREATE TABLE far.t (id INT PRIMARY KEY)")
	const each = 10
	tables := []string{"earlier", "far.t"}
	for victim := range c.servers {
		writer := login(t, c.servers[(victim+1)%3].Postgres, "root", rootPassword)
		listener := login(t, c.servers[(victim+2)%3].Postgres, "root", rootPassword)
		retry(t, listener, "LISTEN jobs", "LISTEN")
		if victim == 0 { // it then finds the notifications of both groups at once
			retry(t, listener, "BEGIN", "BEGIN")
		}
		for id := victim * each; id < (victim+1)*each; id++ {
			if id%each == each/2 {
				c.servers[victim].Kill()
			}
			retry(t, writer, fmt.Sprintf("INSERT INTO %s VALUES (%d); NOTIFY jobs, '%[2]d'", tables[id%2], id), "23505") // until it is a duplicate
		}
		retry(t, listener, "ROLLBACK", "ROLLBACK")
		for id := victim * each; id < (victim+1)*each; id++ {
			wantNotification(t, listener, strconv.Itoa(id))
		}
		if victim < len(c.servers)-1 {
			must(t, c.start(victim))
		}
	}
}

// retry repeats statements until their answer contains want.
func retry(t *testing.T, c *pgx.Conn, sql, want string) {
	t.Helper()
	for ctx := fixture.Within(t, fixture.Patience); ; {
		if got := answerOf(t, c, sql); strings.Contains(got, want) {
			return
		} else if ctx.Err() != nil {
			t.Fatalf("%s: %s", sql, got)
		}
	}
}

func TestNotificationFollowsLargeCommit(t *testing.T) {
	t.Parallel()
	h := &heldCommit{data: t.TempDir()}
	h.start(t)
	h.admin("CREATE TABLE a (id INT PRIMARY KEY)")
	c := h.login("root", rootPassword)
	wantAnswer(t, c, "LISTEN jobs", "LISTEN")
	h.hold("INSERT INTO a SELECT range FROM range(3000); NOTIFY jobs, 'loaded'")
	wantAnswer(t, c, "SHOW role", "none") // a notification that is due would precede the end of this answer
	done, cancel := context.WithCancel(t.Context())
	cancel()
	if n, _ := c.WaitForNotification(done); n != nil {
		t.Fatal("the notification precedes the rows")
	}
	h.resume()
	wantNotification(t, c, "loaded")
	wantAnswer(t, c, "SELECT count(*) FROM a", "3000")
}

func TestNotificationsOfEndUsers(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.postgres("", `CREATE TABLE job (id int PRIMARY KEY); GRANT INSERT ON job TO editor;
		CREATE FUNCTION announce() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM pg_notify('jobs', NEW.id::text); RETURN NULL; END $$;
		CREATE TRIGGER announce AFTER INSERT ON job FOR EACH ROW EXECUTE FUNCTION announce()`, "")
	worker, late, user := n.login("root", rootPassword), n.login("root", rootPassword), n.login("token", token(""))
	wantAnswer(t, worker, "LISTEN jobs", "LISTEN")
	wantAnswer(t, late, "BEGIN; LISTEN jobs; COMMIT; BEGIN", "BEGIN")
	for _, sql := range []string{"LISTEN jobs", "NOTIFY jobs", "SELECT pg_notify('jobs', '')", "DO $$ BEGIN NOTIFY jobs; END $$"} {
		wantAnswer(t, user, sql, "42501")
	}
	if status, reply := n.request(token(""), http.MethodPost, "/v1/tables/default/job/rows", `{"id": 7}`); status >= http.StatusBadRequest {
		t.Fatalf("%s", reply)
	}
	wantNotification(t, worker, "7")

	n.admin("PURGE FROM job WHERE id = 7")
	n.awaitJobs()
	wantAnswer(t, late, "ROLLBACK", "ROLLBACK")
	if got, err := late.WaitForNotification(fixture.Within(t, fixture.Patience)); pgtest.SQLState(err) != "54000" {
		t.Errorf("a listener that the purge has overtaken got %v (%v)", got, err)
	}
	n.admin("NOTIFY jobs, 'after'")
	wantNotification(t, worker, "after")
}
