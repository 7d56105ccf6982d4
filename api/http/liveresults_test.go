package http

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/log"
)

// liveResults returns live queries with aggregates or ORDER BY. Ties are broken explicitly, because
// SELECT might otherwise return different rows.
func liveResults() []string {
	return []string{
		"SELECT count(*) FROM m",
		"SELECT count(*) AS n, sum(big), min(room), max(sent) FROM m WHERE i > 1000",
		"SELECT room, count(*) AS n, sum(small), sum(i), sum(big), sum(d), sum(f), sum(r), sum(ok) FROM m GROUP BY room",
		"SELECT room, avg(small), avg(i), avg(big), avg(d), avg(f), avg(r) FROM m GROUP BY room",
		"SELECT ok, min(small), min(i), min(big), min(d), min(f), min(r), min(ok), min(due), min(sent), min(tz), min(u), min(tags) FROM m GROUP BY ok",
		"SELECT ok, max(small), max(i), max(big), max(d), max(f), max(r), max(room), max(due), max(sent), max(tz), max(u), max(tags) FROM m GROUP BY ok",
		"SELECT count(room), count(DISTINCT room), count(DISTINCT f) AS f, sum(DISTINCT i) AS i, count(*) FILTER (WHERE ok) AS yes FROM m",
		"SELECT date_trunc('month', sent) AS month, count(*) AS n FROM m GROUP BY 1",
		"SELECT i % 3 AS third, f, count(*) AS n FROM m GROUP BY third, f HAVING n > 1 AND max(small) IS NOT NULL",
		"SELECT upper(room) AS name, sum(big) / count(*) AS mean, round(avg(d), 2) AS rounded, coalesce(max(small), 0) + 1 AS next, sum(big) AS total FROM m GROUP BY room",
		"SELECT tags, j, count(*) AS n FROM m GROUP BY tags, j",
		"SELECT id, room, f FROM m ORDER BY f DESC, id LIMIT 5",
		"SELECT * FROM m WHERE ok ORDER BY sent NULLS FIRST, room DESC, id LIMIT 7 OFFSET 2",
		"SELECT room, d AS price FROM m ORDER BY price, id DESC LIMIT 4",
		"SELECT room, count(*) AS n FROM m GROUP BY room ORDER BY n DESC, room LIMIT 3",
		"SELECT due, sum(d) AS total FROM m WHERE room LIKE 'r%' GROUP BY due HAVING count(*) > 1 ORDER BY 2 DESC NULLS LAST, due LIMIT 3 OFFSET 1",
	}
}

// liveResult is a client that maintains a live result.
type liveResult struct {
	sql     string
	columns []wire.Column
	rows    []string
	due     []sseFrame
	shown   map[string][]string // by position
	err     error
}

// follow reads events until the position end is covered. It applies each group of events when the
// ID that completes it arrives.
func (l *liveResult) follow(c *sseClient, end log.Position) error {
	for {
		f, ok := c.next()
		if !ok {
			return fmt.Errorf("the stream ended: %w", c.lines.Err())
		}
		switch f.event {
		case "subscribed":
			var p struct{ Columns []wire.Column }
			if err := json.Unmarshal([]byte(f.data), &p); err != nil {
				return err
			}
			l.columns = p.Columns
		case "error":
			return fmt.Errorf("%s", f.data)
		default:
			l.due = append(l.due, f)
		}
		if f.id == "" {
			continue
		}
		for _, d := range l.due {
			if err := l.apply(d); err != nil {
				return err
			}
		}
		l.due = nil
		l.shown[f.id] = slices.Clone(l.rows)
		if at, err := log.ParsePosition(f.id); err != nil || at.Covers(end) {
			return err
		}
	}
}

func (l *liveResult) apply(f sseFrame) error {
	var p struct {
		Row, Old, New json.RawMessage
		OldIndex      *int `json:"old_index"`
		Index         *int
	}
	if err := json.Unmarshal([]byte(f.data), &p); err != nil {
		return err
	}
	gone, come := p.Old, p.New
	switch f.event {
	case "row", "insert":
		come = p.Row
	case "delete":
		gone, p.OldIndex = p.Row, p.Index
	}
	if gone != nil {
		at := slices.Index(l.rows, string(gone))
		if p.OldIndex != nil {
			at = *p.OldIndex
		}
		if at < 0 || at >= len(l.rows) || l.rows[at] != string(gone) {
			return fmt.Errorf("%s %s does not fit %q", f.event, f.data, l.rows)
		}
		l.rows = slices.Delete(l.rows, at, at+1)
	}
	if come != nil {
		at := len(l.rows)
		if p.Index != nil {
			at = *p.Index
		}
		l.rows = slices.Insert(l.rows, at, string(come))
	}
	return nil
}

