package system

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/coder/websocket"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/testkit/pgtest"
	"kalamlog.dev/kalam/link"
	"kalamlog.dev/kalam/test/fixture"
	"kalamlog.dev/kalam/test/process"
)

const counterSchema = `CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0); CREATE PUBLICATION p FOR TABLE t`

// commitInSource runs a transaction, and returns the WAL position after it.
func commitInSource(source *pgtest.Conn, sql string) string {
	source.MustExec(sql)
	return *source.MustExec(`SELECT CASE current_setting('synchronous_commit') WHEN 'off' THEN pg_current_wal_insert_lsn() ELSE pg_current_wal_lsn() END`).Rows[0][0]
}

// readAtLeast returns the rows of a query, or the code, message and hint of its error. It does not retry.
func readAtLeast(ctx context.Context, c process.Client, position, sql string) string {
	body, _ := json.Marshal(wire.SQLRequest{SQL: sql, AtLeast: position})
	var reply wire.SQLReply
	err := c.Call(ctx, http.MethodPost, "/v1/sql", "application/json", strings.NewReader(string(body)), nil, &reply)
	if refused, ok := errors.AsType[*process.RefusedError](err); ok {
		return fmt.Sprintf("%s: %s; %s", refused.Reply.Code, refused.Reply.Message, refused.Reply.Hint)
	} else if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%s", reply.Results[0].Rows)
}

func wantPart(t *testing.T, what, got, want string) {
	t.Helper()
	if !strings.Contains(got, want) {
		t.Errorf("%s: got %s, want %s", what, got, want)
	}
}

// socketUntil sends a request on a new WebSocket, and returns the messages up to one that contains a text.
func socketUntil(t *testing.T, s *process.Server, request, last string) (all string) {
	t.Helper()
	ctx := fixture.Within(t, fixture.Patience)
	conn, _, err := websocket.Dial(ctx, s.URL+"/v1/ws", nil)
	must(t, err)
	defer conn.CloseNow()
	must(t, conn.Write(ctx, websocket.MessageText, []byte(request)))
	for !strings.Contains(all, last) {
		_, message, err := conn.Read(ctx)
		if err != nil {
			t.Fatalf("%v after %s", err, all)
		}
		all += string(message)
	}
	return all
}

func (r *subscriptionRig) get(path string) string {
	var reply json.RawMessage
	err := r.server.Call(r.t.Context(), http.MethodGet, path, "", nil, nil, &reply)
	return fmt.Sprint(string(reply), err)
}

