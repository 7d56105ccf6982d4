package system

import (
	"encoding/binary"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/log/datadir"
	"kalamlog.dev/kalam/test/fixture"
)

// newLaggingSurvivor returns a stopped node that has only the first Raft group's part of what later
// does. app.m has two rows and is in the second group.
func newLaggingSurvivor(t *testing.T, later func(*clusterRig)) *clusterRig {
	t.Helper()
	return newSurvivorWith(t, "1", "", later)
}

// newSurvivorWith is newLaggingSurvivor for the groups that match a pattern. All groups have the
// statements in setup.
func newSurvivorWith(t *testing.T, groups, setup string, later func(*clusterRig)) *clusterRig {
	t.Helper()
	c := newClusterRig(t)
	c.groups, c.peers = 3, c.peers[:1]
	c.start(1)
	c.sql(1, createM+" WITH (partitions = 1); INSERT INTO app.m VALUES (1, 'a'), (2, NULL);"+setup)
	c.kill(1)
	older := filepath.Join(c.dir, "older")
	c.copyTree(c.data(1), older)
	c.start(1)
	later(c)
	c.kill(1)
	logs, err := filepath.Glob(filepath.Join(c.data(1), "raft", "*", "*", "*", "node-"+groups+"-1"))
	if err != nil || len(logs) == 0 {
		t.Fatalf("the Raft logs are %v, %v", logs, err)
	}
	for _, dir := range logs {
		c.copyTree(dir, older+strings.TrimPrefix(dir, c.data(1)))
	}
	c.copyTree(older, c.data(1))
	return c
}

func TestRecoverRewindsOffsets(t *testing.T) {
	t.Parallel()
	c := newLaggingSurvivor(t, func(c *clusterRig) {
		c.insert(1, 3, 8)
		client, err := kgo.NewClient(kgo.SeedBrokers(c.kafka[1]))
		must(t, err)
		defer client.Close()
		for group, at := range map[string]int64{"ahead": 7, "behind": 1} {
			q := kmsg.NewPtrOffsetCommitRequest()
			q.Group = group
			q.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "app.m", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: at, LeaderEpoch: -1}}}}
			_, err := q.RequestWith(c.ctx, client)
			must(t, err)
		}
	})
	c.runbookStep(1, "kalam cluster recover --accept-data-loss")
	c.start(1)
	if got := c.rows(1, "SELECT committed_offset FROM system.consumer_groups ORDER BY group_id"); got != "[[2] [1]]" {
		t.Errorf("the offsets are %s", got)
	}
}

func TestRecoverRetiresProducerIDs(t *testing.T) {
	t.Parallel()
	initProducer := func(c *clusterRig) int64 {
		client, err := kgo.NewClient(kgo.SeedBrokers(c.kafka[1]), kgo.TransactionalID("worker"))
		must(t, err)
		defer client.Close()
		id, _, err := client.ProducerID(c.ctx)
		must(t, err)
		return id
	}
	var before int64
	c := newLaggingSurvivor(t, func(c *clusterRig) { before = initProducer(c) })
	c.runbookStep(1, "kalam cluster recover --accept-data-loss")
	c.start(1)
	if first, second := initProducer(c), initProducer(c); first == before || second != first {
		t.Errorf("the producer IDs are %d, %d and %d, want one change", before, first, second)
	}
}

func TestRecoveryCheckWarnsOfALostCopy(t *testing.T) {
	t.Parallel()
	c := newLaggingSurvivor(t, func(c *clusterRig) {
		c.sql(1, "CREATE TABLE app.c (PRIMARY KEY (id)) AS SELECT * FROM app.m; CREATE INDEX by_v ON app.c (v); DROP TABLE app.m")
	})
	c.refused(1, "kalam cluster recover", "WARNING app.c is empty")
	c.refused(1, "kalam cluster recover", "WARNING the former table app.m was dropped")
	c.runbookStep(1, "kalam cluster recover --accept-data-loss")
	c.start(1)
	c.sql(1, "INSERT INTO app.c VALUES (1, 'a')")
}

// The survivor has the catalog with a new index and a new constraint, but older rows.
func TestRecoverWithALaggingGroup(t *testing.T) {
	t.Parallel()
	c := newLaggingSurvivor(t, func(c *clusterRig) {
		c.sql(1, "CREATE INDEX by_v ON app.m (v); DELETE FROM app.m WHERE id = 2; ALTER TABLE app.m ALTER v SET NOT NULL")
	})
	c.refused(1, "kalam cluster recover", "WARNING app.m may lack writes")
	out, err := c.shell(1, "kalam cluster recover --accept-data-loss")
	if err != nil || !strings.Contains(out, `index "by_v" will be rebuilt; constraint "m_v_not_null" is NOT VALID`) {
		t.Errorf("%v: %s", err, out)
	}
	c.start(1)
	c.eventually("the index is rebuilt", func() bool { return strings.Contains(c.rows(1, "SHOW INDEXES FROM app.m"), `"by_v" "v" "ready"`) })
	if got := c.rows(1, "SELECT id FROM app.m WHERE v = 'a'"); got != "[[1]]" {
		t.Errorf("the index finds %s", got)
	}
	c.refused(1, `kalam sql -c "ALTER TABLE app.m VALIDATE CONSTRAINT m_v_not_null"`, "holds NULL")
}

