package system

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/testkit/pgtest"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/test/fixture"
	"kalamlog.dev/kalam/test/process"
)

// TestSubscriptionSurvivesKills runs pgbench while its server and the leader of three nodes are killed in turn.
// Each of its transactions adds the same amount to four tables.
func TestSubscriptionSurvivesKills(t *testing.T) {
	t.Parallel()
	publisher := pgtest.StartPublisher(t)
	pgbench := func(ctx context.Context, args ...string) ([]byte, error) {
		return exec.CommandContext(ctx, pgtest.Program(t, "pgbench"), append(args, publisher.URL())...).CombinedOutput()
	}
	if out, err := pgbench(t.Context(), "-iq"); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	publisher.Connect(t).MustExec(`CREATE PUBLICATION p FOR ALL TABLES`)
	c := newClusterRig(t)
	c.ctx, c.groups = t.Context(), 2
	c.start(1, 2, 3)
	c.eventually("the version rises", func() bool { return c.status(1).FeatureVersion == uint32(feature.Latest) })
	c.sql(1, `CREATE SUBSCRIPTION s CONNECTION '`+publisher.URL()+`' PUBLICATION p`)
	c.sql(1, `CREATE MATERIALIZED VIEW balances AS
		SELECT 'accounts' AS part, sum(abalance) AS total FROM pgbench_accounts UNION ALL SELECT 'tellers', sum(tbalance) FROM pgbench_tellers
		UNION ALL SELECT 'branches', sum(bbalance) FROM pgbench_branches UNION ALL SELECT 'history', sum(delta) FROM pgbench_history`)

	ctx, stop := context.WithCancel(t.Context())
	var load sync.WaitGroup
	defer load.Wait()
	defer stop()
	load.Go(func() {
		for clock.Sleep(ctx, 50*time.Millisecond) {
			_, _ = pgbench(ctx, "-n", "-c", "4", "-R", "300", "-T", "3600") // a crash ends it
		}
	})
	var reader atomic.Pointer[process.Server]
	var reads atomic.Int64
	reader.Store(c.servers[1])
	load.Go(func() {
		for clock.Sleep(ctx, 10*time.Millisecond) {
			if results, err := reader.Load().SQL(ctx, `SELECT DISTINCT coalesce(total, 0) FROM balances`); err == nil {
				if reads.Add(1); len(results[0].Rows) != 1 {
					t.Errorf("the balances differ: %s", results[0].Rows)
				}
			}
		}
	})

	const transactions = `SELECT count(*) FROM pgbench_history`
	kills := suite.Size(4, 20)
	for round := range kills {
		before := c.rows(1, transactions)
		if round > 1 { // the first two interrupt the copy
			c.patiently("the subscription continues", func() bool { return c.rows(1, transactions) != before })
		}
		time.Sleep(rand.N(500 * time.Millisecond))
		if round%2 == 0 {
			publisher.Crash(t)
			continue
		}
		node := c.leader(1)
		reader.Store(c.servers[node%3+1])
		c.kill(node)
		c.start(node)
	}
	stop()
	load.Wait()

	source := publisher.Connect(t)
	c.patiently("the sessions of pgbench end", func() bool {
		return len(source.MustExec(`SELECT FROM pg_stat_activity WHERE application_name = 'pgbench'`).Rows) == 0
	})
	want := fmt.Sprintf("[[%s]]", *source.MustExec(transactions).Rows[0][0])
	c.patiently("the subscription catches up with "+want, func() bool { return c.rows(2, `SELECT count(*)::INT FROM pgbench_history`) == want })
	target := pgtest.ConnectTo(t, postgresURL(c.servers[2]))
	for table := range strings.FieldsSeq("accounts tellers branches history") {
		if sql := "SELECT * FROM pgbench_" + table; sortedRows(target, sql) != sortedRows(source, sql) {
			t.Errorf("pgbench_%s differs", table)
		}
	}
	if t.Logf("%d kills, %s transactions, %d reads of the view", kills, want, reads.Load()); reads.Load() == 0 {
		t.Error("the view was never read")
	}
}

// patiently is like eventually, with a time limit of its own.
func (c *clusterRig) patiently(what string, ready func() bool) {
	c.t.Helper()
	for waiting := fixture.Within(c.t, fixture.Patience); !ready(); {
		if !clock.Sleep(waiting, 50*time.Millisecond) {
			c.t.Fatalf("not in time: %s: %s", what, c.rows(1, connectorStatus))
		}
	}
}
