package integration

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/log"
)

// The committing node hangs when its group has decided, so the group's leader must finish the migration.
func TestLeaderFinishesTheMigrationOfAStalledNode(t *testing.T) {
	suite.Long(t)
	nodes := startGrouped(t, 3, nil)
	leader := nodes[0].leaderOf(2)
	stalled, other := nodes[leader%3], nodes[leader-1]
	c := stalled.connect("root")
	// A node's first migration writes a witness of its locks to the group before the decision.
	wantSQLState(t, c, `BEGIN; CREATE TABLE g2.earlier (id INT PRIMARY KEY); INSERT INTO g2.earlier VALUES (1); COMMIT`, "")
	for _, sql := range []string{`BEGIN`, `CREATE TABLE g2.u (id INT PRIMARY KEY)`, `INSERT INTO g2.u VALUES (1), (2)`} {
		_, err := c.Exec(t.Context(), sql)
		must(t, err)
	}
	resume := stalled.block(2)
	committed := make(chan error, 1)
	go func() {
		_, err := c.Exec(t.Context(), `COMMIT`)
		committed <- err
	}()
	other.await(`SELECT count(*) FROM information_schema.tables WHERE table_name = 'u'`, "1")
	other.want(other.cell(`SELECT sum(id) FROM g2.u`), "3")
	resume()
	must(t, <-committed)
	stalled.sql(`BEGIN; ALTER TABLE g2.u ADD n INT; UPDATE g2.u SET n = id * 2; COMMIT`)
	for _, n := range nodes {
		var sum int
		must(t, n.connect("root").QueryRow(t.Context(), `SELECT sum(n) FROM g2.u`).Scan(&sum))
		if sum != 6 {
			t.Errorf("the sum of the new column is %d", sum)
		}
	}
}

func TestRestoreWithinAMigration(t *testing.T) {
	suite.Long(t)
	archive := t.TempDir()
	s := startWith(t, []setting{{"cluster.groups", "2", nil}, {"archive.url", strconv.Quote(archive), nil}, {"archive.interval", `"20ms"`, nil}})
	s.awaitRange(archive)
	s.sql(`CREATE SCHEMA far WITH (group = 2); CREATE TABLE far.t (id INT PRIMARY KEY); INSERT INTO far.t VALUES (1)`)
	var reply wire.SQLReply
	must(t, json.Unmarshal([]byte(s.statement(`BEGIN; CREATE TABLE far.u (id INT PRIMARY KEY); INSERT INTO far.u VALUES (7); DELETE FROM far.t;
		CREATE VIEW far.v AS SELECT * FROM far.u; COMMIT`)), &reply))
	committed, err := log.ParsePosition(reply.Results[len(reply.Results)-1].Position)
	must(t, err)
	s.stop()
	finish, decision := committed.Part(1).Index, committed.Part(2).Index
	for to, sql := range map[string]string{
		fmt.Sprintf("1:%d,2:%d", finish-1, decision):   `INSERT INTO far.t SELECT id - 6 FROM far.v`,
		fmt.Sprintf("1:%d,2:%d", finish-1, decision-1): `CREATE TABLE far.u (id INT PRIMARY KEY)`,
	} {
		c := testConfig(t.TempDir())
		c.Cluster.Groups = 2
		if out, errs, code := command(t, "", "restore", archive, "--data", c.Server.Data, "--to", to); code != 0 || strings.Contains(out+errs, "far.u") {
			t.Fatalf("restore to %s: exit code %d\n%s%s", to, code, out, errs)
		}
		restored := start(t, c)
		restored.sql(sql)
		restored.want(restored.cell(`SELECT sum(id) = 1 FROM far.t`), "true")
		restored.stop()
	}
}
