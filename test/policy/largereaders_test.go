package policy

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/tidwall/gjson"
	"github.com/twmb/franz-go/pkg/kgo"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/test/fixture"
)

// The queries that a heldCommit compares. The first ones are live queries of one table.
var (
	largeTableQueries = []string{
		"SELECT id, n FROM a WHERE id % 50 = 0", "SELECT n, count(*) FROM b GROUP BY n", "SELECT id FROM a ORDER BY n, id * n DESC, id LIMIT 3",
		"SELECT n FROM total", "SELECT x, y, c FROM pairs", "SELECT n, c FROM far.fed",
	}
	largeLiveQueries = append(slices.Clip(largeTableQueries),
		"SELECT id FROM docs",
		"SELECT a.n AS x, b.n AS y FROM a JOIN b USING (id) WHERE id IN (0, 1499)",
		"SELECT (SELECT median(n) + sum(n) FROM a) AS x, (SELECT sum(n) FROM b) AS y, n FROM total",
	)
	largeQueries = append(slices.Clip(largeLiveQueries),
		"SELECT n FROM a WHERE id = 0", "SELECT id FROM a WHERE u = 1", "SELECT count(*) FROM a WHERE n = 1", "SELECT median(id) FROM docs",
		"SELECT count(*) FROM jobs", "SELECT count(*) FROM CHANGES(a)", "SELECT f.n, sum(b.n) FROM far.fed f, b GROUP BY 1",
	)
)

// readers returns functions that each read the tables of largeSchema once.
func (w *world) readers() map[string]func() string {
	all := map[string]func() string{"Kafka": w.consumeCommits}
	for _, sql := range largeQueries {
		all[sql] = func() string { return w.selected(sql) }
	}
	for _, key := range []string{"50", "100", "150"} {
		for _, table := range []string{"a", "docs"} {
			path := "/v1/tables/default/" + table + "/rows/" + key
			all[path] = func() string {
				_, reply := w.request(w.token, http.MethodGet, path, "")
				return masked(reply)
			}
		}
		all["WebSocket "+key] = func() string {
			return masked(w.ask(message{Type: "row", Namespace: "default", Table: "a", Key: key}).Body)
		}
	}
	return all
}

func (w *world) answers() map[string]string {
	all := map[string]string{}
	for name, read := range w.readers() {
		all[name] = read()
	}
	return all
}

// consumeCommits reads one partition of a. It returns the high watermark and the offsets that end a commit.
func (w *world) consumeCommits() string {
	c := w.kafka(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"a": {0: kgo.NewOffset().AtStart()}}))
	defer c.Close()
	var commits []int64
	next, end := int64(0), int64(1)
	for ctx := fixture.Within(w.t, fixture.Patience); next < end; {
		fetches := c.PollFetches(ctx)
		must(w.t, fetches.Err())
		fetches.EachPartition(func(p kgo.FetchTopicPartition) { end = p.HighWatermark })
		for _, r := range fetches.Records() {
			next = r.Offset + 1
			if len(r.Headers) > 0 {
				commits = append(commits, next)
			}
		}
	}
	return fmt.Sprint(end, commits)
}

// icebergPosition flushes a, and returns the position of its newest snapshot.
func (n *node) icebergPosition() string {
	n.admin("FLUSH TABLE a")
	n.awaitJobs()
	_, reply := n.request("", http.MethodGet, "/iceberg/v1/namespaces/default/tables/a", "")
	position := gjson.GetBytes(reply, `metadata.snapshots.@reverse.0.summary.kalam\.position`).Str
	if position == "" {
		n.t.Fatalf("no snapshot: %s", reply)
	}
	return position
}

// repeatableRead begins a transaction, and returns a function that checks that it lacks largeWrites.
func (n *node) repeatableRead() (check func()) {
	begun := n.send(n.t.Context(), "", http.MethodPost, "/v1/sql", n.body("BEGIN ISOLATION LEVEL REPEATABLE READ", map[string]any{"session": "new"}))
	_, err := io.ReadAll(begun.Body) // an early Close can cancel the request
	must(n.t, errors.Join(err, begun.Body.Close()))
	const sql = "SELECT n FROM a WHERE id = 0; SELECT median(n)::INT + sum(n) FROM a; SELECT sum(n) FROM b"
	return func() {
		_, reply := n.request("", http.MethodPost, "/v1/sql", n.body(sql, map[string]any{"session": begun.Header.Get(wire.SessionHeader)}))
		if gjson.GetBytes(reply, "results.#.rows.0.0").Raw != "[0,0,0]" {
			n.t.Errorf("REPEATABLE READ: %s", reply)
		}
	}
}

// largeFollowers returns a poll of each live query, and two sets.
func largeFollowers() (all []*follower) {
	add := func(connect transport, queries ...string) {
		f := &follower{connect: connect, report: func(*liveRows, string) {}}
		for _, sql := range queries {
			f.queries = append(f.queries, &liveRows{sql: sql})
		}
		all = append(all, f)
	}
	for _, sql := range largeLiveQueries {
		add((*world).overPoll, sql)
	}
	add((*world).overSSE, largeTableQueries...)
	add((*world).overSocket, largeLiveQueries...)
	return all
}

// caughtUp gives followers their initial rows.
func (h *heldCommit) caughtUp(all []*follower) []*follower {
	for _, f := range all {
		h.receive(f, false)
	}
	return all
}

// follow checks the results of followers until they have the transaction.
func (h *heldCommit) follow(all []*follower) {
	for _, f := range all {
		h.clients.Go(func() { h.receive(f, true) })
	}
}

// receive returns when all queries of f have the transaction, or else when all lack it.
func (h *heldCommit) receive(f *follower, committed bool) {
	var err error
	for ctx := fixture.Within(h.t, 3*fixture.Patience); err == nil; {
		err = f.connect(h.world, ctx, f.request("default"), func(e wire.LiveEvent) error {
			complete, err := f.receive(e)
			if complete && h.checkSet(f) == committed || h.t.Failed() {
				return errLeave
			}
			return err
		})
	}
	if !errors.Is(err, errLeave) {
		h.t.Errorf("%s, in a set of %d: %v", f.queries[0].sql, len(f.queries), err)
	}
}

// checkSet checks that all or none of the queries of f have the transaction.
func (h *heldCommit) checkSet(f *follower) (committed bool) {
	var ahead []string
	for _, l := range f.queries {
		if h.check(l.sql, fmt.Sprint(l.rows)) {
			ahead = append(ahead, l.sql)
		}
	}
	if len(ahead) > 0 && len(ahead) < len(f.queries) {
		h.t.Errorf("only these queries of a set have the transaction:\n%s", strings.Join(ahead, "\n"))
	}
	return len(ahead) > 0
}
