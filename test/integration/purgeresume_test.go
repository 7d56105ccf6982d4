package integration

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/suite"
)

type polledChange struct {
	Event, Position string
	Data            struct {
		Partition, Offset json.Number
		Row               struct{ Stream string }
	}
}

// changesFrom returns the rows, changes and resets of a poll of the table t.
func (s *served) changesFrom(from string, header ...string) []polledChange {
	s.t.Helper()
	var reply struct{ Events []polledChange }
	body := s.body(http.MethodGet, "/v1/subscribe?"+url.Values{"sql": {"SELECT * FROM t"}, "poll": {"0"}, "from": {from}}.Encode(), "", header...)
	must(s.t, json.Unmarshal([]byte(body), &reply))
	s.want(body, `"ready"`)
	return slices.DeleteFunc(reply.Events, func(e polledChange) bool { return e.Event == "subscribed" || e.Event == "ready" })
}

// wantEvents compares the types and offsets of the result of changesFrom.
func (s *served) wantEvents(from, want string, header ...string) []polledChange {
	s.t.Helper()
	events := s.changesFrom(from, header...)
	var got []string
	for _, e := range events {
		got = append(got, e.Event+e.Data.Offset.String())
	}
	if strings.Join(got, " ") != want {
		s.t.Fatalf("from %s: got %v, want %s", from, got, want)
	}
	return events
}

const purgedEvents = `CREATE TABLE t (stream TEXT, version BIGINT, PRIMARY KEY (stream, version)) WITH (type = 'events', partitions = %d)`

func TestCatchUpSubscriptionsSurvivePurges(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	c := testConfig(t.TempDir())
	s := start(t, c)
	s.sql(fmt.Sprintf(purgedEvents, 1) + `; CREATE TABLE members (stream TEXT PRIMARY KEY); INSERT INTO members VALUES ('b');
		CREATE USER ann PASSWORD 'a long password'; GRANT SELECT, SUBSCRIBE ON t TO ann;
		CREATE POLICY own ON t FOR SELECT USING (stream IN (SELECT stream FROM members)); INSERT INTO t (stream) VALUES ('gone'), ('b')`)
	ann := []string{"Authorization", basic("ann", "a long password")}
	hers, middle := s.wantEvents("offset:0", "insert1", ann...)[0].Position, s.cell(`SELECT now()`)
	s.acknowledge("n", s.pollNamed("n&ack=client&sql=SELECT+*+FROM+t", "row row ready").Position)
	s.sql(`INSERT INTO t (stream) VALUES ('b'), ('b')`)
	s.purge(`PURGE FROM t WHERE stream = 'gone'`)
	s.stop()
	s = start(t, c)

	s.wantEvents("offset:0", "insert1 insert2 insert3")
	s.wantEvents("offset:2", "insert2 insert3")
	s.wantEvents("offset:3", "insert3")
	s.wantEvents("offset:4", "")
	s.wantEvents(middle, "insert2 insert3")
	s.wantEvents(hers, "insert2 insert3", ann...)
	s.wantAnswer(`SELECT stream FROM t AS OF POSITION $1`, `[["b"]]`, hers)
	s.acknowledge("n", s.pollNamed("n", "ready insert insert").Events[2].Position)
	replayed := s.wantEvents("earliest", "insert1 insert2 insert3")

	s.sql(`INSERT INTO t (stream) VALUES ('gone'), ('b')`)
	s.purge(`PURGE FROM t WHERE stream = 'gone'`)
	s.sql(`INSERT INTO t (stream) VALUES ('b')`)
	s.pollNamed("n", "ready insert insert insert")
	s.wantEvents(replayed[0].Position, "insert2 insert3 insert6 insert8")
	s.wantEvents(replayed[2].Position, "insert6 insert8")

	// Retention ends positions, but not offsets. The next purge deletes the useless ones.
	s.sql(`ALTER TABLE t SET (retention = '1s')`)
	s.trimLog("t", "9")
	s.pollNamed("n", "reset( row){5} ready")
	s.wantEvents(s.wantEvents("offset:3", "insert3 insert6 insert8")[0].Position, "insert6 insert8")
	s.purge(`PURGE FROM t WHERE version = 1`)
	s.wantAnswer(`SELECT end_offset FROM system.log_positions`, `[[10]]`)
}

func TestEveryPositionSurvivesAPurge(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql(fmt.Sprintf(purgedEvents, 3))
	_, first := s.poll(`SELECT * FROM t`, "")
	for n := range 6 {
		s.sql(fmt.Sprintf(`INSERT INTO t (stream) SELECT 's' || range FROM range(%d)`, n+2))
	}
	s.sql(`DELETE FROM t WHERE stream = 's4'`)
	readers := [][]polledChange{s.changesFrom(first), s.changesFrom("earliest")}
	s.purge(`PURGE FROM t WHERE stream = 's1'`)
	for _, before := range readers {
		if len(before) != 30 {
			t.Fatalf("got %d changes", len(before))
		}
		for i, e := range before {
			want := slices.DeleteFunc(slices.Clone(before[i+1:]), func(e polledChange) bool { return e.Data.Row.Stream == "s1" })
			if got := s.changesFrom(e.Position); !slices.Equal(got, want) {
				t.Fatalf("after %v:\ngot  %v\nwant %v", e, got, want)
			}
		}
	}
}

func TestPurgeResetsOnlyReadersThatMayHaveItsRows(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql(`CREATE TABLE t (id INT PRIMARY KEY) WITH (partitions = 1); INSERT INTO t VALUES (1), (2), (3)`)
	before := s.wantEvents("offset:0", "insert0 insert1 insert2")
	s.sql(`DELETE FROM t WHERE id = 1`)
	s.purge(`PURGE FROM t WHERE id = 2`)
	s.wantEvents(before[0].Position, "insert2 delete3")
	s.wantEvents(before[1].Position, "insert2 delete3 reset row2")
}
