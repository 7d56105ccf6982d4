package system

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	kafkascript "kalamlog.dev/kalam/api/kafka/script"
)

func (c *clusterRig) kafkaOptions() []kgo.Opt {
	return []kgo.Opt{
		kgo.SeedBrokers(c.kafka[1], c.kafka[2], c.kafka[3], c.kafka[4]), kgo.MetadataMinAge(100 * time.Millisecond),
		kgo.AlwaysRetryEOF(), kgo.RequestRetries(1000), kgo.RetryTimeout(time.Hour), kgo.FetchMaxWait(200 * time.Millisecond),
	}
}

func (c *clusterRig) kafkaClient(options ...kgo.Opt) *kgo.Client {
	c.t.Helper()
	client, err := kgo.NewClient(append(c.kafkaOptions(), options...)...)
	must(c.t, err)
	c.t.Cleanup(client.Close)
	return client
}

func (c *clusterRig) kafkaScript(node int, text string) {
	c.t.Helper()
	if err := kafkascript.Run(c.ctx, kafkascript.Broker{Name: "kalam", Address: c.kafka[node]}, text); err != nil {
		c.t.Fatalf("node %d: %v", node, err)
	}
}

// partitionAt returns the first partition of a topic as a node describes it.
func partitionAt(ctx context.Context, client *kgo.Client, node int, topic string) (p kmsg.MetadataResponseTopicPartition, ok bool) {
	r, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}).RequestWith(ctx, client.Broker(node))
	if err != nil || len(r.Topics[0].Partitions) == 0 {
		return p, false
	}
	return r.Topics[0].Partitions[0], true
}

// awaitMetadata waits until all nodes name the same leader and replicas of a topic, and returns the leader.
func (c *clusterRig) awaitMetadata(client *kgo.Client, topic string, replicas ...int32) (leader int) {
	c.t.Helper()
	c.eventually(fmt.Sprint("all nodes say that ", topic, " is on ", replicas), func() bool {
		answers := map[string]bool{}
		for node := range c.servers {
			p, ok := partitionAt(c.ctx, client, node, topic)
			if !ok || !slices.Equal(slices.Sorted(slices.Values(p.Replicas)), replicas) || !slices.Equal(p.ISR, p.Replicas) || p.Leader != p.Replicas[0] {
				return false
			}
			answers[fmt.Sprint(p.Leader, p.LeaderEpoch)], leader = true, int(p.Leader)
		}
		return len(answers) == 1
	})
	return leader
}

// watchEpochs fails the test if a node lowers the leader epoch of a topic before stop is called.
func (c *clusterRig) watchEpochs(topic string) (stop func()) {
	ctx, cancel := context.WithCancel(c.ctx)
	client := c.kafkaClient()
	var done sync.WaitGroup
	done.Go(func() {
		for highest := map[int]int32{}; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
			for node := 1; node <= 4; node++ {
				p, ok := partitionAt(ctx, client, node, topic)
				if ok && p.LeaderEpoch < highest[node] {
					c.t.Errorf("node %d has lowered the epoch from %d to %d", node, highest[node], p.LeaderEpoch)
				}
				highest[node] = max(highest[node], p.LeaderEpoch)
			}
		}
	})
	stop = func() {
		cancel()
		done.Wait()
	}
	c.t.Cleanup(stop)
	return stop
}

// refusesPartitions checks that a node serves neither the topic far nor the table g2.t.
func (c *clusterRig) refusesPartitions(node int) {
	c.t.Helper()
	steps := []string{"until Fetch v12 Topic=far FetchOffset=1", "DeleteRecords v2 Topic=far Offset=1"}
	for _, request := range []string{
		`Produce v9 Topic=@ Records={Values="{\"id\":77}"}`, "Fetch v12 Topic=@ FetchOffset=0", "Fetch v12 Topic=@ FetchOffset=2",
		"ListOffsets v7 Topic=@ Timestamp=-1", "ListOffsets v7 Topic=@ Timestamp=-2", "OffsetForLeaderEpoch v4 Topic=@ LeaderEpoch=1",
		"DescribeProducers v0 Topic=@ Partitions=0",
	} {
		steps = append(steps, strings.ReplaceAll(request, "@", "far"), strings.ReplaceAll(request, "@", "g2.t"))
	}
	for _, step := range steps {
		c.kafkaScript(node, step+" -> Error=NOT_LEADER_FOR_PARTITION")
	}
}