// Tables are assigned to the groups 2, 3, 1, 2 and so on.
func TestRecoverWithALaggingCatalog(t *testing.T) {
	t.Parallel()
	const columns = " (id INT PRIMARY KEY);"
	setup := "CREATE TABLE app.gone" + columns + "CREATE TABLE app.first" + columns + "CREATE VIEW app.w AS SELECT v FROM app.m"
	c := newSurvivorWith(t, "[23]", setup, func(c *clusterRig) {
		c.sql(1, `DROP VIEW app.w; DROP TABLE app.gone; DROP TABLE app.first; ALTER TABLE app.m DROP v; ALTER TABLE app.m ADD n INT;
			ALTER TABLE app.m RENAME TO moved; CREATE INDEX by_n ON app.moved (n); INSERT INTO app.moved VALUES (3, 30)`)
		c.sql(1, "CREATE TABLE app.first"+columns+"CREATE SCHEMA s; CREATE TABLE s.t"+columns+"CREATE TABLE s.lost"+columns+
			"CREATE TABLE s.brief"+columns+"DROP TABLE s.brief; INSERT INTO app.first VALUES (4); INSERT INTO s.t VALUES (5)")
	})
	for _, warning := range []string{
		"app.m is now called moved", `"v" of app.m was dropped`,
		"app.gone is removed", "view app.w is removed", "renamed to recovered_1003", "review the privileges",
	} {
		c.refused(1, "kalam cluster recover", warning)
	}
	c.runbookStep(1, "kalam cluster recover --accept-data-loss")
	c.start(1)
	c.sql(1, "ALTER TABLE s.t ADD x INT; INSERT INTO s.t VALUES (6, 60)")
	for _, name := range []string{"app.gone", "s.lost", "s.brief"} {
		c.sql(1, "CREATE TABLE "+name+columns+"INSERT INTO "+name+" VALUES (1)")
	}
	for query, want := range map[string]string{
		"app.moved": "[[1 null] [2 null] [3 30]]", "app.moved WHERE n = 30": "[[3 30]]", "app.recovered_1003": "[[4]]", "s.t": "[[5 null] [6 60]]",
	} {
		if got := c.rows(1, "SELECT * FROM "+query+" ORDER BY id"); got != want {
			t.Errorf("%s has %s, want %s", query, got, want)
		}
	}
	c.kill(1)
	c.runbookStep(1, "kalam verify")
}

// A recovery was killed after it had noted its entries in the floor file, but before it stored them.
func TestRepeatedRecoveryPassesTheFloor(t *testing.T) {
	t.Parallel()
	c := newLaggingSurvivor(t, func(*clusterRig) {})
	c.start(1)
	must(t, c.servers[1].Stop(c.ctx))
	id, err := datadir.ReadIdentity(vfs.Default, c.data(1))
	must(t, err)
	id.Recovery = &datadir.Recovery{Replayed: true, Term: 10}
	must(t, datadir.WriteIdentity(vfs.Default, c.data(1), id))
	path := filepath.Join(c.data(1), "floor")
	floor, err := os.ReadFile(path)
	must(t, err)
	for slot := range slices.Chunk(floor, 4096) { // see log/FORMAT.md
		binary.LittleEndian.PutUint64(slot[24:], 1<<40+1000)
		binary.LittleEndian.PutUint32(slot[4:], crc32.Checksum(slot[8:32], crc32.MakeTable(crc32.Castagnoli)))
	}
	must(t, os.WriteFile(path, floor, 0o600))
	c.runbookStep(1, "kalam cluster recover --accept-data-loss")
	c.start(1)
	c.wantRows(1, "[[2 3]]")
}

