package system

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kalamlog.dev/kalam/test/fixture"
)

// TestReadReplicas has one voter and two read replicas, which would be a majority if they voted.
func TestReadReplicas(t *testing.T) {
	t.Parallel()
	c, raft := newGrowingRig(t)
	c.groups = 2
	base, limit := c.env, "1"
	c.env = func(node int) []string {
		return append(base(node), map[int][]string{
			1: {"KALAM_CLUSTER_MAX_FEATURE_VERSION=" + limit},
			2: {"KALAM_CLUSTER_RACK=east"},
			3: {"KALAM_CLUSTER_READ_REPLICA=true"},
		}[node]...)
	}
	c.start(1)
	c.sql(1, createM)
	c.insert(1, 0, 10)
	c.refused(1, "kalam cluster add --read-replica 2="+raft[2], "node 1 supports only version 1")
	c.kill(1)
	limit = "0"
	c.start(1)
	c.mustCommand(1, "add", "--read-replica", "2="+raft[2])
	c.start(2, 3)
	c.awaitRoles(1, "1=voter 2=read_replica 3=read_replica")
	c.refused(2, "kalam cluster transfer 2", "only a voter can lead")
	c.refused(2, "kalam cluster remove 1", "the last one that votes")

	live := map[int]int{}
	last := c.live(2, "", live, 10)
	c.kill(2)
	c.kill(3)
	c.insert(1, 10, 20) // neither writes nor flushes wait for them
	c.flush(1)
	c.start(2, 3)
	c.insert(3, 20, 30)
	c.live(2, last, live, 30)
	c.wantRows(2, "[[30 435]]")
	c.awaitRoles(1, "1=voter 2=read_replica 3=read_replica")
	c.fetchesFrom("east", 2, 30)

	c.refused(1, "kalam cluster promote 4", "there is no node 4")
	c.mustCommand(1, "promote", "2")
	c.awaitRoles(1, "1=voter 2=voter 3=read_replica")
	c.eventually("node 2 leads", func() bool {
		_, err := c.command(3, "transfer", "2") // through the read replica
		return err == nil
	})
	c.leave(2, 3)
}

// fetchesFrom checks that a consumer in the given rack fetches all records of app.m from node.
func (c *clusterRig) fetchesFrom(rack string, node int32, records int) {
	c.t.Helper()
	c.eventually("node 1 knows the rack", func() bool { return fixture.Racks(c.t, c.kafka[1]) == fmt.Sprint(node, "=", rack) })
	sources := make(batchSources, records)
	client, err := kgo.NewClient(kgo.SeedBrokers(c.kafka[1]), kgo.Rack(rack), kgo.WithHooks(sources), kgo.ConsumeTopics("app.m"),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	must(c.t, err)
	defer client.Close()
	c.consume(client, map[string]int{}, records)
	if from := <-sources; from != node {
		c.t.Errorf("the records came from node %d", from)
	}
}

// batchSources receives the node of each batch that a consumer reads.
type batchSources chan int32

func (s batchSources) OnFetchBatchRead(from kgo.BrokerMetadata, _ string, _ int32, _ kgo.FetchBatchMetrics) {
	s <- from.NodeID
}
