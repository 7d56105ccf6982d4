package system

import (
	"encoding/json"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/tidwall/gjson"
	"github.com/tmaxmax/go-sse"
)

// eventReader reads the events of a live query on demand.
type eventReader struct {
	t    *testing.T
	name string
	pull func() (sse.Event, error, bool)
	id   string // of the last Subscribed event
}

func (c *clusterRig) stream(node int, request map[string]any, header ...string) *eventReader {
	c.t.Helper()
	body, err := json.Marshal(request)
	must(c.t, err)
	r, err := http.NewRequestWithContext(c.ctx, http.MethodPost, c.servers[node].URL+"/v1/subscribe", strings.NewReader(string(body)))
	must(c.t, err)
	if header != nil {
		r.Header.Set(header[0], header[1])
	}
	reply, err := http.DefaultClient.Do(r)
	must(c.t, err)
	s := &eventReader{t: c.t, name: fmt.Sprintf("%s on node %d", body, node)}
	var stop func()
	s.pull, stop = iter.Pull2(iter.Seq2[sse.Event, error](sse.Read(reply.Body, nil)))
	c.t.Cleanup(func() {
		_ = reply.Body.Close()
		stop()
	})
	if reply.StatusCode != http.StatusOK {
		c.t.Fatalf("%s: %s", s.name, reply.Status)
	}
	return s
}

func (s *eventReader) next() sse.Event {
	s.t.Helper()
	e, err, ok := s.pull()
	if err != nil || !ok {
		s.t.Fatalf("%s has ended: %v", s.name, err)
	}
	if e.Type == "subscribed" {
		s.id = gjson.Get(e.Data, "id").Str
	}
	return e
}

// until returns the next event of a type, and the rows that precede it.
func (s *eventReader) until(kind string) (_ sse.Event, rows string) {
	s.t.Helper()
	for {
		switch e := s.next(); e.Type {
		case kind:
			return e, rows
		case "error", "ended":
			s.t.Fatalf("%s: %s", s.name, e.Data)
		default:
			rows += gjson.Get(e.Data, "row").Raw
		}
	}
}

// wantIDs checks that only the inserts of the IDs in [from, to) follow, in order.
func (s *eventReader) wantIDs(from, to int) {
	s.t.Helper()
	for from < to {
		if e := s.next(); e.Type == "insert" && gjson.Get(e.Data, "row.id").Int() == int64(from) {
			from++
		} else if e.Type != "progress" {
			s.t.Fatalf("%s: %s %s, want the insert of %d", s.name, e.Type, e.Data, from)
		}
	}
}

// wantCount follows a query of one count n until that has a value.
func (s *eventReader) wantCount(count int, mayReset bool) {
	s.t.Helper()
	for {
		e := s.next()
		if e.Type == "error" || e.Type == "subscribed" || !mayReset && (e.Type == "reset" || e.Type == "ready") {
			s.t.Fatalf("%s: %s %s", s.name, e.Type, e.Data)
		}
		if gjson.Get(e.Data, "new.n").Int()+gjson.Get(e.Data, "row.n").Int() == int64(count) {
			return
		}
	}
}

// wantSet follows a set whose first two queries have the rows and the count of one table, which must agree
// at every Consistent event.
func (s *eventReader) wantSet(total int) {
	s.t.Helper()
	ids, count := map[int64]bool{}, int64(0)
	for {
		e := s.next()
		query, id := gjson.Get(e.Data, "query").Int(), gjson.Get(e.Data, "row.id")
		switch {
		case e.Type == "error", e.Type == "ended", query == 0 && id.Exists() && ids[id.Int()]:
			s.t.Fatalf("%s: %s %s", s.name, e.Type, e.Data)
		case e.Type == "consistent" && gjson.Get(e.Data, "queries.0").Str != "" && gjson.Get(e.Data, "queries.1").Str != "":
			if count != int64(len(ids)) {
				s.t.Fatalf("%s has %d rows and the count %d at %s", s.name, len(ids), count, e.Data)
			}
			if len(ids) == total && gjson.Get(e.Data, "queries.2").Str != "" {
				return
			}
		case query == 0 && e.Type == "reset":
			clear(ids)
		case query == 0 && id.Exists():
			ids[id.Int()] = true
		case query == 1 && e.Type != "subscribed":
			count = gjson.Get(e.Data, "new.n").Int() + gjson.Get(e.Data, "row.n").Int()
		}
	}
}

