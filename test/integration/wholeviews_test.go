package integration

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"testing"

	"github.com/tidwall/gjson"
	"github.com/twmb/franz-go/pkg/kgo"

	"kalamlog.dev/kalam/test/fixture"
)

// commitReader checks the commit headers of a topic whose transactions each give all rows a new rate.
type commitReader struct {
	*served
	client *kgo.Client
	sizes  map[int32]int64 // the rows of each partition
	prefix string          // of the values
}

func (s *served) readCommits(topic string, options ...kgo.Opt) *commitReader {
	c, err := kgo.NewClient(append(options, kgo.SeedBrokers(s.kafka), kgo.ConsumeTopics(topic), kgo.DisableClientMetrics())...)
	must(s.t, err)
	s.t.Cleanup(c.Close)
	return &commitReader{s, c, map[int32]int64{}, "1:"}
}

// read consumes n records, and returns the number of records for each commit.
func (r *commitReader) read(n int) map[string]int {
	ctx, cancel := context.WithTimeout(r.t.Context(), fixture.Patience)
	defer cancel()
	commits, open := map[string]int{}, map[int32]int{}
	for n > 0 {
		fetches := r.client.PollFetches(ctx)
		must(r.t, fetches.Err())
		fetches.EachPartition(func(p kgo.FetchTopicPartition) {
			if size := r.sizes[p.Partition]; size > 0 && (p.HighWatermark%size != 0 || p.LastStableOffset != p.HighWatermark) {
				r.t.Errorf("a partition of %d rows ends at %d and %d", size, p.LastStableOffset, p.HighWatermark)
			}
		})
		for _, record := range fetches.Records() {
			p := record.Partition
			n, open[p] = n-1, open[p]+1
			for _, h := range record.Headers {
				commits[h.Key+" "+string(h.Value)] += open[p]
				r.sizes[p], open[p] = int64(open[p]), 0
			}
		}
	}
	return commits
}

func (r *commitReader) wantCommits(count, rows int) {
	commits := r.read(count * rows)
	for header, n := range commits {
		if n != rows || !strings.HasPrefix(header, "kalam.commit "+r.prefix) {
			r.t.Errorf("%s ends %d records", header, n)
		}
	}
	if len(commits) != count {
		r.t.Errorf("commits: %v", commits)
	}
}

func TestConsumersAndPollsGetWholeResults(t *testing.T) {
	t.Parallel()
	const rows, rounds = 150, 3
	c := testConfig(t.TempDir())
	s := start(t, c)
	s.sql(fmt.Sprintf(`CREATE TABLE accounts (id INT PRIMARY KEY, k INT, pad TEXT) WITH (partitions = 1); CREATE TABLE rates (k INT PRIMARY KEY, rate INT);
		INSERT INTO rates VALUES (0, 0); INSERT INTO accounts SELECT range, 0, repeat('x', 10000) FROM range(%d);
		CREATE MATERIALIZED VIEW v WITH (budget = 2, partitions = 3) AS SELECT id, rate FROM accounts JOIN rates USING (k)`, rows))
	poll := func(from string) gjson.Result {
		return gjson.Parse(s.body(http.MethodGet, "/v1/subscribe?"+url.Values{"sql": {"SELECT * FROM v"}, "poll": {"60"}, "from": {from}}.Encode(), ""))
	}
	reply, live := poll("earliest"), s.readCommits("v", kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	live.wantCommits(1, rows)
	for range rounds {
		polled := make(chan gjson.Result, 1)
		go func() { polled <- poll(reply.Get("position").Str) }()
		s.awaitMetric("kalam_subscribe_active 1")
		s.sql(`UPDATE rates SET rate = rate + 1`)
		live.wantCommits(1, rows)
		reply = <-polled
		s.want(reply.Get(`events.#(event="update")#|#`).Raw, strconv.Itoa(rows))
	}
	s.stop()
	s = start(t, c)
	s.readCommits("default.v.changes", kgo.FetchMaxPartitionBytes(1000)).wantCommits(1+rounds, rows)
	s.readCommits("accounts").wantCommits(1, rows)
	events := poll(reply.Get("events.11.position").Str).Get("events.#.event").Raw // after ten updates
	s.want(events, `["subscribed",`+strings.Repeat(`"update",`, rows-10)+`"ready"]`)

	s.sql(`ALTER TABLE v SET (retention = '1s'); ALTER TABLE rates SET (retention = '1s'); FLUSH TABLE rates`)
	for table, size := range map[string]int{"v": rows, "rates": 1} {
		s.trimLog(table, strconv.Itoa((1+rounds)*size))
		files := s.readCommits(table, kgo.FetchMaxPartitionBytes(4000))
		files.prefix = "20" // a time
		files.wantCommits(1+rounds, size)
	}
}

func TestSelectWarnsOfOmittedRows(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql(`CREATE TABLE t (id INT PRIMARY KEY, n TEXT); INSERT INTO t VALUES (1, '1'); CREATE USER ann;
		CREATE MATERIALIZED VIEW v AS SELECT id, n::INT AS n FROM t; CREATE MATERIALIZED VIEW total AS SELECT sum(n) AS n FROM v;
		CREATE VIEW plain AS SELECT * FROM v WHERE id = 1; GRANT SELECT ON plain, total TO ann`)
	for _, c := range []struct {
		change, query string
		warns         bool
	}{
		{`SELECT 1`, `SELECT * FROM v`, false},
		{`INSERT INTO t VALUES (2, 'n/a')`, `SELECT * FROM v`, true},
		{`SELECT 1`, `SELECT * FROM v WHERE id = 1`, true},
		{`SELECT 1`, executeAs("ann", `SELECT * FROM total`), true},
		{`SELECT 1`, executeAs("ann", `SELECT * FROM plain`), false},
		{`CREATE POLICY p ON t USING (id = 1); ALTER TABLE total DISABLE ROW LEVEL SECURITY`, executeAs("ann", `SELECT * FROM total`), false},
		{`DELETE FROM t WHERE id = 2`, `SELECT * FROM total`, false},
	} {
		s.sql(c.change)
		out, errs, code := command(t, "", "sql", "--url", s.url, "-c", c.query)
		if code != 0 || strings.Contains(out+errs, "omits rows") != c.warns {
			t.Errorf("%s after %s: %s%s", c.query, c.change, out, errs)
		}
	}
}
