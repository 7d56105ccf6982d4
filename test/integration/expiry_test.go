package integration

import (
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/testkit/s3test"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/test/fixture"
)

// backupAge exceeds the limits of perishableTables, but not server.max_clock_jump.
const backupAge = 20 * 24 * time.Hour

// perishableTables has data of each kind that is deleted because of its age.
const perishableTables = `
	CREATE TABLE passes (id BIGINT PRIMARY KEY) WITH (flush_rows = 1);
	CREATE TABLE clicks (ts TIMESTAMPTZ DEFAULT now(), v INT) WITH (type = 'stream', partitions = 1, ttl = '7 days');
	CREATE MATERIALIZED VIEW hourly WITH (lateness = '10 minutes', ttl = '7 days') AS
		SELECT date_trunc('hour', ts) AS hour, sum(v) AS v FROM clicks GROUP BY 1;
	CREATE TABLE accounts (id BIGINT PRIMARY KEY, balance INT, note TEXT) WITH (partitions = 1, history = '7 days');
	CREATE TABLE dropped (id BIGINT PRIMARY KEY);
	INSERT INTO clicks (v) VALUES (1);
	INSERT INTO accounts VALUES (1, 10, 'first');
	UPDATE accounts SET balance = 20;
	ALTER TABLE accounts DROP COLUMN note;
	DROP TABLE dropped;
	FLUSH TABLE clicks;
	FLUSH TABLE accounts`

// perishableData maps each query to its result before expiry. The result afterward is 0.
var perishableData = map[string]string{
	`SELECT count(*) FROM clicks WHERE v = 1`: "1",
	`SELECT count(*) FROM hourly WHERE v = 1`: "1",
	`SELECT count(*) FROM system.tables WHERE name = 'accounts' AND id NOT IN
		(SELECT table_id FROM system.log_starts WHERE start_offset > 0)`: "1",
	`SELECT count(*) FROM system.audit_log WHERE object LIKE '%dropped' AND action = 'CREATE TABLE'`: "1",
}

func newPerishableNode(t *testing.T, settings map[string]string) *clockedNode {
	n := newClockedNode(t, settings)
	must(t, n.open(-backupAge))
	n.sql(perishableTables)
	n.await(`SELECT count(*) FROM system.jobs WHERE state = 'completed'`, "2")
	n.await(`SELECT count(*) FROM hourly`, "1")
	return n
}

// restore stops n, and replaces its data directory with a restored one. It returns the output.
func (n *clockedNode) restore(from string, flags ...string) string {
	n.close()
	n.settings["audit.age"] = "20s" // also makes the audit log be pruned in every round
	n.settings["server.data"] = filepath.Join(n.t.TempDir(), "data")
	return n.exits(0, append([]string{"restore", from, "--data", n.settings["server.data"]}, flags...)...)
}

func (n *clockedNode) cluster(args ...string) string {
	n.t.Helper()
	return n.exits(0, append([]string{"cluster", "--url", n.url}, args...)...)
}

// awaitRetention waits for a complete round of the scheduler, which starts flushes before
// retention.
func (n *clockedNode) awaitRetention() {
	n.t.Helper()
	for range 2 {
		n.sql(`INSERT INTO passes SELECT count(*) FROM passes`)
		n.await(`SELECT (SELECT count(*) FROM passes) - (SELECT coalesce(sum(rows), 0) FROM system.data_files
			WHERE table_id = (SELECT id FROM system.tables WHERE name = 'passes'))`, "0")
	}
}

func (n *clockedNode) wantNothingExpired() {
	n.t.Helper()
	n.sql(`INSERT INTO clicks (v) VALUES (100)`) // advances the time of the view
	n.awaitRetention()
	for sql, want := range perishableData {
		if got := n.cell(sql); got != want {
			n.t.Errorf("%s: got %s, want %s", sql, got, want)
		}
	}
	dropped := n.sql(`SHOW DROPPED`, "--format", "csv")
	n.want(dropped, ",dropped,,")
	n.want(dropped, ",accounts,note,")
	n.awaitMetric("kalam_expiry_paused 1")
}

func (n *clockedNode) awaitExpiry() {
	n.t.Helper()
	for sql := range perishableData {
		n.await(sql, "0")
	}
	n.until("nothing can be undropped", func() bool { return strings.Count(n.sql(`SHOW DROPPED`, "--format", "csv"), "\n") == 1 })
	n.awaitMetric("kalam_expiry_paused 0")
	if status := n.cluster("status"); strings.Contains(status, "expiry") {
		n.t.Errorf("the status still shows a pause:\n%s", status)
	}
}

