package system

import (
	"fmt"
	"sync"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/pgtest"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/test/fixture"
)

// Each transaction inserts the number of rows in two tables. In a serial order, these numbers differ.
func TestSerializableCluster(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	c := newClusterRig(t)
	c.groups = 2
	c.start(1, 2, 3)
	for _, name := range []string{"a", "b", "c", "d"} { // the groups alternate
		c.sql(1, "CREATE TABLE "+name+" (id INT PRIMARY KEY, n BIGINT)")
	}
	for round, tables := range [][2]string{{"a", "c"}, {"c", "d"}} {
		first := 1000 * round
		both := fmt.Sprintf("(SELECT n FROM %s WHERE id >= %[3]d UNION ALL SELECT n FROM %[2]s WHERE id >= %[3]d) x", tables[0], tables[1], first)
		var writers sync.WaitGroup
		for w := range 6 {
			conn := pgtest.ConnectTo(t, "postgres://root@"+c.servers[1+w%3].Postgres+"/kalam?sslmode=disable")
			writers.Go(func() {
				for i := range 5 {
					commitSerializable(t, conn, fmt.Sprintf("INSERT INTO %s SELECT %d, count(*) FROM %s", tables[w%2], first+10*w+i, both))
				}
			})
		}
		for node := 1; node <= 3; node++ {
			conn := pgtest.ConnectTo(t, "postgres://root@"+c.servers[node].Postgres+"/kalam?sslmode=disable")
			writers.Go(func() { readSerializable(t, conn, both) })
		}
		writers.Wait()
		if n := c.rows(1, "SELECT count(DISTINCT n)::INT FROM "+both); n != "[[30]]" {
			t.Errorf("30 transactions on %s saw %s different counts", tables, n)
		}
	}
}

// readSerializable checks that a transaction without writes commits, and sees no gap in the numbers.
func readSerializable(t *testing.T, conn *pgtest.Conn, from string) {
	query := "SELECT 1 / (count(*) = coalesce(max(n) + 1, 0))::int FROM " + from
	for i := range 30 {
		if _, err := conn.Exec("BEGIN ISOLATION LEVEL SERIALIZABLE " + []string{"", "READ ONLY"}[i%2] + "; " + query + "; COMMIT"); err != nil {
			t.Errorf("%s: %v", query, err)
			return
		}
	}
}

func commitSerializable(t *testing.T, conn *pgtest.Conn, sql string) {
	for ctx := fixture.Within(t, fixture.Patience); ; {
		_, err := conn.Exec("ROLLBACK; BEGIN ISOLATION LEVEL SERIALIZABLE; " + sql + "; COMMIT")
		if err == nil {
			return
		}
		if pgtest.SQLState(err) != "40001" || ctx.Err() != nil {
			t.Errorf("%s: %v", sql, err)
			return
		}
	}
}
