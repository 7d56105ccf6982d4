package kafka

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// inNewGroup is inGroup with the newer protocol.
func inNewGroup(name string, topics ...string) []kgo.Opt {
	return append(inGroup(name, topics...), kgo.ServerSideBalancer(), kgo.Balancers(kgo.StickyBalancer()))
}

// members describes a group of the newer protocol: its state, and each member's partitions.
func (k *stack) members(group string) (state string, partitions []string) {
	k.t.Helper()
	q := kmsg.NewPtrConsumerGroupDescribeRequest()
	q.Version, q.Groups = 1, []string{group}
	g := exchange[*kmsg.ConsumerGroupDescribeResponse](k.dial(), q).Groups[0]
	for _, m := range g.Members {
		var all []string
		for _, t := range m.Assignment.TopicPartitions {
			all = append(all, fmt.Sprint(t.Topic, t.Partitions))
		}
		slices.Sort(all)
		partitions = append(partitions, strings.Join(all, " "))
	}
	slices.Sort(partitions)
	return g.State, partitions
}

// tally counts what consumers get, by key.
type tally struct {
	mu   sync.Mutex
	seen map[string]int
}

func (t *tally) add(records []*kgo.Record) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, r := range records {
		t.seen[string(r.Key)]++
	}
}

func (t *tally) counts() (keys, most int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, n := range t.seen {
		most = max(most, n)
	}
	return len(t.seen), most
}

// read has a consumer read, and commit each time, until ctx ends. What it returns then waits for it.
func (t *tally) read(ctx context.Context, c *kgo.Client) (wait func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			records := c.PollFetches(ctx).Records()
			for ctx.Err() == nil && c.CommitUncommittedOffsets(ctx) != nil { // its coordinator is away
			}
			t.add(records) // after the commit, so that a test that has seen them may end the consumer
			c.AllowRebalance()
		}
	}()
	return func() { <-done }
}

// Members share the partitions, go on where another leaves off, and live through a restart of their
// coordinator: no record comes twice, none is missing.
func TestNewerGroup(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	sensors := k.sensors(4)
	seen := &tally{seen: make(map[string]int)}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	opts := append(inNewGroup("g", "iot.sensors"), kgo.BlockRebalanceOnPoll())
	a, b := k.consumer(opts...), k.consumer(opts...)
	waitA, waitB := seen.read(ctx, a), seen.read(ctx, b)
	eventually(t, "both to have two partitions", func() bool {
		state, partitions := k.members("g")
		return state == "Stable" && len(partitions) == 2 && len(partitions[0]) == len(partitions[1])
	})
	if got := owned(k, "g"); got != [2]int{2, 2} {
		t.Errorf("by DescribeGroups the members have %v partitions", got)
	}
	_, before := k.members("g")
	k.putBatch(sensors, 0, 100)
	eventually(t, "100 rows", func() bool { n, _ := seen.counts(); return n == 100 })
	k.restart()
	k.putBatch(sensors, 100, 100)
	eventually(t, "200 rows", func() bool { n, _ := seen.counts(); return n == 200 })
	if _, after := k.members("g"); !slices.Equal(after, before) {
		t.Errorf("after a restart of the coordinator: %q, before: %q", after, before)
	}
	c := k.consumer(opts...)
	waitC := seen.read(ctx, c)
	eventually(t, "three members", func() bool {
		state, partitions := k.members("g")
		return state == "Stable" && len(partitions) == 3
	})
	k.putBatch(sensors, 200, 100)
	eventually(t, "300 rows", func() bool { n, _ := seen.counts(); return n == 300 })
	if _, most := seen.counts(); most > 1 {
		t.Errorf("some rows came %d times", most)
	}
	cancel()
	waitA()
	waitB()
	waitC()
}

func TestNewerGroupByRegularExpression(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	k.put(k.sensors(1), 1)
	c := k.consumer(append(inNewGroup("g", `^iot\.s[a-z]*$`), kgo.ConsumeRegex())...)
	poll(t, c, 1)
	q := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	q.Version, q.Group, q.MemberID, q.RebalanceTimeoutMillis, q.SubscribedTopicRegex = 1, "h", "m", 1000, new("(")
	q.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	if r := exchange[*kmsg.ConsumerGroupHeartbeatResponse](k.dial(), q); r.ErrorCode != errcode.InvalidRegex || !strings.Contains(*r.ErrorMessage, "missing closing )") {
		t.Errorf("a broken expression: %+v", r)
	}
	k.put(k.createTable("iot", "seeds", 1, 1, column("id", datum.BigInt), column("name", datum.Text), column("heat", datum.Double)), 2)
	if r := poll(t, c, 1); r[0].Topic != "iot.seeds" {
		t.Errorf("a record of %s", r[0].Topic)
	}
}