// subscribeInPostgres runs SUBSCRIBE up to its ready row.
func (c *clusterRig) subscribeInPostgres(node int, sql string) *pgconn.ResultReader {
	c.t.Helper()
	conn, err := pgconn.Connect(c.ctx, "postgres://root@"+c.servers[node].Postgres+"/kalam?sslmode=disable")
	must(c.t, err)
	c.t.Cleanup(func() { _ = conn.Conn().Close() })
	rows := conn.ExecParams(c.ctx, sql, nil, nil, nil, nil)
	for rows.NextRow() {
		if string(rows.Values()[1]) == "ready" {
			return rows
		}
	}
	_, err = rows.Close()
	c.t.Fatalf("%s: %v", sql, err)
	return nil
}

func TestLiveQueriesFollowTheirGroup(t *testing.T) {
	t.Parallel()
	c := newPlacedCluster(t, 4)
	c.mustCommand(1, "add-group", "2", "--nodes", "2,3,4")
	c.mustCommand(1, "add-group", "3", "--nodes", "1")
	c.awaitReplicas(1, 2, "2 3 4")
	c.placeTable(2, 2)
	c.placeTable(1, 3)
	apart := url.Values{"sql": {"SELECT a.id FROM g2.t a JOIN g3.t b ON a.id = b.id"}}.Encode()
	c.wantReply(1, "GET /v1/subscribe?"+apart, "", http.StatusBadRequest, "kalam cluster move-group")

	const ids, count = "SELECT id FROM g2.t", "SELECT count(*) AS n FROM g2.t"
	host := c.leaderOf(1, 2)
	loser := 2 + (host-1)%3
	var checks []func(total int)
	for _, node := range []int{1, loser} {
		open := func(request map[string]any) *eventReader {
			request["at_least"] = "latest"
			s := c.stream(node, request)
			s.until("ready")
			return s
		}
		plain, changes := open(map[string]any{"sql": ids}), open(map[string]any{"sql": ids + " WHERE id > $1", "params": []int{5}, "snapshot": false})
		named := open(map[string]any{"sql": ids, "name": fmt.Sprint("n", node), "ack": "client", "dialect": "postgres"})
		result, joined := open(map[string]any{"sql": count}), open(map[string]any{"sql": count + " a JOIN g2.t b ON a.id = b.id"})
		set := c.stream(node, map[string]any{"queries": []map[string]any{{"sql": ids}, {"sql": count}, {"sql": "SELECT id FROM g3.t"}}})
		local := c.stream(node, map[string]any{"queries": []map[string]any{{"sql": ids}, {"sql": count}, {"sql": ids + " WHERE id = 1"}}})
		rows := c.subscribeInPostgres(node, "SUBSCRIBE "+ids)
		checks = append(checks, func(total int) {
			for _, s := range []*eventReader{plain, changes, named} {
				s.wantIDs(10, total)
			}
			result.wantCount(total, false)
			joined.wantCount(total, true) // another node may not know its earlier rows
			set.wantSet(total)
			local.wantSet(total)
			for id := 10; id < total; id++ {
				if !rows.NextRow() || fmt.Sprintf("%s", rows.Values()[1:]) != fmt.Sprintf("[insert %d]", id) {
					t.Fatalf("SUBSCRIBE on node %d has %s, want the insert of %d", node, rows.Values(), id)
				}
			}
			c.eventually("the query is listed", func() bool {
				return c.rows(node, "SELECT count(*) FROM system.live_queries WHERE id = '"+plain.id+"'") == "[[1]]"
			})
			c.sql(host, "KILL LIVE QUERY '"+plain.id+"'")
			if e, _ := plain.until("error"); !strings.Contains(e.Data, "was killed") {
				t.Errorf("after KILL: %s", e.Data)
			}
		})
	}

	stop := c.writeRows(1, 2, 10)
	c.kill(host)
	c.start(host)
	c.awaitReplicas(1, 2, "2 3 4")
	c.mustCommand(1, "move-group", "2", "--from", strconv.Itoa(loser))
	c.eventually("the node has lost the group", func() bool { return !strings.Contains(c.replicas(loser, 2), strconv.Itoa(loser)) })
	total := stop() + 1
	c.sql(host, fmt.Sprintf("INSERT INTO g2.t VALUES (%d)", total-1))
	for _, check := range checks {
		check(total)
	}
	c.checkPollAndAck(1, host)
	c.checkLiveRights(1, host)
	c.checkNotifications(1, host)
}