// The delay begins with the first start, and a restart neither ends nor renews it.
func TestRestoreDelaysExpiry(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	n, backup := newPerishableNode(t, nil), t.TempDir()
	n.exits(0, "backup", backup, "--url", n.url)
	n.want(n.restore(backup), "Expiry is paused")

	const firstStart = 72 * time.Hour
	must(t, n.open(firstStart))
	n.want(n.output.String(), "expiry is paused")
	n.want(n.cluster("status"), "expiry is paused after a restore until 2")
	n.wantNothingExpired()

	must(t, n.open(firstStart+23*time.Hour))
	n.wantNothingExpired()
	n.exits(0, "verify", "--url", n.url)

	must(t, n.open(firstStart+25*time.Hour))
	n.awaitExpiry()
	n.close()
	n.exits(0, "verify", "--data", n.settings["server.data"])
}

func TestRestoredCopyOfAnArchiveKeepsExpiredData(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	archive := t.TempDir()
	n := newPerishableNode(t, map[string]string{"cluster.groups": "1", "archive.url": archive, "archive.interval": "50ms"})
	n.awaitRange(archive)
	moment := n.cell(`SELECT now()`)
	n.sql(`UNDROP TABLE dropped`)
	n.restore(archive, "--copy", "--to", moment)
	delete(n.settings, "archive.url")
	must(t, n.open(0))
	n.wantNothingExpired()

	n.sql(`UNDROP COLUMN note FROM accounts`)
	n.wantAnswer(`SELECT note FROM accounts`, `[["first"]]`)
	n.cluster("resume-expiry")
	n.awaitExpiry()
}

func TestPauseOfExpiryReachesNewNodesAndBackups(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	first, backup := newPerishableNode(t, nil), t.TempDir()
	first.want(first.cluster("pause-expiry"), `expiry is paused until "kalam cluster resume-expiry"`)
	first.exits(0, "backup", backup, "--url", first.url)
	first.restore(backup)
	addresses := []string{fixture.FreeAddress(t), fixture.FreeAddress(t)}
	first.settings["cluster.raft"] = addresses[0]
	must(t, first.open(0))
	must(t, first.open(48*time.Hour))
	first.want(first.cluster("status"), `expiry is paused until "kalam cluster resume-expiry"`)

	first.cluster("add", "2="+addresses[1])
	second := newClockedNode(t, map[string]string{
		"cluster.node_id": "2", "cluster.peers": "1=" + addresses[0] + ",2=" + addresses[1], "audit.age": "20s",
	})
	must(t, second.open(48*time.Hour))
	second.until("the new node votes", func() bool { return !strings.Contains(second.cluster("status"), "learner") })
	second.cluster("transfer", "2")
	second.wantNothingExpired()

	first.cluster("resume-expiry")
	second.awaitExpiry()
}

func TestRestoreKeepsExpiredTieredRecords(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	store, backup := s3test.InMemory(t, clock.System{}), t.TempDir()
	n := newClockedNode(t, map[string]string{"cluster.groups": "1", "server.kafka": "127.0.0.1:0"})
	open := func(offset time.Duration) {
		must(t, n.open(offset))
		n.kafka = n.server.KafkaAddr().String()
	}
	open(0)
	n.sql(s3test.CreateStorage("lake", store.Endpoint, "tiered"))
	n.sql(`CREATE TABLE passes (id BIGINT PRIMARY KEY) WITH (flush_rows = 1);
		CREATE TOPIC cold WITH (partitions = 1, "remote.storage.enable" = true, "segment.ms" = 1, "local.retention.ms" = 1000,
			"retention.ms" = ` + strconv.FormatInt(time.Hour.Milliseconds(), 10) + `)`)
	n.produceNumbers(n.served.kafkaClient(), 0, 10)
	n.await(localStart, "10")
	n.exits(0, "backup", backup, "--url", n.url)
	for _, flags := range [][]string{{"--copy"}, nil} {
		n.restore(backup, flags...)
		open(backupAge)
		n.awaitRetention()
		n.wantNumbers(0, 10)
	}
	n.cluster("resume-expiry")
	n.await(segmentCount, "0")
}

func TestResumingExpiryEndsThePauseOfALateStart(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	n := newClockedNode(t, map[string]string{"cluster.groups": "1"})
	must(t, n.open(0))
	n.expiringRow("old", "60 days")
	n.cluster("resume-expiry") // it does not cover a later stop
	must(t, n.open(clockYear))
	n.want(n.cluster("status"), "expiry is paused after a long stop until 2")
	n.cluster("resume-expiry")
	n.await(`SELECT count(*) FROM old`, "0")
}
