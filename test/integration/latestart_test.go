package integration

import (
	"fmt"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/testkit/suite"
)

const lateWarning = "postpones the deletion of old data"

// expiringRow creates a stream with one flushed row.
func (n *clockedNode) expiringRow(table, ttl string) {
	n.sql(fmt.Sprintf(`CREATE TABLE %[1]s (v INT) WITH (type = 'stream', partitions = 1, ttl = '%[2]s');
		INSERT INTO %[1]s VALUES (1); FLUSH TABLE %[1]s`, table, ttl))
	n.await(`SELECT count(*) > 0 FROM system.jobs WHERE state = 'completed' AND "table" = '`+table+`'`, "true")
}

func TestLateStartPostponesDeletions(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	n := newClockedNode(t, map[string]string{"cluster.groups": "1", "server.confirm_date": time.Now().Format(time.DateOnly)})
	must(t, n.open(0))
	n.expiringRow("old", "60 days")
	must(t, n.open(clockYear)) // the confirmation of an earlier date does not count
	n.expiringRow("fresh", "1 minute")
	must(t, n.open(clockYear+time.Hour))
	n.await(`SELECT count(*) FROM fresh`, "0") // retention has run
	n.wantAnswer(`SELECT v FROM old`, `[[1]]`)
	n.offset.Store(int64(clockYear + 25*time.Hour))
	n.await(`SELECT count(*) FROM old`, "0")
}