// The old policies would admit row 2 of both tables under the new names.
func TestRecoverRemovesOutdatedPolicies(t *testing.T) {
	t.Parallel()
	const setup = `CREATE USER ann; CREATE TABLE app.members (id BIGINT PRIMARY KEY); CREATE TABLE app.docs (id BIGINT PRIMARY KEY);
		INSERT INTO app.docs VALUES (2); CREATE POLICY p ON app.docs USING (id IN (SELECT id FROM app.members));
		CREATE POLICY p ON app.m USING (v = 'x'); GRANT SELECT ON app.m TO ann; GRANT SELECT ON app.docs TO ann;
		CREATE POLICY off ON app.members AS RESTRICTIVE FOR DELETE TO ann USING (id = 1); ALTER TABLE app.members DISABLE ROW LEVEL SECURITY;
		CREATE VIEW app.others AS SELECT 2 AS id WHERE 2 NOT IN (SELECT id FROM app.docs)`
	c := newSurvivorWith(t, "[23]", setup, func(c *clusterRig) {
		c.sql(1, `REVOKE SELECT ON app.m FROM ann; ALTER TABLE app.m DISABLE ROW LEVEL SECURITY; DROP POLICY p ON app.docs;
			ALTER TABLE app.members RENAME TO former; CREATE TABLE app.members (id BIGINT PRIMARY KEY); INSERT INTO app.members VALUES (2)`)
	})
	for _, warning := range []string{`"p" of app.docs may be outdated`, `AS RESTRICTIVE FOR DELETE TO "ann" USING (id = 1)`, `owner "root"`, `["id"] of app.docs`} {
		c.refused(1, "kalam cluster recover", warning)
	}
	c.runbookStep(1, "kalam cluster recover --accept-data-loss")
	c.start(1)
	if got := c.rows(1, "EXECUTE AS USER 'ann' (SELECT id FROM app.m UNION ALL SELECT id FROM app.docs)"); got != "[]" {
		t.Errorf("ann reads %s", got)
	}
}

// Each change reaches only some groups of the survivor, whose fences must reveal that.
func TestFencesRevealAMissingGroup(t *testing.T) {
	t.Parallel()
	const setup = `CREATE USER ann; CREATE TABLE app.members (id BIGINT PRIMARY KEY); INSERT INTO app.members VALUES (1);
		CREATE POLICY p ON app.m USING (id IN (SELECT id FROM app.members)); GRANT SELECT ON app.m TO ann;
		CREATE TABLE app.readers (name TEXT PRIMARY KEY); INSERT INTO app.readers VALUES ('ann');
		CREATE VIEW app.me AS SELECT * FROM app.readers WHERE name = user;
		CREATE VIEW app.mine AS SELECT * FROM app.members WHERE EXISTS (SELECT 1 FROM app.me);
		CREATE TABLE app.unused (id INT PRIMARY KEY); CREATE TABLE app.teams (id BIGINT PRIMARY KEY);
		CREATE VIEW app.shared AS SELECT * FROM app.m JOIN app.teams USING (id)`
	run := func(sql string) func(*clusterRig) { return func(c *clusterRig) { c.sql(1, sql) } }
	commit := func(c *clusterRig) {
		client, err := kgo.NewClient(kgo.SeedBrokers(c.kafka[1]), kgo.TransactionalID("worker"))
		must(c.t, err)
		defer client.Close()
		must(c.t, client.BeginTransaction())
		must(c.t, client.ProduceSync(c.ctx, &kgo.Record{Topic: "app.m", Value: []byte(`{"id": 3}`)}).FirstErr())
		must(c.t, client.EndTransaction(c.ctx, kgo.TryCommit))
	}
	for name, test := range map[string]struct {
		groups, warning string
		later           func(*clusterRig)
	}{
		"revoke":   {"2", "review the privileges", run("REVOKE SELECT ON app.m FROM ann")},
		"grant":    {"1", "review the privileges", run("DELETE FROM app.m; GRANT SUBSCRIBE ON app.m TO ann")},
		"member":   {"2", "review the privileges", run("DELETE FROM app.members")},
		"view":     {"3", "review the privileges", run("DELETE FROM app.readers")},
		"join":     {"2", "review the privileges", run("INSERT INTO app.teams VALUES (1)")},
		"decision": {"1", "Kafka transactions may be incomplete", commit},
		"records":  {"2", "Kafka transactions may be incomplete", commit},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			newSurvivorWith(t, test.groups, setup, test.later).refused(1, "kalam cluster recover", test.warning)
		})
	}
}

// An operator compares the positions of the survivors to choose one for a recovery.
func TestStatusWithoutAMajority(t *testing.T) {
	t.Parallel()
	c, raft := newGrowingRig(t)
	raft[4] = fixture.FreeAddress(t)
	for node := 1; node <= 4; node++ {
		c.start(node)
	}
	c.awaitRoles(1, "1=voter 2=voter 3=voter 4=voter")
	c.kill(3)
	c.kill(4)
	c.eventually("the status has the position of the other survivor", func() bool {
		s := c.status(1)
		return s.Problem != "" && s.Nodes[1].Up && s.Nodes[1].Position != ""
	})
}