// TestWALPositionOnEachInterface commits asynchronously, so that a read without a wait misses the write.
func TestWALPositionOnEachInterface(t *testing.T) {
	t.Parallel()
	r := newSubscriptionRig(t, counterSchema)
	r.subscribe("")
	r.sql(`CREATE MATERIALIZED VIEW v AS SELECT max(n) AS n FROM t`)
	r.source.MustExec(`SET synchronous_commit = off`)
	pg := pgtest.ConnectTo(t, postgresURL(r.server))
	client, err := link.New(r.server.URL)
	must(t, err)
	n := 7_000_000
	for name, read := range map[string]func(at string) string{
		"SQL":  func(at string) string { return readAtLeast(t.Context(), r.server.Client, at, `SELECT n FROM t`) },
		"view": func(at string) string { return readAtLeast(t.Context(), r.server.Client, "s@"+at, `SELECT n FROM v`) },
		"key":  func(at string) string { return r.get("/v1/tables/default/t/rows/1?at_least=s@" + at) },
		"poll": func(at string) string { return r.get("/v1/subscribe?poll=0&sql=SELECT+n+FROM+t&at_least=" + at) },
		"key on a socket": func(at string) string {
			return socketUntil(t, r.server, `{"id":"1","type":"row","table":"t","key":"1","at_least":"`+at+`"}`, `"status"`)
		},
		"live query": func(at string) string {
			return socketUntil(t, r.server, `{"id":"1","type":"subscribe","body":{"sql":"SELECT n FROM v","at_least":"`+at+`"}}`, `"ready"`)
		},
		"set": func(at string) string {
			return socketUntil(t, r.server, `{"id":"1","type":"subscribe","body":{"queries":[{"sql":"SELECT n FROM t"}],"at_least":"`+at+`"}}`, `"consistent"`)
		},
		"Go": func(at string) string {
			results, err := client.Exec(t.Context(), `SELECT n FROM t`, link.AtLeast(at))
			must(t, err)
			return fmt.Sprintf("%s", results[0].Rows)
		},
		"command": func(at string) string {
			stdout, stderr, _ := runBinary(t, "sql", "--url", r.server.URL, "--at-least", at, "-c", `SELECT n FROM t`)
			return stdout + stderr
		},
		"set_config": func(at string) string {
			pg.MustExec(`SELECT set_config('kalam.at_least', $1, false)`, at)
			return sortedRows(pg, `SELECT n FROM t`)
		},
		"repeatable read": func(at string) string {
			pg.MustExec(`BEGIN ISOLATION LEVEL REPEATABLE READ; SET LOCAL kalam.at_least = '` + at + `'`)
			defer pg.MustExec(`COMMIT`)
			return *pg.MustExec(`SELECT n FROM t WHERE id = $1`, "1").Rows[0][0]
		},
	} {
		n++
		wantPart(t, name, read(commitInSource(r.source, fmt.Sprintf(`UPDATE t SET n = %d`, n))), strconv.Itoa(n))
	}

	// A connection and a live query outlast the subscription.
	at := commitInSource(r.source, `UPDATE t SET n = 1`)
	pg.MustExec(`SET kalam.at_least = '` + at + `'`)
	pg.MustExec(`SELECT 1`)
	poll := "/v1/subscribe?poll=0&sql=SELECT+n+FROM+t&at_least=" + at
	var first struct{ Position string }
	must(t, r.server.Call(t.Context(), http.MethodGet, poll, "", nil, nil, &first))
	r.sql(`DROP SUBSCRIPTION s`)
	r.sql(`UPDATE t SET n = 42`)
	wantPart(t, "an old connection", sortedRows(pg, `SELECT n FROM t`), `n="42"`)
	wantPart(t, "a resumed live query", r.get(poll+"&from="+url.QueryEscape(first.Position)), `"n":42`)
	wantPart(t, "a new live query", r.get(poll), "needs a subscription")
}

func TestWALPositionOnEachNode(t *testing.T) {
	t.Parallel()
	publisher := pgtest.StartPublisher(t)
	source := publisher.Connect(t)
	source.MustExec(counterSchema + `; CREATE TABLE unpublished (id int); SET synchronous_commit = on`)
	c := newClusterRig(t)
	c.ctx, c.groups = t.Context(), 2
	c.env = func(int) []string { return []string{"KALAM_LIMITS_TRANSACTION_SPILL_ROWS=100"} }
	c.start(1, 2, 3)
	c.eventually("the version rises", func() bool { return c.status(1).FeatureVersion == uint32(feature.Latest) })
	c.sql(1, `CREATE SUBSCRIPTION s CONNECTION '`+publisher.URL()+`' PUBLICATION p`)
	c.sql(1, `CREATE MATERIALIZED VIEW v AS SELECT sum(n)::INT AS n FROM t`)
	total := 0
	check := func(sql string, added, readers int) {
		t.Helper()
		total += added
		at := commitInSource(source, sql)
		var reading sync.WaitGroup
		for i := range readers {
			reading.Go(func() {
				query, got := []string{`SELECT sum(n)::INT FROM t`, `SELECT n FROM v`}[i%2], "timeout"
				for strings.HasPrefix(got, "timeout") && t.Context().Err() == nil { // as the clients do
					got = readAtLeast(c.ctx, c.servers[1+i%3].Client, at, query)
				}
				wantPart(t, sql+"; "+query, got, fmt.Sprintf("[[%d]]", total))
			})
		}
		reading.Wait()
	}
	for range 20 { // the first one waits for the copy
		check(`UPDATE t SET n = n + 1`, 1, 6)
	}
	check(`INSERT INTO unpublished VALUES (1)`, 0, 300)
	check(`INSERT INTO t SELECT generate_series(2, 60001), 1`, 60000, 6)
	c.eventually("the last transaction counts as a large one", func() bool {
		return slices.ContainsFunc([]int{1, 2, 3}, func(node int) bool { return c.exports(node, `kalam_large_commits_total{outcome="committed"} 1`) })
	})
}

