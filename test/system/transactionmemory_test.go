package system

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"sync"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/pgtest"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/test/process"
)

// capMemory moves a server into a new cgroup, which lasts until the end of the test.
func capMemory(t *testing.T, s *process.Server, bytes int) error {
	c, err := process.NewMemoryCap(int64(bytes))
	if err != nil {
		return err
	}
	t.Cleanup(func() {
		s.Kill()
		c.Remove()
	})
	return c.Add(s.PID())
}

// Together, the transactions would need twice the memory that the server has, unless they move to disk.
func TestTransactionsUnderMemoryCap(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	const limit, sessions, rows = 512 << 20, 12, 90_000
	c := newClusterRig(t)
	c.peers = nil
	c.env = func(int) []string {
		return []string{"KALAM_LIMITS_MEMORY=512MiB", "KALAM_LIMITS_IDLE_TRANSACTION=0s", "GOGC=", "GOMEMLIMIT="}
	}
	c.start(1)
	s := c.servers[1]
	if err := capMemory(t, s, limit); err != nil {
		t.Logf("without a cgroup, only the peak of the resident memory is checked: %v", err)
	}
	c.sql(1, "CREATE TABLE t (id int PRIMARY KEY, a int, b text, c numeric(8,2), d bool)")
	connect := func() *pgtest.Conn {
		return pgtest.ConnectTo(t, "postgres://root@"+s.Postgres+"/kalam?sslmode=disable")
	}
	run := func(conn *pgtest.Conn, sql string) {
		t.Helper()
		if _, err := conn.Exec(sql); err != nil {
			t.Fatalf("%s: %v", sql, err)
		}
	}

	var all sync.WaitGroup
	var open []*pgtest.Conn
	for n := range sessions {
		c.sql(1, fmt.Sprintf("CREATE TABLE t%d (id int PRIMARY KEY, a int, b text, c numeric(8,2), d bool)", n))
		open = append(open, connect())
	}
	admitted, refused := make(chan *pgtest.Conn, sessions), make(chan int, sessions)
	insert := func(n int) string {
		return fmt.Sprintf("BEGIN; INSERT INTO t%d (id) SELECT generate_series(1, %d)", n, rows)
	}
	for n, conn := range open {
		all.Go(func() {
			_, err := conn.Exec(insert(n))
			if err == nil {
				admitted <- conn
				return
			}
			refused <- n
			if _, failed := conn.Exec("ROLLBACK"); failed != nil || pgtest.SQLState(err) != "53200" {
				t.Errorf("session %d: %v, %v", n, err, failed)
			}
		})
	}
	all.Wait()
	for len(admitted) < 3 { // how many fail together depends on their order, but several must fit on disk
		n := <-refused
		run(open[n], insert(n))
		admitted <- open[n]
	}
	run(connect(), "BEGIN; INSERT INTO t (id) VALUES (-1); COMMIT")
	run(<-admitted, "COMMIT")
	for _, conn := range open {
		run(conn, "ROLLBACK")
	}
	if got := (&diskRig{t: t, server: s}).metric("kalam_query_transaction_bytes"); got != "0" {
		t.Errorf("the transactions have ended, but hold %s bytes", got)
	}

	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.PID()))
	if err != nil {
		t.Fatal(err)
	}
	kib := func(name string) int {
		n, _ := strconv.Atoi(string(regexp.MustCompile(name + `:\s*(\d+)`).FindSubmatch(status)[1]))
		return n
	}
	peak := kib("VmHWM") - kib("RssFile") // the kernel can evict the program's code
	t.Logf("peak: %d MiB", peak>>10)
	if peak<<10 > limit {
		t.Error("the server has exceeded limits.memory")
	}
}
