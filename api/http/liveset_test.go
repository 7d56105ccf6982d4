package http

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// setClient maintains the rows of a set of live queries.
type setClient struct {
	foldingClient
	queries []wire.SetQuery
	bags    []rowBag
	ended   map[int]string // error codes
	next    func() (event string, data []byte)
	close   func()
}

func newSetClient(t *testing.T, s *stack, queries ...string) *setClient {
	c := &setClient{foldingClient: foldingClient{t: t}, ended: map[int]string{}}
	for _, sql := range queries {
		c.queries, c.bags = append(c.queries, wire.SetQuery{SQL: sql}), append(c.bags, rowBag{})
	}
	c.connect(s)
	t.Cleanup(func() { c.close() })
	return c
}

func (c *setClient) connect(s *stack) {
	socket := s.dial(c.t)
	socket.send(`{"type":"subscribe","id":"q","body":{"queries":%s}}`, encode(c.queries))
	c.close = func() { socket.conn.CloseNow() }
	c.next = func() (string, []byte) {
		m, err := socket.read()
		must(c.t, err)
		return m.Event, m.Data
	}
}

// consistent returns the next position that includes all queries that have not ended.
func (c *setClient) consistent() string {
	for {
		event, raw := c.next()
		var data struct {
			Query         int
			Row, Old, New map[string]json.RawMessage
			Position      string
			Queries       []string
			Error         wire.Error
		}
		must(c.t, json.Unmarshal(raw, &data))
		switch bag := c.bags[data.Query]; event {
		case "subscribed":
		case "ended":
			c.ended[data.Query] = data.Error.Code
		case "reset":
			clear(bag)
		case "row", "insert":
			bag[string(encode(data.Row))]++
		case "update":
			c.remove(bag, data.Old)
			bag[string(encode(data.New))]++
		case "delete":
			c.remove(bag, data.Row)
		case "consistent":
			all := true
			for i, from := range data.Queries {
				c.queries[i].From = from
				all = all && (from != "" || c.ended[i] != "")
			}
			if all {
				return data.Position
			}
		default:
			c.t.Fatalf("%s: %s", event, raw)
		}
	}
}

// Writers never pause, so this also checks that the queries meet under load. Two clients share the
// results, and one of them reconnects.
func TestSetEqualsSelectAtItsPositions(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	root := newStack(t, RequestLimits{})
	root.sql(`CREATE USER ann; CREATE TABLE a (id INT PRIMARY KEY, n INT); CREATE TABLE b (id INT PRIMARY KEY, n INT);
		CREATE TABLE members (id INT PRIMARY KEY, active BOOLEAN); GRANT SUBSCRIBE ON SCHEMA default TO ann;
		CREATE POLICY p ON b USING (id IN (SELECT id FROM members WHERE active));
		INSERT INTO a SELECT i, 0 FROM range(8) r(i); INSERT INTO b FROM a; INSERT INTO members SELECT id, true FROM a`)
	ann := root.serveAs(t, identity.Caller{Name: "ann", Access: identity.Connect | identity.Subscribe})
	var stop atomic.Bool
	var writers sync.WaitGroup
	defer writers.Wait()
	defer stop.Store(true)
	for w := range 4 {
		writers.Go(func() {
			for rng := rand.New(rand.NewPCG(1, uint64(w))); !stop.Load(); {
				root.try(`BEGIN; UPDATE a SET n = n + 1 WHERE id = $1; UPDATE b SET n = n - 1 WHERE id = $2;
					UPDATE members SET active = NOT active WHERE id = $3; COMMIT`, rng.IntN(8), rng.IntN(8), rng.IntN(100))
			}
		})
	}
	queries := []string{
		"SELECT * FROM a", "SELECT * FROM a WHERE id = 3", "SELECT sum(n) AS s FROM a", "SELECT * FROM a ORDER BY n, id LIMIT 2",
		"SELECT * FROM b", "SELECT sum(n) AS s FROM b",
	}
	clients := []*setClient{newSetClient(t, ann, queries...), newSetClient(t, ann, queries[2:4]...)}
	seen := map[string]rowBag{} // by the query that must return it
	for round := range 60 {
		c := clients[round%2]
		at := "AS OF POSITION '" + c.consistent() + "'"
		past := strings.NewReplacer("FROM a", "FROM a "+at, "FROM b", fmt.Sprintf("FROM b %s WHERE id IN (SELECT id FROM members %s WHERE active)", at, at))
		for i, q := range c.queries {
			seen[past.Replace(q.SQL)] = maps.Clone(c.bags[i])
		}
		if round%20 == 10 {
			c.close()
			c.connect(ann)
		}
	}
	stop.Store(true)
	for sql, got := range seen {
		if want := bagOf(root.sql(sql)); !maps.Equal(got, want) {
			t.Errorf("%s: the set has %v, want %v", sql, got, want)
		}
	}
}

