package system

import (
	"fmt"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/pgtest"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// Every node lists the locks of all nodes, and shows an ordinary user nothing that depends on hidden rows.
func TestPgLocksInCluster(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	c := newClusterRig(t)
	c.start(1, 2, 3)
	c.sql(1, `CREATE USER ann PASSWORD 'x'; CREATE TABLE open (id INT PRIMARY KEY); CREATE TABLE closed (id INT PRIMARY KEY);
		INSERT INTO open VALUES (1); INSERT INTO closed VALUES (1); GRANT SELECT, UPDATE, DELETE ON open TO ann;
		GRANT SELECT, UPDATE, DELETE ON closed TO ann; CREATE POLICY small ON closed USING (id < 5)`)
	connect := func(node int, user string) (conn *pgtest.Conn, pid string) {
		c.sql(node, "SELECT * FROM closed") // the node has caught up
		conn = pgtest.ConnectTo(t, "postgres://"+user+"@"+c.servers[node].Postgres+"/kalam?sslmode=disable")
		return conn, *conn.MustExec("SELECT pg_backend_pid()").Rows[0][0]
	}
	holder, holderID := connect(1, "root")
	locker, lockerID := connect(2, "ann:x")
	waiter, waiterID := connect(3, "ann:x")
	holder.MustExec("SELECT pg_advisory_lock(7)")
	locker.MustExec("BEGIN; SELECT pg_advisory_xact_lock_shared(1, 2); DELETE FROM open; DELETE FROM closed")
	waited := make(chan error)
	go func() {
		_, err := waiter.Exec("SELECT pg_advisory_lock(7)")
		waited <- err
	}()

	list := fmt.Sprintf(`SELECT string_agg(concat_ws(' ', CASE pid WHEN %s THEN 'holder' WHEN %s THEN 'locker' WHEN %s THEN 'waiter' END,
		locktype, relation::regclass::text, classid, objid, objsubid, mode, granted, waitstart IS NOT NULL), '; ' ORDER BY pid = %[1]s, pid = %[3]s,
		locktype, relation::regclass::text) FROM pg_locks`, holderID, lockerID, waiterID)
	const (
		shared  = "locker advisory 1 2 2 ShareLock t f; "
		closed  = "locker relation closed RowExclusiveLock t f; "
		open    = "locker relation open RowExclusiveLock t f; "
		waiting = "waiter advisory 0 7 1 ExclusiveLock f t"
		held    = "; holder advisory 0 7 1 ExclusiveLock t f"
	)
	c.eventually("the wait", func() bool {
		return *holder.MustExec("SELECT count(*) FROM pg_locks WHERE NOT granted").Rows[0][0] == "1"
	})
	for node := 1; node <= 3; node++ {
		for user, want := range map[string]string{"root": shared + closed + open + waiting + held, "ann:x": shared + open + waiting} {
			conn, _ := connect(node, user)
			if got := *conn.MustExec(list).Rows[0][0]; got != want {
				t.Errorf("%s on node %d:\n got %s\nwant %s", user, node, got, want)
			}
		}
	}

	holder.MustExec("SELECT pg_advisory_unlock(7)")
	if err := <-waited; err != nil {
		t.Fatal(err)
	}
	locker.MustExec("ROLLBACK")
	if got, want := *holder.MustExec(list).Rows[0][0], "waiter advisory 0 7 1 ExclusiveLock t f"; got != want {
		t.Errorf("after the releases:\n got %s\nwant %s", got, want)
	}
}
