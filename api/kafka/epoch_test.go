package kafka

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/node"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
)

// setting is a Cluster as a test wants it.
type setting struct {
	mu      sync.Mutex
	brokers []node.Broker
	leader  int32
	term    uint64
}

// change runs a function that modifies s while a server uses it.
func (s *setting) change(modify func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	modify()
}

func (s *setting) Brokers() ([]node.Broker, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.brokers), nil
}

func (s *setting) Leader() (node int32, term uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.leader, s.term
}

func (s *setting) Replicas(context.Context) ([]node.Replica, error) {
	return []node.Replica{{Node: s.leader, Votes: true}}, nil
}

// epochs asks every response that has a leader epoch for it; the partition's newest offset is
// committed for the group before.
func (k *stack) epochs(group, topic string) map[string]int32 {
	k.t.Helper()
	w, found := k.dial(), make(map[string]int32)
	m := kmsg.NewPtrMetadataRequest()
	m.Version, m.Topics = 12, []kmsg.MetadataRequestTopic{{Topic: &topic}}
	now := exchange[*kmsg.MetadataResponse](w, m).Topics[0].Partitions[0].LeaderEpoch
	found["Metadata"] = now

	f := fetchRequest(0, time.Second)
	f.Topics[0].Partitions[0].CurrentLeaderEpoch = now
	records := exchange[*kmsg.FetchResponse](w, f).Topics[0].Partitions[0].RecordBatches
	found["Fetch"] = int32(binary.BigEndian.Uint32(records[12:])) // behind base offset and length

	l := kmsg.NewPtrListOffsetsRequest()
	l.Version = 7
	at := kmsg.NewListOffsetsRequestTopicPartition()
	at.Timestamp, at.CurrentLeaderEpoch = timeLatest, now
	l.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{at}}}
	end := exchange[*kmsg.ListOffsetsResponse](w, l).Topics[0].Partitions[0]
	found["ListOffsets"] = end.LeaderEpoch
	found["OffsetForLeaderEpoch"] = k.epochEnd(topic, now, now).LeaderEpoch

	k.commitAt(group, topic, 0, end.Offset, end.LeaderEpoch, "")
	o := kmsg.NewPtrOffsetFetchRequest()
	o.Version, o.Group, o.Topics = 7, group, []kmsg.OffsetFetchRequestTopic{{Topic: topic, Partitions: []int32{0}}}
	found["OffsetFetch"] = exchange[*kmsg.OffsetFetchResponse](w, o).Topics[0].Partitions[0].LeaderEpoch
	return found
}

func (k *stack) epochEnd(topic string, epoch, current int32) kmsg.OffsetForLeaderEpochResponseTopicPartition {
	k.t.Helper()
	q := kmsg.NewPtrOffsetForLeaderEpochRequest()
	q.Version = 4
	p := kmsg.NewOffsetForLeaderEpochRequestTopicPartition()
	p.LeaderEpoch, p.CurrentLeaderEpoch = epoch, current
	q.Topics = []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: topic, Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{p}}}
	return exchange[*kmsg.OffsetForLeaderEpochResponse](k.dial(), q).Topics[0].Partitions[0]
}

// A Java client that has heard of an epoch takes no metadata of an older one, from whatever
// response it had it.
func TestEpochsAgreeAndGrow(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	k.put(k.sensors(1), 1)
	last := int32(0)
	for range 2 {
		epochs := k.epochs("g", "iot.sensors")
		now := epochs["Metadata"]
		for what, epoch := range epochs {
			if epoch != now || epoch <= last {
				t.Errorf("%s says epoch %d, Metadata %d; before the start it was %d", what, epoch, now, last)
			}
		}
		last = now
		k.restart()
	}
}

// What is committed survives elections, and a client may have heard of one that this node has not:
// both are no reason to read anything again.
func TestOffsetForLeaderEpoch(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	k.put(k.sensors(1), 1, 2)
	now := k.server.node.LeaderEpoch()
	for _, c := range []struct{ epoch, want int32 }{{0, 0}, {now, now}, {now + 1, now}} {
		if p := k.epochEnd("iot.sensors", c.epoch, -1); p.ErrorCode != errcode.None || p.EndOffset != 2 || p.LeaderEpoch != c.want {
			t.Errorf("epoch %d: %+v", c.epoch, p)
		}
	}
	if p := k.epochEnd("iot.sensors", 0, now+1); p.ErrorCode != errcode.UnknownLeaderEpoch {
		t.Errorf("a client that knows of a later leader: %+v", p)
	}
}

// lagging is a log that cannot find out where it ends.
type lagging struct{ Log }

func (lagging) BarrierOf(context.Context, log.GroupSet) (log.Position, error) {
	return log.Position{}, errors.New("nobody leads")
}

// An end that lies before what a consumer has read would send it back, or to the reset policy.
func TestNodeThatLagsNamesNoEnd(t *testing.T) {
	t.Parallel()
	k := startStack(t, func(o *Options) { o.Log = lagging{o.Log} })
	k.put(k.sensors(1), 1)
	if p := k.epochEnd("iot.sensors", 0, -1); p.ErrorCode != errcode.NotLeaderOrFollower || p.EndOffset != -1 {
		t.Errorf("%+v", p)
	}
}

// A restore gives out offsets again. Who has read the first of them is told where they parted.
func TestEpochsOfBeforeARestore(t *testing.T) {
	t.Parallel()
	c := &setting{leader: 1, term: 7}
	k := startStack(t, func(o *Options) { o.Cluster = c })
	sensors := k.sensors(1)
	k.put(sensors, 1, 2, 3)
	for range 2 {
		at := k.log.Position().Part(1).Index
		row, err := k.state.Catalog().TableByID(catalog.SystemCluster).
			RowMutation(mutation.Upsert, materializer.GapRow(1, log.Gap{After: at, To: at + 1}))
		k.write([]mutation.Mutation{must(row, err)(t)})
		k.put(sensors, 4, 5)
		c.change(func() { c.term = node.TermAfterRestore(c.term) + 3 })
	}
	now := k.server.node.LeaderEpoch()
	if now <= 7 {
		t.Fatalf("epoch %d after two restores", now)
	}
	for _, c := range []struct {
		epoch int32
		end   int64
	}{{0, 3}, {7, 3}, {99, 3}, {now - 1<<eraBits, 5}, {now - 1, 7}, {now, 7}, {now + 1<<eraBits, -1}} {
		if p := k.epochEnd("iot.sensors", c.epoch, now); p.ErrorCode != errcode.None || p.EndOffset != c.end {
			t.Errorf("epoch %d: %+v, want end %d", c.epoch, p, c.end)
		}
	}
	f := fetchRequest(0, time.Second)
	f.Topics[0].Partitions[0].CurrentLeaderEpoch = 7
	if p := exchange[*kmsg.FetchResponse](k.dial(), f).Topics[0].Partitions[0]; p.ErrorCode != errcode.FencedLeaderEpoch {
		t.Errorf("a fetch of a client from before the restore: error %d, %d bytes", p.ErrorCode, len(p.RecordBatches))
	}
}