// Consumers are moved to the newer protocol and back one by one, while they read: nothing is read
// twice, and nothing is missing.
func TestGroupChangesItsProtocol(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	for name, balancer := range map[string]kgo.GroupBalancer{"eager": kgo.RangeBalancer(), "cooperative": kgo.CooperativeStickyBalancer()} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			k := startStack(t, nil)
			sensors := k.sensors(4)
			seen, rows := &tally{seen: make(map[string]int)}, int64(0)
			write := func() {
				k.putBatch(sensors, rows, 100)
				rows += 100
				eventually(t, "all rows", func() bool { n, _ := seen.counts(); return n == int(rows) })
			}
			classic := append(inGroup("g", "iot.sensors"), kgo.Balancers(balancer), kgo.BlockRebalanceOnPoll())
			newer := append(inNewGroup("g", "iot.sensors"), kgo.BlockRebalanceOnPoll())
			var before func()
			for i, opts := range [][]kgo.Opt{classic, newer, newer, classic, classic} {
				ctx, cancel := context.WithCancel(t.Context())
				c := k.consumer(opts...)
				wait := seen.read(ctx, c)
				if i > 0 {
					eventually(t, "both to share", func() bool { return k.shares("g") == [2]int{2, 2} })
				}
				write()
				if before != nil {
					before()
					write()
				}
				before = func() {
					cancel()
					wait()
					c.CloseAllowingRebalance()
				}
			}
			before()
			if _, most := seen.counts(); most > 1 {
				t.Errorf("some rows came %d times", most)
			}
		})
	}
}

// shares tells how many partitions each of two members has, whichever protocol their group speaks.
func (k *stack) shares(group string) [2]int {
	k.t.Helper()
	q := kmsg.NewPtrConsumerGroupDescribeRequest()
	q.Version, q.Groups = 1, []string{group}
	g := exchange[*kmsg.ConsumerGroupDescribeResponse](k.dial(), q).Groups[0]
	if g.ErrorCode == errcode.GroupIDNotFound {
		return owned(k, group)
	}
	var n [2]int
	if len(g.Members) != 2 || g.State != "Stable" {
		return n
	}
	for i, m := range g.Members {
		for _, t := range m.Assignment.TopicPartitions {
			n[i] += len(t.Partitions)
		}
	}
	return n
}

// Members that assign partitions in a way of their own are not asked to leave that to the server.
func TestGroupsThatStayAsTheyAre(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	k.sensors(1)
	beat := func(group string, epoch int32) errcode.Code {
		q := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		q.Version, q.Group, q.MemberID, q.MemberEpoch, q.RebalanceTimeoutMillis = 1, group, "m", epoch, 1000
		q.SubscribedTopicNames, q.Topics = []string{"iot.sensors"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		return exchange[*kmsg.ConsumerGroupHeartbeatResponse](k.dial(), q).ErrorCode
	}
	join := kmsg.NewPtrJoinGroupRequest()
	join.Version, join.Group, join.ProtocolType, join.InstanceID = 9, "g", "consumer", new("one")
	join.SessionTimeoutMillis, join.RebalanceTimeoutMillis = 60_000, 60_000
	join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "stream"}}
	if code := exchange[*kmsg.JoinGroupResponse](k.dial(), join).ErrorCode; code != errcode.None {
		t.Fatalf("join: error %d", code)
	}
	if code := beat("g", 0); code != errcode.GroupIDNotFound {
		t.Errorf("a heartbeat of the newer protocol: error %d", code)
	}
	if code := beat("h", 0); code != errcode.None {
		t.Fatalf("a heartbeat of the newer protocol: error %d", code)
	}
	if join.Group = "h"; exchange[*kmsg.JoinGroupResponse](k.dial(), join).ErrorCode != errcode.InconsistentGroupProtocol {
		t.Error("a member with a strategy of its own joins a group of the newer protocol")
	}
	if code := beat("h", -1); code != errcode.None {
		t.Fatalf("leave: error %d", code)
	}
	if code := exchange[*kmsg.JoinGroupResponse](k.dial(), join).ErrorCode; code != errcode.None {
		t.Errorf("join once the group is empty: error %d", code)
	}
}

func TestListGroupsByType(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	k.put(k.sensors(1), 1)
	k.simpleCommit("past", "iot.sensors", 0, 1, "")
	poll(t, k.consumer(inGroup("older", "iot.sensors")...), 1)
	poll(t, k.consumer(inNewGroup("newer", "iot.sensors")...), 1)
	for _, c := range []struct {
		states, types []string
		want          map[string]string
	}{
		{nil, nil, map[string]string{"past": "Empty classic", "older": "Stable classic", "newer": "Stable consumer"}},
		{[]string{"stable"}, nil, map[string]string{"older": "Stable classic", "newer": "Stable consumer"}},
		{nil, []string{"Consumer"}, map[string]string{"newer": "Stable consumer"}},
		{[]string{"Empty"}, []string{"consumer"}, map[string]string{}},
	} {
		q := kmsg.NewPtrListGroupsRequest()
		q.Version, q.StatesFilter, q.TypesFilter = 5, c.states, c.types
		got := make(map[string]string)
		for _, g := range exchange[*kmsg.ListGroupsResponse](k.dial(), q).Groups {
			got[g.Group] = g.GroupState + " " + g.GroupType
		}
		if !maps.Equal(got, c.want) {
			t.Errorf("states %q, types %q: %v", c.states, c.types, got)
		}
	}
}