func TestSetOutlivesAQuery(t *testing.T) {
	t.Parallel()
	s := newStackOfGroups(t, RequestLimits{}, 3)
	s.sql("CREATE TABLE a (id INT PRIMARY KEY); CREATE TABLE b (id INT PRIMARY KEY); CREATE TABLE c (id INT PRIMARY KEY)")
	c := newSetClient(t, s, "SELECT * FROM a", "SELECT count(*) AS n FROM b", "SELECT * FROM c", "SELECT nothing FROM a")
	s.sql("DROP TABLE a CASCADE; INSERT INTO b VALUES (1); INSERT INTO c VALUES (1)")
	for c.bags[1][`{"n":1}`] != 1 || len(c.bags[2]) != 1 || len(c.ended) < 2 {
		c.consistent()
		s.sql("UPDATE c SET id = id + 1")
	}
	if c.ended[0] == "" || c.ended[3] == "" {
		t.Errorf("ended: %v", c.ended)
	}
	for _, body := range []string{`{"queries":[]}`, `{"queries":[{"sql":"SELECT * FROM b"}],"poll":0}`, `{"queries":[{"name":"x"}]}`} {
		if a := s.do(http.MethodPost, "/v1/subscribe", strings.NewReader(body)); a.status != http.StatusBadRequest {
			t.Errorf("%s: status %d, %s", body, a.status, a.body)
		}
	}
}

func TestSetFollowsAPolicyInAnotherGroup(t *testing.T) {
	t.Parallel()
	root := newStackOfGroups(t, RequestLimits{}, 3)
	root.sql(`CREATE USER ann; CREATE TABLE m (id INT PRIMARY KEY, active BOOLEAN); CREATE TABLE p (id INT PRIMARY KEY);
		GRANT SUBSCRIBE ON p TO ann; CREATE POLICY p ON p USING (id IN (SELECT id FROM m WHERE active));
		INSERT INTO m VALUES (1, false); INSERT INTO p VALUES (1)`)
	ann := root.serveAs(t, identity.Caller{Name: "ann", Access: identity.Connect | identity.Subscribe})
	c := newSetClient(t, ann, "SELECT id FROM p", "SELECT id FROM p ORDER BY id LIMIT 5", "SELECT id FROM p GROUP BY id")
	for round := 1; round <= 10; round++ {
		root.sql(strings.Repeat("UPDATE m SET active = NOT active;", 3))
		for done := false; !done; done = len(c.bags[0]) == round%2 {
			if at := c.consistent(); !maps.Equal(c.bags[0], c.bags[1]) || !maps.Equal(c.bags[0], c.bags[2]) {
				t.Fatalf("at %s: %v", at, c.bags)
			}
		}
	}
}

func TestSetResumesWithinRateLimit(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	s.sql("CREATE TABLE t (id INT PRIMARY KEY); CREATE USER bob PASSWORD 'secret' WITH (requests = 5); GRANT ALL ON t TO bob")
	c := newSetClient(t, s, slices.Repeat([]string{"SELECT id FROM t"}, 30)...)
	c.consistent()
	s = s.beside(t, func(o *Options) { o.Clock = clock.NewManual(time.Now()) }) // the limit never refills
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, s.url+"/v1/subscribe", bytes.NewReader(encode(map[string]any{"queries": c.queries})))
	must(t, err)
	r.SetBasicAuth("bob", "secret")
	reply, err := (&http.Client{Timeout: time.Minute}).Do(r)
	must(t, err)
	defer reply.Body.Close()
	for lines := bufio.NewScanner(reply.Body); lines.Text() != "event: consistent"; {
		if !lines.Scan() {
			t.Fatalf("status %d, and no consistent state: %v", reply.StatusCode, lines.Err())
		}
	}
}
