package integration

import (
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/test/fixture"
)

// shownBy names the tests that show what a decision is for, where that takes a server that is
// killed, several nodes or another client.
func shownBy() map[string]string {
	return map[string]string{
		"0002": "TestKill", "0003": "TestBitFlips", "0004": "TestKill", "0009": "TestRetention", "0010": "TestCluster", "0012": "TestCluster",
		"0013": "TestKillBbolt", "0014": "TestRestoreOfARestore", "0015": "TestClusterOfSeveralGroups", "0020": "TestKillIndexes",
		"0023": "TestNamedLiveQueryThroughKills", "0025": "TestJavaScript", "0029": "TestMatrix", "0030": "TestKillWithSpools",
		"0031": "TestRollingUpgrade",
		"0032": "TestViewsAcrossAFailover", "0033": "TestRandomJoins", "0034": "TestWriteIsNotAppliedAfterARevocation",
		"0035": "TestUpgradeFromRecovery", "0036": "TestPlacedGroupMovesUnderWrites",
		"0037": "TestLeaderFinishesTheMigrationOfAStalledNode",
	}
}

// TestDecisions looks for what each of docs/internals/decisions promises in a server as users start it. A new
// decision needs a case here, or a test of its own.
func TestDecisions(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	peers := fixture.FreeAddress(t)
	s := startWith(t, []setting{{"cluster.peers", `["1=` + peers + `"]`, nil}})
	s.sql(`CREATE TABLE items (id BIGINT PRIMARY KEY, n BIGINT, CHECK (n < 1000)); INSERT INTO items SELECT i, i FROM range(10) AS r(i)`)
	checks := map[string]func(){
		"0001": s.showsPositions, "0005": s.showsAtomicWrites, "0006": s.showsSupersededRows, "0007": s.showsNumbers, "0008": s.showsEnter,
		"0011": func() {
			beside := *s
			beside.url = "http://" + peers
			// any answer is one of HTTP, on the port that Raft has
			beside.body(http.MethodGet, "/", "")
		},
		"0018": s.showsSearches, "0019": s.showsConstraints, "0021": s.showsFeeds, "0022": s.showsLiveResults, "0024": s.showsStreams,
		"0026": s.showsPrunedFiles, "0027": s.showsQueryMemory, "0028": s.showsFewFiles,
	}
	tests := namesOfTests(t, ".", "../system", "../linktest", "../differential", "../../query")
	files, err := filepath.Glob("../../docs/internals/decisions/[0-9]*.md")
	if err != nil || len(files) == 0 {
		t.Fatalf("no decisions: %v", err)
	}
	for _, file := range files {
		number := filepath.Base(file)[:4]
		if elsewhere := shownBy()[number]; elsewhere != "" {
			if !tests[elsewhere] {
				t.Errorf("%s is shown by %s, which is gone", filepath.Base(file), elsewhere)
			}
			continue
		}
		check := checks[number]
		if check == nil {
			t.Errorf("nothing shows %s", filepath.Base(file))
			continue
		}
		t.Run(number, func(t *testing.T) {
			s.t = t
			check()
		})
	}
	s.t = t
	s.stop()
}

// namesOfTests lists the tests in folders.
func namesOfTests(t *testing.T, folders ...string) map[string]bool {
	t.Helper()
	names := map[string]bool{}
	for _, folder := range folders {
		files, err := filepath.Glob(filepath.Join(folder, "*_test.go"))
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			raw, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range regexp.MustCompile(`(?m)^func (Test\w+)`).FindAllStringSubmatch(string(raw), -1) {
				names[m[1]] = true
			}
		}
	}
	return names
}

// A write to many partitions has one position, which any read can wait for.
func (s *served) showsPositions() {
	reply := s.body(http.MethodPost, "/v1/tables/default/items/rows?mode=upsert", `[{"id":1,"n":1},{"id":2,"n":2},{"id":3,"n":3},{"id":4,"n":4}]`)
	m := regexp.MustCompile(`"position":"(1:\d+)"`).FindStringSubmatch(reply)
	if m == nil {
		s.t.Fatalf("no position in %s", reply)
	}
	s.want(s.body(http.MethodGet, "/v1/tables/default/items/rows/4?at_least="+m[1], ""), `"n":4`)
}

func (s *served) showsAtomicWrites() {
	s.want(s.statement(`INSERT INTO items VALUES (101, 1), (102, 1), (103, 1), (1, 1)`), "duplicate_key")
	s.await(`SELECT count(*) FROM items WHERE id > 100`, "0")
}

func (s *served) showsSupersededRows() {
	s.sql(`CREATE TABLE changed (i BIGINT PRIMARY KEY, n BIGINT); INSERT INTO changed SELECT i, 1 FROM range(10) AS r(i)`)
	s.flush("changed", 1)
	s.sql(`UPDATE changed SET n = 2 WHERE i < 5`)
	s.await(`SELECT sum(n) FROM changed`, "15")
	s.flush("changed", 2)
	s.await(`SELECT sum(n) FROM changed`, "15")
	s.await(`SELECT count(*) > 0 FROM system.superseded JOIN system.tables ON table_id = id WHERE name = 'changed'`, "true")
}

// flush waits for the number-th flush of a table.
func (s *served) flush(table string, number int) {
	s.t.Helper()
	s.sql(`FLUSH TABLE ` + table)
	s.await(`SELECT max(flush) FROM system.flushed JOIN system.tables ON table_id = id WHERE name = '`+table+`'`, strconv.Itoa(number))
}