// randomRow returns a row of m as JSON. Its floats are sums of a few powers of two, so that their
// total does not depend on the order of addition.
func randomRow(rnd *rand.Rand) string {
	maybe := func(v any) any {
		if rnd.IntN(8) == 0 {
			return nil
		}
		return v
	}
	row := map[string]any{
		"id": rnd.IntN(60), "room": maybe([]string{"red", "r2", "blue", "Grün", ""}[rnd.IntN(5)]), "small": maybe(rnd.IntN(100) - 50),
		"i": maybe(rnd.IntN(5000)), "big": maybe(rnd.Int64() / 4), "d": maybe(fmt.Sprintf("%d.%02d", rnd.IntN(2000)-1000, rnd.IntN(100))),
		"f": maybe(float64(rnd.IntN(40)-20) / 4), "r": maybe(float64(rnd.IntN(10)) / 2), "ok": maybe(rnd.IntN(2) == 0),
		"due": maybe(fmt.Sprintf("2026-0%d-0%d", 1+rnd.IntN(2), 1+rnd.IntN(4))), "sent": maybe(fmt.Sprintf("2026-0%d-11T10:00:0%d.5", 1+rnd.IntN(5), rnd.IntN(10))),
		"tz": maybe(fmt.Sprintf("2026-01-11T1%d:00:00Z", rnd.IntN(10))), "u": maybe(fmt.Sprintf("00000000-0000-0000-0000-00000000000%d", rnd.IntN(10))),
		"j": maybe(map[string]int{"a": rnd.IntN(2)}), "tags": maybe([]string{"x", "y"}[:rnd.IntN(3)]),
	}
	raw, err := json.Marshal(row)
	if err != nil {
		panic(err)
	}
	return string(raw)
}

// TestLiveResultsEqualSelect performs random writes while clients maintain live results. Each
// client's result at a position must equal that of SELECT as of that position, in values, names and
// types.
func TestLiveResultsEqualSelect(t *testing.T) {
	suite.Long(t)
	rnd := seed.Rand(t)
	s := newStack(t, RequestLimits{})
	s.sql(`CREATE TABLE m (id BIGINT PRIMARY KEY, room TEXT, small SMALLINT, i INTEGER, big BIGINT, d DECIMAL(10,2), f DOUBLE, r REAL, ok BOOLEAN, due DATE, sent TIMESTAMP,
		tz TIMESTAMPTZ, u UUID, j JSON, tags TEXT[]) WITH (partitions = 2)`)
	write := func(rounds int) (at string) {
		for range rounds {
			rows := make([]string, 1+rnd.IntN(6))
			for i := range rows {
				rows[i] = randomRow(rnd)
			}
			at = s.write("/v1/tables/default/m/rows?mode=upsert", "["+strings.Join(rows, ",")+"]").Position
			if rnd.IntN(3) == 0 {
				at = s.sql(fmt.Sprintf("DELETE FROM m WHERE id BETWEEN %d AND %d", rnd.IntN(60), rnd.IntN(60))).Results[0].Position
			}
		}
		return at
	}
	write(20)
	var lives []*liveResult
	var clients []*sseClient
	for _, sql := range liveResults() {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, s.url+"/v1/subscribe?sql="+url.QueryEscape(sql), nil)
		must(t, err)
		response, err := http.DefaultClient.Do(request)
		must(t, err)
		defer response.Body.Close()
		c := &sseClient{t: t, response: response, lines: bufio.NewScanner(response.Body)}
		c.lines.Buffer(nil, 1<<20)
		lives, clients = append(lives, &liveResult{sql: sql, shown: map[string][]string{}}), append(clients, c)
	}
	write(60)
	end, err := log.ParsePosition(write(1))
	must(t, err)
	var wg sync.WaitGroup
	for i, l := range lives {
		wg.Go(func() { l.err = l.follow(clients[i], end) })
	}
	wg.Wait()
	for _, l := range lives {
		if l.err != nil {
			t.Errorf("%s: %v", l.sql, l.err)
			continue
		}
		compared := 0
		for at, rows := range l.shown {
			if compared++; compared > 6 || !l.compare(t, s, at, rows) {
				break
			}
		}
	}
}

// compare runs the query as of a position and reports whether the result equals the client's.
func (l *liveResult) compare(t *testing.T, s *stack, at string, rows []string) bool {
	t.Helper()
	reply := s.sql(strings.Replace(l.sql, "FROM m", "FROM m AS OF POSITION '"+at+"'", 1)).Results[0]
	if !slices.Equal(l.columns, reply.Columns) {
		t.Errorf("%s: columns %v, SELECT has %v", l.sql, l.columns, reply.Columns)
		return false
	}
	var want []string
	for _, row := range reply.Rows {
		var b bytes.Buffer
		for i, cell := range row {
			name, err := json.Marshal(reply.Columns[i].Name)
			must(t, err)
			fmt.Fprintf(&b, ",%s:%s", name, cell)
		}
		want = append(want, "{"+strings.TrimPrefix(b.String(), ",")+"}")
	}
	if !strings.Contains(l.sql, "ORDER BY") {
		slices.Sort(want)
		slices.Sort(rows)
	}
	if !slices.Equal(rows, want) {
		t.Errorf("%s at %s: shown\n%s\nwant\n%s", l.sql, at, strings.Join(rows, "\n"), strings.Join(want, "\n"))
		return false
	}
	return true
}
