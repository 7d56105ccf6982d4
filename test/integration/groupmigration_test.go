package integration

import (
	"testing"

	"kalamlog.dev/kalam/internal/testkit/suite"
)

// The committing node hangs when its group has decided, so the group's leader must finish the migration.
func TestLeaderFinishesTheMigrationOfAStalledNode(t *testing.T) {
	suite.Long(t)
	nodes := startGrouped(t, 3, nil)
	leader := nodes[0].leaderOf(2)
	stalled, other := nodes[leader%3], nodes[leader-1]
	c := stalled.connect("root")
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
