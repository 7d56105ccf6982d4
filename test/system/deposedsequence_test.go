package system

import (
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/testkit/suite"
)

// The leader sleeps with reserved values while the others elect another, and then hears nothing of them.
func TestDeposedLeaderKeepsTheOrderOfASequence(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	const insert = "INSERT INTO t (n) VALUES (0) RETURNING id"
	c, links := newDistantCluster(t, 1, 0)
	c.postgres(1).MustExec("CREATE TABLE t (id serial PRIMARY KEY, n int)")
	old := c.leader(1)
	other, conn := old%3+1, c.postgres(old)
	conn.MustExec(insert)
	links[old].Held.Lock()
	release := sync.OnceFunc(links[old].Held.Unlock)
	defer release()
	c.servers[old].Signal(syscall.SIGSTOP)
	c.eventually("another node leads", func() bool { return c.leader(other) != old })
	earlier, err := strconv.Atoi(*c.postgres(other).MustExec(insert).Rows[0][0])
	must(t, err)
	c.servers[old].Signal(syscall.SIGCONT)
	time.AfterFunc(500*time.Millisecond, release) // a write that begins later passes too, without a deposed leader
	later, err := strconv.Atoi(*conn.MustExec(insert).Rows[0][0])
	if must(t, err); later <= earlier {
		t.Errorf("the value %d follows %d", later, earlier)
	}
}