func TestDeleteOffsets(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	k.createTable("default", "things", 2, 1, k.sensors(2).Schema().Columns[0])
	k.put(must(k.state.Catalog().Table("iot", "sensors"))(t), 1)
	c := k.consumer(inGroup("g", "iot.sensors")...)
	poll(t, c, 1)
	for partition := range int32(2) {
		k.commitAs(c, "things", partition, 5)
		k.commitAs(c, "iot.sensors", partition, 1)
	}
	remove := func(group string, topic string, partition int32) (errcode.Code, errcode.Code) {
		q := kmsg.NewPtrOffsetDeleteRequest()
		q.Group = group
		q.Topics = []kmsg.OffsetDeleteRequestTopic{{Topic: topic, Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: partition}}}}
		r := exchange[*kmsg.OffsetDeleteResponse](k.dial(), q)
		if len(r.Topics) == 0 {
			return r.ErrorCode, errcode.None
		}
		return r.ErrorCode, r.Topics[0].Partitions[0].ErrorCode
	}
	for _, d := range []struct {
		group, topic string
		all, one     errcode.Code
	}{
		{"g", "iot.sensors", errcode.None, errcode.GroupSubscribedToTopic},
		{"g", "things", errcode.None, errcode.None},
		{"g", "nope", errcode.None, errcode.UnknownTopicOrPartition},
		{"never", "things", errcode.GroupIDNotFound, errcode.None},
	} {
		if all, one := remove(d.group, d.topic, 1); all != d.all || one != d.one {
			t.Errorf("delete the offset of %s in %s: errors %d and %d, want %d and %d", d.group, d.topic, all, one, d.all, d.one)
		}
	}
	if got := k.offsets(8, "g", nil); !slices.Equal(got, []string{"default.things/0=5 ", "iot.sensors/0=1 ", "iot.sensors/1=1 "}) {
		t.Errorf("left: %q", got)
	}
}

// commitAs commits an offset as a member of its group.
func (k *stack) commitAs(c *kgo.Client, topic string, partition int32, offset int64) {
	k.t.Helper()
	group, generation := c.GroupMetadata()
	q := commitRequest("g", topic, partition, offset)
	q.MemberID, q.Generation = group, generation
	if code := exchange[*kmsg.OffsetCommitResponse](k.dial(), q).Topics[0].Partitions[0].ErrorCode; code != errcode.None {
		k.t.Fatalf("commit: error %d", code)
	}
}

// Consumers of kafkajs are reset with the offsets that mean the earliest and the latest.
func TestCommitOfSpecialOffsets(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	k.put(k.sensors(1), 1, 2, 3)
	for offset, want := range map[int64]string{timeEarliest: "iot.sensors/0=0 ", timeLatest: "iot.sensors/0=3 "} {
		if code := k.simpleCommit("g", "iot.sensors", 0, offset, ""); code != errcode.None {
			t.Errorf("commit %d: error %d", offset, code)
		}
		if got := k.offsets(8, "g", nil); !slices.Equal(got, []string{want}) {
			t.Errorf("after a commit of %d: %q", offset, got)
		}
	}
}

// A member of the newer protocol may take a while to hear of its newest epoch. What it commits
// meanwhile for partitions that it has had all the time counts.
func TestCommitWithTheEpochBefore(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	k.sensors(2)
	w := k.dial()
	beat := func(member string, epoch int32, owned ...int32) *kmsg.ConsumerGroupHeartbeatResponse {
		q := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		q.Version, q.Group, q.MemberID, q.MemberEpoch, q.RebalanceTimeoutMillis = 1, "g", member, epoch, 10_000
		q.SubscribedTopicNames, q.Topics = []string{"iot.sensors"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		if len(owned) > 0 {
			q.Topics = append(q.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: k.server.topics.Current().ByName("iot.sensors").ID, Partitions: owned})
		}
		r := exchange[*kmsg.ConsumerGroupHeartbeatResponse](w, q)
		if r.ErrorCode != errcode.None {
			t.Fatalf("heartbeat of %s: error %d, %s", member, r.ErrorCode, *r.ErrorMessage)
		}
		return r
	}
	before := beat("one", 0).MemberEpoch
	beat("two", 0)
	kept := beat("one", before, 0, 1).Assignment.Topics[0].Partitions[0]
	if now := beat("one", before, kept).MemberEpoch; now <= before {
		t.Fatalf("epoch %d after %d", now, before)
	}
	for partition, want := range map[int32]errcode.Code{kept: errcode.None, 1 - kept: errcode.StaleMemberEpoch} {
		q := commitRequest("g", "iot.sensors", partition, 0)
		q.Version, q.MemberID, q.Generation = 9, "one", before
		if code := exchange[*kmsg.OffsetCommitResponse](w, q).Topics[0].Partitions[0].ErrorCode; code != want {
			t.Errorf("commit for partition %d with the epoch before: error %d, want %d", partition, code, want)
		}
	}
}