func (s *served) showsNumbers() {
	s.want(s.statement(`SELECT 9007199254740993::BIGINT, 0.10::DECIMAL(4, 2)`), `[9007199254740993,"0.10"]`)
}

// poll returns the events of a live query behind a position, "" for the present, and the position
// behind them.
func (s *served) poll(sql, from string) (events, position string) {
	s.t.Helper()
	events = s.body(http.MethodGet, "/v1/subscribe?"+url.Values{"sql": {sql}, "poll": {"60"}, "from": {from}}.Encode(), "")
	m := regexp.MustCompile(`"position":"([^"]+)"\}\n$`).FindStringSubmatch(events)
	if m == nil {
		s.t.Fatalf("no position in %s", events)
	}
	return events, m[1]
}

func (s *served) showsEnter() {
	const query = `SELECT id FROM items WHERE n = 77`
	_, at := s.poll(query, "")
	s.sql(`UPDATE items SET n = 77 WHERE id = 5`)
	events, at := s.poll(query, at)
	s.want(events, `"event":"insert"`)
	s.want(events, `"transition":"enter"`)
	s.sql(`UPDATE items SET n = 5 WHERE id = 5`)
	events, _ = s.poll(query, at)
	s.want(events, `"transition":"leave"`)
}

// Increments by a query of its own are not lost beside each other.
func (s *served) showsSearches() {
	s.sql(`CREATE TABLE counter (id BIGINT PRIMARY KEY, n BIGINT); INSERT INTO counter VALUES (1, 0)`)
	var all sync.WaitGroup
	for range 5 {
		all.Go(func() {
			for strings.Contains(s.statement(`UPDATE counter SET n = (SELECT max(n) + 1 FROM counter) WHERE id = 1`), "serialization_failure") {
			}
		})
	}
	all.Wait()
	s.await(`SELECT n FROM counter`, "5")
}

func (s *served) showsConstraints() {
	s.want(s.body(http.MethodPost, "/v1/tables/default/items/rows", `{"id":200,"n":5000}`), "check_violation")
}

// Two who ask the same are told the same event under the same position.
func (s *served) showsFeeds() {
	const query = `SELECT id FROM items WHERE id >= 300`
	_, at := s.poll(query, "")
	s.sql(`INSERT INTO items VALUES (300, 1)`)
	first, behind := s.poll(query, at)
	second, same := s.poll(query, at)
	s.want(first, `"id":300`)
	s.want(second, `"id":300`)
	s.want(same, behind)
}

func (s *served) showsLiveResults() {
	const query = `SELECT count(*) AS n FROM items WHERE id >= 400`
	_, at := s.poll(query, "")
	s.sql(`INSERT INTO items VALUES (400, 1), (401, 1)`)
	events, _ := s.poll(query, at)
	s.want(events, `"n":2`)
}

// The reply of a stream ends with its connection.
func (s *served) showsStreams() {
	r, err := http.NewRequestWithContext(s.t.Context(), http.MethodGet, s.url+"/v1/subscribe?sql="+url.QueryEscape(`SELECT id FROM items`), http.NoBody)
	if err != nil {
		s.t.Fatal(err)
	}
	reply, err := http.DefaultClient.Do(r)
	if err != nil {
		s.t.Fatal(err)
	}
	defer reply.Body.Close()
	if !reply.Close || len(reply.TransferEncoding) > 0 || reply.ContentLength != -1 {
		s.t.Errorf("the stream has the header %v, %v", reply.Header, reply.TransferEncoding)
	}
}

// A query reads no file that cannot hold what it looks for: this one is gone.
func (s *served) showsPrunedFiles() {
	s.sql(`CREATE TABLE days (id BIGINT PRIMARY KEY, day DATE); INSERT INTO days VALUES (1, '2024-01-01')`)
	s.flush("days", 1)
	s.sql(`INSERT INTO days VALUES (2, '2024-02-02')`)
	s.flush("days", 2)
	s.await(`SELECT count(*) FROM days`, "2")
	path := s.cell(`SELECT path FROM system.data_files JOIN system.tables ON table_id = id WHERE name = 'days' AND flush = 1`)
	if err := os.Remove(filepath.Join(s.cell(`SELECT place FROM system.storages WHERE name = 'data_files'`), path)); err != nil {
		s.t.Fatal(err)
	}
	s.await(`SELECT count(*) FROM days WHERE day = '2024-02-02'`, "1")
	s.sql(`DROP TABLE days`)
}

func (s *served) showsQueryMemory() {
	const hungry = `{"memory_limit":"16MiB","sql":"SELECT length(string_agg(repeat('x', 1000), '')) FROM range(50000)"}`
	s.want(s.body(http.MethodPost, "/v1/sql", hungry), "out_of_memory")
	s.await(`SELECT 1`, "1")
}

// A small flush is one file, unless the table names a strategy, even the default one.
func (s *served) showsFewFiles() {
	for name, options := range map[string]string{"small": "", "chosen": ` WITH (sharding = 'alphabetic')`} {
		s.sql(fmt.Sprintf(`CREATE TABLE %s (id TEXT PRIMARY KEY)%s`, name, options))
		s.sql(fmt.Sprintf(`INSERT INTO %s SELECT chr((97 + i %% 26)::INTEGER) || i FROM range(20000) AS r(i)`, name))
		s.flush(name, 1)
		files := s.cell(`SELECT count(*) FROM system.data_files JOIN system.tables ON table_id = id WHERE name = '` + name + `'`)
		if want := map[string]string{"small": "1", "chosen": "26"}[name]; strings.TrimSpace(files) != want {
			s.t.Errorf("20,000 rows of %s are in %s files", name, files)
		}
	}
}
