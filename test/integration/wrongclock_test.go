package integration

import (
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kalamlog.dev/kalam"
	"kalamlog.dev/kalam/cluster/timekeeper"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/test/fixture"
)

const clockYear = 365 * 24 * time.Hour

// clockedNode is a server in this process whose system clock the test sets.
type clockedNode struct {
	served
	settings map[string]string
	offset   atomic.Int64
	server   *kalam.Server
}

func newClockedNode(t *testing.T, settings map[string]string) *clockedNode {
	n := &clockedNode{settings: map[string]string{
		"server.data": t.TempDir(), "server.http": "127.0.0.1:0", "server.kafka": "",
		"server.max_clock_jump": "720h", "cluster.groups": "2", "cluster.spread_tables": "true",
		"storage.small_table_rows": "0", // scans check the data files
	}}
	n.t, n.output = t, &output{}
	maps.Copy(n.settings, settings)
	t.Cleanup(n.close)
	return n
}

func (n *clockedNode) open(offset time.Duration) (err error) {
	n.close()
	n.offset.Store(int64(offset))
	n.server, err = kalam.Start(n.t.Context(), kalam.Options{
		Settings: n.settings, Logger: slog.New(slog.NewTextHandler(n.output, nil)),
		Now: func() time.Time { return time.Now().Add(time.Duration(n.offset.Load())) },
	})
	if err == nil {
		n.url = "http://" + n.server.HTTPAddr().String()
	}
	return err
}

func (n *clockedNode) close() {
	if n.server != nil {
		n.server.Close()
		n.server = nil
	}
}

// openAll starts the nodes together.
func openAll(t *testing.T, nodes []*clockedNode, offsets ...time.Duration) {
	t.Helper()
	var wg sync.WaitGroup
	for i, n := range nodes {
		wg.Go(func() {
			if err := n.open(offsets[i]); err != nil {
				t.Error(err)
			}
		})
	}
	if wg.Wait(); t.Failed() {
		t.FailNow()
	}
}

func newClockedCluster(t *testing.T) (nodes []*clockedNode) {
	peers := fmt.Sprintf("1=%s,2=%s,3=%s", fixture.FreeAddress(t), fixture.FreeAddress(t), fixture.FreeAddress(t))
	for id := range 3 {
		nodes = append(nodes, newClockedNode(t, map[string]string{
			"cluster.node_id": strconv.Itoa(id + 1), "cluster.peers": peers,
		}))
	}
	return nodes
}

// The tables are in different Raft groups.
const clockTables = `CREATE TABLE a (id BIGINT PRIMARY KEY, written TIMESTAMPTZ DEFAULT now());
	CREATE TABLE b (id BIGINT PRIMARY KEY, written TIMESTAMPTZ DEFAULT now())`

// writesAt writes a row to both tables, and checks its timestamp and its default against the real
// time plus offset.
func (n *clockedNode) writesAt(id int, offset time.Duration) {
	n.t.Helper()
	for _, table := range []string{"a", "b"} {
		n.sql(fmt.Sprintf(`INSERT INTO %s (id) VALUES (%d)`, table, id))
		for _, column := range []string{"_timestamp", "written"} {
			text := n.cell(fmt.Sprintf(`SELECT %s FROM %s WHERE id = %d`, column, table, id))
			at, err := time.Parse(time.RFC3339Nano, text)
			if err != nil || (time.Until(at)-offset).Abs() > time.Hour {
				n.t.Errorf("%s.%s of row %d is %s, want now + %v", table, column, id, text, offset)
			}
		}
	}
}

func TestWrongClockInACluster(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	nodes := newClockedCluster(t)
	openAll(t, nodes, clockYear, 0, 0)
	nodes[0].sql(clockTables)
	nodes[0].writesAt(1, 0)
	nodes[0].awaitMetric("kalam_clock_offset_seconds 3.15")
	nodes[0].offset.Store(0)
	for i, n := range nodes { // one of them leads
		n.offset.Store(int64(clockYear))
		n.writesAt(10+i, 0)
		n.offset.Store(0)
	}
	for _, n := range nodes {
		n.close()
	}
	openAll(t, nodes, clockYear, 0, clockYear) // a year has passed, and one clock has missed that
	nodes[1].writesAt(20, clockYear)
}

func TestWrongClockOfASingleNode(t *testing.T) {
	t.Parallel()
	n := newClockedNode(t, nil)
	openAll(t, []*clockedNode{n}, 0)
	n.sql(clockTables)
	n.offset.Store(int64(clockYear))
	n.writesAt(1, 0)

	openAll(t, []*clockedNode{n}, 0)
	n.writesAt(2, 0)
	n.offset.Store(int64(48 * time.Hour)) // a suspended machine
	n.writesAt(3, 48*time.Hour)

	openAll(t, []*clockedNode{n}, clockYear)
	n.writesAt(4, clockYear)
}