func (c *clusterRig) checkNotifications(front, host int) {
	c.t.Helper()
	listener, err := pgx.Connect(c.ctx, postgresURL(c.servers[front]))
	must(c.t, err)
	defer func() { _ = listener.Close(c.ctx) }()
	_, err = listener.Exec(c.ctx, "LISTEN news")
	must(c.t, err)
	sender := c.postgres(host)
	for i := range 6 { // alternately in groups 2 and 3
		sender.MustExec(fmt.Sprintf("BEGIN; INSERT INTO g%d.t VALUES (%d); NOTIFY news, '%d'; COMMIT", 2+i%2, -10-i, i))
	}
	for i := range 6 {
		if n, err := listener.WaitForNotification(c.ctx); err != nil || n.Payload != strconv.Itoa(i) {
			c.t.Fatalf("notification %d is %v, %v", i, n, err)
		}
	}
}

func (c *clusterRig) checkPollAndAck(front, host int) {
	c.t.Helper()
	poll := "GET /v1/subscribe?" + url.Values{"sql": {"SELECT id FROM g2.t WHERE id < 0"}, "name": {"polled"}, "ack": {"client"}, "poll": {"60"}}.Encode()
	at := gjson.Get(c.wantReply(front, poll, "", http.StatusOK, `"ready"`), "position").Str
	c.wantReply(front, "POST /v1/subscriptions/polled/ack", `{"position": "`+at+`"}`, http.StatusOK, at)
	c.sql(host, "INSERT INTO g2.t VALUES (-1)")
	c.wantReply(front, poll, "", http.StatusOK, `"event":"insert"`)
	if e, rows := c.stream(front, map[string]any{"name": "polled"}).until("insert"); rows != "" || !strings.Contains(e.Data, `"id":-1`) {
		c.t.Errorf("the named query resumes with %s and %s", rows, e.Data)
	}
}

func (c *clusterRig) checkLiveRights(front, host int) {
	c.t.Helper()
	c.sql(host, `CREATE ROLE member; GRANT USAGE ON SCHEMA g2 TO member; CREATE TABLE g2.docs (org TEXT PRIMARY KEY);
		ALTER TABLE g2.docs ENABLE ROW LEVEL SECURITY; CREATE POLICY own ON g2.docs USING (org = jwt('org'));
		GRANT SELECT, SUBSCRIBE ON g2.docs TO member; INSERT INTO g2.docs VALUES ('a'), ('b'), ('c')`)
	c.rows(front, "SELECT 1")
	s := c.stream(front, map[string]any{"sql": "SELECT org FROM g2.docs", "at_least": "latest"}, c.memberToken(front, "ann", `{"org": "a"}`)...)
	if _, rows := s.until("ready"); rows != `{"org":"a"}` {
		c.t.Errorf("ann sees %s", rows)
	}
	c.wantReply(front, "POST /v1/subscriptions/"+s.id+"/renew", "", http.StatusOK, "", c.memberToken(front, "ann", `{"org": "b"}`)...)
	if _, rows := s.until("ready"); rows != `{"org":"b"}` {
		c.t.Errorf("with other claims, ann sees %s", rows)
	}
	c.sql(host, "REVOKE SUBSCRIBE ON g2.docs FROM member")
	c.sql(host, "DELETE FROM g2.docs")
	if e, rows := s.until("error"); rows != "" || !strings.Contains(e.Data, "forbidden") {
		c.t.Errorf("after the revocation, ann gets %s and %s", rows, e.Data)
	}
}
