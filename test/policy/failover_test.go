package policy

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"testing"

	"golang.org/x/sync/errgroup"

	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/test/fixture"
	"kalamlog.dev/kalam/test/process"
)

func TestMain(m *testing.M) {
	defer fixture.RemoveBinary()
	m.Run()
}

// TestLiveJoinsAcrossFailovers is TestLiveJoinsEqualSelect on three nodes with two Raft groups. Each node
// is killed once during writes, and clients resume on any node.
func TestLiveJoinsAcrossFailovers(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	c := startCluster(t)
	r := newJoinRound(t, seed.Rand(t), "s", c.nodes[:]...)
	r.run(func() {
		for i := range c.servers {
			var killer sync.WaitGroup
			killer.Go(func() {
				r.awaitReports(8)
				c.servers[i].Kill()
			})
			r.write(8)
			killer.Wait()
			must(t, c.start(i))
		}
		r.write(3)
	})
}

// cluster has three server processes. The second leaves all scans to DuckDB.
type cluster struct {
	t       *testing.T
	options [3]process.Options
	servers [3]*process.Server
	nodes   [3]*node
}

func startCluster(t *testing.T) *cluster {
	c := &cluster{t: t}
	peers := fmt.Sprintf("1=%s,2=%s,3=%s", fixture.FreeAddress(t), fixture.FreeAddress(t), fixture.FreeAddress(t))
	var starts errgroup.Group
	for i, smallTableRows := range []string{"2000", "0", "2000"} {
		c.nodes[i] = &node{t: t, address: fixture.FreeAddress(t), client: &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}}
		c.options[i] = process.Options{Binary: fixture.Binary(t), Data: t.TempDir(), HTTP: c.nodes[i].address, Env: []string{
			fmt.Sprint("KALAM_CLUSTER_NODE_ID=", i+1), "KALAM_CLUSTER_PEERS=" + peers, "KALAM_CLUSTER_GROUPS=2",
			"KALAM_AUTH_ROOT_PASSWORD=" + rootPassword, "KALAM_AUTH_TEST_SECRET=" + secret, "KALAM_AUTH_TEST_ROLE_CLAIM=role",
			"KALAM_LIMITS_USER_LIVE_CPU=100", "KALAM_STORAGE_SMALL_TABLE_ROWS=" + smallTableRows,
		}}
		starts.Go(func() error { return c.start(i) })
	}
	must(t, starts.Wait())
	// The next schema is then in another group than the catalog.
	c.nodes[0].admin("CREATE ROLE editor; CREATE TABLE earlier (id INT PRIMARY KEY)")
	return c
}

func (c *cluster) start(i int) (err error) {
	ctx, cancel := context.WithTimeout(c.t.Context(), fixture.Patience)
	defer cancel()
	if c.servers[i], err = process.Start(ctx, c.options[i]); err == nil {
		c.t.Cleanup(c.servers[i].Kill)
	}
	return err
}