// awaitDeparture opens a fetch session at the end of far. The result waits for its next response.
func (c *clusterRig) awaitDeparture(node int, end int64) (wait func()) {
	c.t.Helper()
	broker, q, p := c.kafkaClient().Broker(node), kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	p.FetchOffset, q.SessionEpoch = end, 0
	q.Topics = []kmsg.FetchRequestTopic{{Topic: "far", Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	r, err := q.RequestWith(c.ctx, broker)
	if err != nil || r.SessionID == 0 || r.Topics[0].Partitions[0].HighWatermark != end {
		c.t.Fatalf("the first fetch returns %+v, %v", r, err)
	}
	q.SessionID, q.SessionEpoch, q.Topics, q.MinBytes, q.MaxWaitMillis = r.SessionID, 1, nil, 1, int32(time.Hour.Milliseconds())
	var done sync.WaitGroup
	done.Go(func() { r, err = q.RequestWith(c.ctx, broker) })
	return func() {
		c.t.Helper()
		done.Wait()
		if err != nil || len(r.Topics) != 1 || r.Topics[0].Partitions[0].ErrorCode != kerr.NotLeaderForPartition.Code {
			c.t.Errorf("the waiting fetch returns %+v, %v", r, err)
		}
	}
}

// sourceOf returns the node from which a consumer in a rack gets the first records of far.
func (c *clusterRig) sourceOf(rack int) int {
	c.t.Helper()
	sources := make(batchSources, 100)
	client := c.kafkaClient(kgo.Rack(fmt.Sprint("rack", rack)), kgo.WithHooks(sources), kgo.ConsumeTopics("far"))
	defer client.Close()
	must(c.t, client.PollFetches(c.ctx).Err())
	return int(<-sources)
}

func TestKafkaClientsFollowAPlacedGroup(t *testing.T) {
	t.Parallel()
	c := newClusterRig(t)
	c.listNode(4)
	c.env = func(node int) []string {
		return []string{"KALAM_CLUSTER_SPREAD_TABLES=false", fmt.Sprint("KALAM_CLUSTER_RACK=rack", node)}
	}
	c.start(1, 2, 3, 4)
	c.mustCommand(1, "add-group", "2", "--nodes", "2,3,4")
	c.placeTable(2, 2)
	c.sql(1, `CREATE SCHEMA kafka WITH (group = 2); CREATE TOPIC far; CREATE TOPIC spare; CREATE TOPIC near WITH (group = 1)`)
	c.moveLeader(1)
	client := c.kafkaClient()
	produce := func(topic string, n int) {
		t.Helper()
		for range n {
			must(t, client.ProduceSync(c.ctx, &kgo.Record{Topic: topic, Value: []byte("v")}).FirstErr())
		}
	}
	produce("far", 5)
	produce("near", 2)
	leader := c.awaitMetadata(client, "far", 2, 3, 4)
	c.awaitMetadata(client, "near", 1, 2, 3, 4)
	c.refusesPartitions(1)
	follower := 2 + (leader-1)%3
	if lacking, having := c.sourceOf(1), c.sourceOf(follower); lacking == 1 || having != follower {
		t.Errorf("consumers beside nodes 1 and %d fetch from nodes %d and %d", follower, lacking, having)
	}

	// Node 1 coordinates and administers without the group.
	c.kafkaScript(follower, "DeleteRecords v2 Topic=far Offset=1 -> LowWatermark=1")
	c.kafkaScript(1, `OffsetCommit v8 Group=g Generation=-1 Topic=far Offset=-1
OffsetFetch v7 Group=g Topic=far Partitions=0 -> Offset=5
OffsetCommit v8 Group=g Generation=-1 Topic=near Offset=1
DescribeLogDirs v4 Topics=[{Topic=far Partitions=0} {Topic=near Partitions=0}] -> Topic=near
CreatePartitions v3 Topic=spare Count=2 Assignment=null
IncrementalAlterConfigs v1 ResourceType=2 ResourceName=spare Name=retention.ms Value=3600000
ElectLeaders v2 Topic=spare Partitions=1 -> Error=ELECTION_NOT_NEEDED`)
	c.kafkaScript(follower, "Produce v9 Topic=spare Partition=1 Records={Values=a}")
	c.kafkaScript(1, "DeleteTopics v5 TopicNames=spare")
	c.wantQuery(1, `ALTER CONSUMER GROUP 'g' RESET TOPIC 'far' TO EARLIEST`, "[[0 1]]")
	c.wantLags(1, "far 1 5 4, near 0 2 1")
	if metrics := c.metricsText(1); !strings.Contains(metrics, `consumer_group_lag{group="g",topic="far"} 4`) {
		t.Error("the coordinator does not export the lag")
	}
	c.kafkaScript(1, "CreateTopics v7 Topic=made NumPartitions=1 ReplicationFactor=4 -> ReplicationFactor=3")

	stop, departed := c.watchEpochs("far"), c.awaitDeparture(leader, 5)
	c.mustCommand(1, "move-group", "2", "--from", strconv.Itoa(leader), "--to", "1")
	departed()
	nodes := slices.DeleteFunc([]int32{1, 2, 3, 4}, func(n int32) bool { return int(n) == leader })
	c.awaitMetadata(client, "far", nodes...)
	c.refusesPartitions(leader)
	produce("far", 1)
	c.mustCommand(1, "move-group", "2", "--from", strconv.Itoa(int(nodes[1])))
	stop()

	// The group loses its majority, and the first one keeps its own.
	c.kill(int(nodes[2]))
	c.eventually("the topic has no leader", func() bool {
		p, ok := partitionAt(c.ctx, client, 1, "far")
		return ok && p.Leader == -1 && strings.Contains(c.lags(1), "far null")
	})
	c.refusesPartitions(1)
	transactional := c.kafkaClient(kgo.TransactionalID("near"))
	must(t, transactional.BeginTransaction())
	must(t, transactional.ProduceSync(c.ctx, &kgo.Record{Topic: "near"}).FirstErr())
	must(t, transactional.EndTransaction(c.ctx, kgo.TryCommit))
	c.wantLags(1, "far null null null, near 0 4 3")
	c.start(int(nodes[2]))
	produce("far", 1)
	c.eventually("the lag is known again", func() bool { return c.lags(leader) == "far 1 7 6, near 0 4 3" })
}

// lags returns the topic, the bounds and the lag of each committed offset.
func (c *clusterRig) lags(node int) string {
	c.t.Helper()
	var all []string
	for _, r := range c.sql(node, "SHOW CONSUMER GROUPS")[0].Rows {
		all = append(all, fmt.Sprintf("%s %s %s %s", r[2], r[5], r[6], r[7]))
	}
	return strings.ReplaceAll(strings.Join(all, ", "), `"`, "")
}

func (c *clusterRig) wantLags(node int, want string) {
	c.t.Helper()
	if got := c.lags(node); got != want {
		c.t.Errorf("the lags are %s, want %s", got, want)
	}
}
