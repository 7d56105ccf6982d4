package system

import (
	"fmt"
	"testing"
)

// TestQueueFollowsAWiderTypeAcrossKills widens the columns of a queue with a join while a client writes, and
// kills the leader during each build. Every paid order must get exactly one job (P16).
func TestQueueFollowsAWiderTypeAcrossKills(t *testing.T) {
	t.Parallel()
	const loaded = 3000
	c := newClusterRig(t)
	c.start(1, 2, 3)
	c.sql(1, createM)
	c.sql(1, `CREATE TABLE customers (id INT PRIMARY KEY, email TEXT); CREATE TABLE orders (id INT PRIMARY KEY, customer INT, total INT, paid BOOLEAN)`)
	c.sql(1, `INSERT INTO customers SELECT i, 'c' || i FROM range(10) r(i)`)
	c.sql(1, fmt.Sprintf(`INSERT INTO orders SELECT i, i %% 10, i, i %% 2 = 0 FROM range(%d) r(i)`, loaded))
	c.sql(1, `CREATE QUEUE mails WITH (budget = 10) AS SELECT o.id, o.total, c.email FROM orders o JOIN customers c ON c.id = o.customer WHERE o.paid`)
	c.sql(1, `DELETE FROM mails WHERE id < 100`) // these are done
	jobs, step := loaded/2-50, 0
	write := func(node int, total int64) {
		step++
		old := loaded - 1 - 2*step // the build reaches it late
		c.sql(node, fmt.Sprintf(`INSERT INTO orders VALUES (%d, 1, %d, true)`, loaded+step, total))
		c.sql(node, fmt.Sprintf(`UPDATE orders SET paid = true, total = %d WHERE id = %d`, total, old))
		c.sql(node, fmt.Sprintf(`UPDATE orders SET total = total + 1 WHERE id = %d`, old-1))
		c.sql(node, fmt.Sprintf(`DELETE FROM orders WHERE id = %d`, old)) // its job remains
		jobs += 2
	}
	for _, column := range []string{"total", "customer"} {
		leader := c.leader(1)
		other, done := leader%3+1, make(chan struct{})
		write(other, 1)
		server := c.servers[leader]
		go func() {
			defer close(done)
			_, _ = server.SQL(c.ctx, "ALTER TABLE orders ALTER "+column+" TYPE BIGINT") // the kill ends its wait for the build
		}()
		building := `SELECT state FROM system.materialized_views WHERE name = 'mails'`
		c.eventually("the build has begun", func() bool { return c.rows(other, building) == `[["building"]]` })
		write(other, 1<<40)
		c.kill(leader)
		<-done
		for range 5 {
			write(other, 1<<40)
		}
		c.start(leader)
		c.eventually("the build has ended", func() bool { return c.rows(other, building) == `[["current"]]` })
	}
	for node := 1; node <= 3; node++ {
		got := c.rows(node, `SELECT count(*)::INT, count(DISTINCT id)::INT, min(id), max(total) >= 1::BIGINT << 40 FROM mails`)
		if want := fmt.Sprintf("[[%d %[1]d 100 true]]", jobs); got != want {
			t.Errorf("node %d has %s, want %s", node, got, want)
		}
	}
	if out, errs, code := runBinary(t, "verify", "--url", c.servers[1].URL); code != 0 {
		t.Errorf("the replicas differ: %s%s", out, errs)
	}
	c.verifyAll()
}