func TestWALPositionRefusals(t *testing.T) {
	t.Parallel()
	r := newSubscriptionRig(t, counterSchema+`; CREATE TABLE u (id int PRIMARY KEY, n numeric); CREATE PUBLICATION q FOR TABLE u`)
	r.subscribe("")
	r.sql(`CREATE SUBSCRIPTION secret CONNECTION ` + r.connection() + ` PUBLICATION q`)
	r.sql(`CREATE USER ann PASSWORD 'x'; CREATE USER bob PASSWORD 'x'; GRANT SELECT (id) ON t TO ann`)
	as := func(user, at string) string {
		pg := pgtest.ConnectTo(t, "postgresql://"+user+":x@"+r.server.Postgres+"/kalam?sslmode=disable")
		pg.MustExec(`SET kalam.at_least = '` + at + `'`)
		defer func() { pg.MustExec(`RESET kalam.at_least`); pg.MustExec(`SELECT 1`) }()
		return sortedRows(pg, `SELECT 1 AS reached`)
	}
	read := func(at string) string { return readAtLeast(t.Context(), r.server.Client, at, `SELECT n FROM t`) }

	at := commitInSource(r.source, `UPDATE t SET n = 1`)
	wantPart(t, "two subscriptions", read(at), "invalid_position: the WAL position must name its subscription")
	wantPart(t, "a name", read("s@"+at), "[[1]]")
	wantPart(t, "a reader of one", as("ann", at), `reached="1"`)
	wantPart(t, "a reader of none", as("bob", at), "needs a subscription")
	if hidden, absent := as("ann", "secret@"+at), as("ann", "absent@"+at); strings.Replace(hidden, "secret", "absent", 1) != absent || !strings.Contains(absent, "no subscription") {
		t.Errorf("a hidden subscription gives %s, and an absent one %s", hidden, absent)
	}

	const future = "s@FFFF/0"
	var behind sync.WaitGroup
	behind.Go(func() { wantPart(t, "the future", read(future), "timeout: subscription s is behind") })
	wantPart(t, "the future in PostgreSQL's protocol", as("ann", future), "subscription s is behind")
	behind.Wait()

	behind.Go(func() {
		wantPart(t, "a pause during the wait", read(future), "wrong_object_state: subscription s is paused")
	})
	r.sql(`ALTER SUBSCRIPTION s DISABLE`)
	behind.Wait()
	wantPart(t, "before the pause", read("s@"+at), "[[1]]")
	at = commitInSource(r.source, `UPDATE t SET n = 2`)
	wantPart(t, "after the pause", read("s@"+at), "wrong_object_state: subscription s is paused")
	r.sql(`ALTER SUBSCRIPTION s ENABLE`)
	wantPart(t, "enabled", read("s@"+at), "[[2]]")

	r.sql(`ALTER SUBSCRIPTION s DISABLE`)
	r.eventually("the slot is dropped", func() bool {
		_, err := r.source.Exec(`SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name LIKE 'kalam\_s\_%'`)
		return err == nil
	})
	r.sql(`ALTER SUBSCRIPTION s ENABLE`)
	at = commitInSource(r.source, `UPDATE t SET n = 3`)
	wantPart(t, "without its slot", read("s@"+at), "wrong_object_state: subscription s is stopped")
	r.sql(`ALTER SUBSCRIPTION s COPY`)
	wantPart(t, "copied again", read("s@"+at), "[[3]]")
}