func TestRunWithAClockThatIsBehindIsNotTheLastRun(t *testing.T) {
	t.Parallel()
	n := newClockedNode(t, map[string]string{"cluster.groups": "1"})
	openAll(t, []*clockedNode{n}, 0)
	n.sql(clockTables)
	n.close()
	must(t, timekeeper.Record(n.settings["server.data"], time.Now().Add(-clockYear)))
	openAll(t, []*clockedNode{n}, 0)
	n.writesAt(1, 0)
	if strings.Contains(n.output.String(), lateWarning) {
		t.Error("the start counts as late")
	}
}

func TestTimeThatHasLeaptIsReset(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	n := newClockedNode(t, map[string]string{"server.max_clock_jump": "0"})
	openAll(t, []*clockedNode{n}, 0)
	n.sql(clockTables)
	n.writesAt(1, 0)
	before := time.Now().UTC().Format(time.RFC3339Nano)
	n.offset.Store(int64(clockYear))
	n.writesAt(2, clockYear)
	n.sql(`CREATE TABLE s (v BIGINT) WITH (type = 'stream', partitions = 1); INSERT INTO s VALUES (1)`)
	openAll(t, []*clockedNode{n}, 0)
	n.want(n.output.String(), "the log's time is ahead of the clock")

	n.settings["server.confirm_date"] = time.Now().Format(time.DateOnly)
	openAll(t, []*clockedNode{n}, 0)
	n.writesAt(3, 0)

	// The reset is part of the state, and so of a backup.
	delete(n.settings, "server.confirm_date")
	backup, restored := t.TempDir(), filepath.Join(t.TempDir(), "data")
	for _, args := range [][]string{
		{"backup", backup, "--url", n.url}, {"restore", backup, "--data", restored},
	} {
		if out, errs, code := command(t, "", args...); code != 0 {
			t.Fatal(out, errs)
		}
	}
	n.settings["server.data"] = restored
	openAll(t, []*clockedNode{n}, 0)
	n.writesAt(4, 0)
	for at, want := range map[string]string{"'" + before + "'": "1", "(now())": "10"} {
		if got := n.cell(`SELECT sum(id) FROM b AS OF TIMESTAMP ` + at); got != want {
			t.Errorf("as of %s: got %s, want %s", at, got, want)
		}
	}
	n.exits(0, "cluster", "resume-expiry", "--url", n.url)
	n.sql(`FLUSH TABLE s`)
	n.sql(`ALTER TABLE s SET (ttl = '1 second')`)
	n.await(`SELECT count(*) FROM s`, "0")
}

// The past stays the same when the clock reaches the timestamps of a leap, and when the log is gone.
func TestPastAfterAResetOfTheTime(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	n := newClockedNode(t, map[string]string{"server.max_clock_jump": "0", "cluster.groups": "1"})
	openAll(t, []*clockedNode{n}, 0)
	moment := func() string { return n.cell(`SELECT now()`) }
	n.sql(`CREATE TABLE t (id BIGINT PRIMARY KEY) WITH (partitions = 1); INSERT INTO t VALUES (1)`)
	sums := map[string]string{moment(): "1"}
	n.offset.Store(int64(time.Hour))
	n.sql(`INSERT INTO t VALUES (2)`)
	n.settings["server.confirm_date"] = time.Now().Format(time.DateOnly)
	openAll(t, []*clockedNode{n}, 0)
	afterReset := moment()
	sums[afterReset] = "3"
	n.sql(`INSERT INTO t VALUES (4)`)
	sums[moment()] = "7"
	n.offset.Store(int64(2 * time.Hour))
	n.sql(`INSERT INTO t VALUES (8)`)
	check := func() {
		t.Helper()
		for at, want := range sums {
			if got := n.cell(`SELECT sum(id) FROM t AS OF TIMESTAMP '` + at + `'`); got != want {
				t.Errorf("as of %s: got %s, want %s", at, got, want)
			}
		}
	}
	check()
	n.sql(`FLUSH TABLE t`)
	n.sql(`ALTER TABLE t SET (retention = '1 second')`)
	n.await(`SELECT max(start_offset) FROM system.log_starts JOIN system.tables ON table_id = id WHERE name = 't'`, "4")
	delete(sums, afterReset)
	check()
}

// lateStartSettings gives TestSettings a data directory that last ran a year ago, and a setting
// without which the server would keep its expired rows.
func lateStartSettings(t *testing.T, name, value string) []setting {
	n := newClockedNode(t, map[string]string{"cluster.groups": "1"})
	openAll(t, []*clockedNode{n}, -clockYear)
	n.expiringRow("old", "1 day")
	n.close()
	return []setting{
		{"server.data", strconv.Quote(n.settings["server.data"]), nil},
		{name, value, func(s *served) { s.await(`SELECT count(*) FROM old`, "0") }},
	}
}
