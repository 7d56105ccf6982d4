package kafka

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/coordinator"
	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/system/clock"
)

// commitAlone commits an offset as tools do, without joining the group.
func (k *stack) commitAlone(c *kgo.Client, group string) {
	k.t.Helper()
	q, topic := kmsg.NewPtrOffsetCommitRequest(), kmsg.NewOffsetCommitRequestTopic()
	q.Group, q.Generation = group, -1
	topic.Topic = "iot.sensors"
	p := kmsg.NewOffsetCommitRequestTopicPartition()
	topic.Partitions = append(topic.Partitions, p)
	q.Topics = append(q.Topics, topic)
	if r := must(q.RequestWith(k.t.Context(), c))(k.t); r.Topics[0].Partitions[0].ErrorCode != errcode.None {
		k.t.Fatalf("commit: %+v", r)
	}
}

// The clock moves beside groups of all kinds. Each is forgotten a week after its last member and
// commit.
func TestOffsetsExpire(t *testing.T) {
	t.Parallel()
	now := clock.NewManual(time.Now())
	k := startStack(t, func(o *Options) { o.Clock = now })
	k.put(k.sensors(1), 0)
	tool := k.consumer()
	for _, id := range []string{"tool", "late", "pending"} {
		k.commitAlone(tool, id)
	}
	if code := k.pend("pending", 7, 0, 0, 1); code != errcode.None {
		t.Fatal(code)
	}
	stays, leaves := k.consumer(inGroup("stays", "iot.sensors")...), k.consumer(inNewGroup("leaves", "iot.sensors")...)
	for _, c := range []*kgo.Client{stays, leaves} {
		poll(t, c, 1)
		commit(t, c)
	}
	leaves.Close()
	expect := func(when string, want ...string) {
		t.Helper()
		for after, more := "", true; more; more = after != "" {
			after = must(k.server.groups.ExpireOffsets(asRoot(t), after))(t)
		}
		if got := must(k.server.groups.GroupsWithOffsets())(t); !slices.Equal(got, want) {
			t.Errorf("%s: %q, want %q", when, got, want)
		}
	}
	expect("at first", "late", "leaves", "pending", "stays", "tool")

	now.Move(6 * 24 * time.Hour)
	k.commitAlone(tool, "late")
	again := k.consumer(inNewGroup("leaves", "iot.sensors")...) // and commits nothing
	eventually(t, "the group to have a member", func() bool {
		state, _ := k.members("leaves")
		return state == "Stable"
	})
	again.Close()
	expect("after six days", "late", "leaves", "pending", "stays", "tool")
	k.restart()
	now.Move(25 * time.Hour)
	expect("after seven days", "late", "leaves", "pending", "stays")
	now.Move(6 * 24 * time.Hour)
	expect("after thirteen days", "pending", "stays")
	k.end("pending", 7, 0, false)
	expect("after the transaction", "stays")
}

func TestOffsetsStayWhileExpiryIsPaused(t *testing.T) {
	t.Parallel()
	now := clock.NewManual(time.Now())
	var paused atomic.Bool
	paused.Store(true)
	k := startStack(t, func(o *Options) { o.Clock, o.KeepsOffsets = now, paused.Load })
	k.put(k.sensors(1), 0)
	k.commitAlone(k.consumer(), "tool")
	remaining := func() []string {
		must(k.server.groups.ExpireOffsets(asRoot(t), ""))(t)
		return must(k.server.groups.GroupsWithOffsets())(t)
	}
	remaining() // marks the group as unused
	now.Move(2 * coordinator.OffsetsRetention)
	if got := remaining(); !slices.Equal(got, []string{"tool"}) {
		t.Errorf("during the pause, the groups with offsets are %q", got)
	}
	paused.Store(false)
	if got := remaining(); len(got) != 0 {
		t.Errorf("after the pause, the groups with offsets are %q", got)
	}
}

// A look at many groups is made in steps.
func TestOffsetsExpireInSteps(t *testing.T) {
	t.Parallel()
	now := clock.NewManual(time.Now())
	k := startStack(t, func(o *Options) { o.Clock = now })
	k.sensors(1)
	const groups = coordinator.OffsetsPerStep + 10
	var written []<-chan struct{}
	for i := range groups {
		r, done := k.server.groups.CommitOffsets(asRoot(t), commitRequest(fmt.Sprintf("%05d", i), "iot.sensors", 0, 0))
		if done == nil {
			t.Fatalf("commit %d: %+v", i, r)
		}
		written = append(written, done)
	}
	for _, done := range written {
		<-done
	}
	for range 2 {
		if last := must(k.server.groups.ExpireOffsets(asRoot(t), ""))(t); last != fmt.Sprintf("%05d", coordinator.OffsetsPerStep-1) {
			t.Errorf("the first step ends at %q", last)
		}
		if last := must(k.server.groups.ExpireOffsets(asRoot(t), fmt.Sprintf("%05d", coordinator.OffsetsPerStep-1)))(t); last != "" {
			t.Errorf("the second step ends at %q", last)
		}
		now.Move(coordinator.OffsetsRetention + time.Minute)
	}
	if left := must(k.server.groups.GroupsWithOffsets())(t); len(left) > 0 {
		t.Errorf("%d groups are left", len(left))
	}
}

// A member of the consumer protocol stops sending heartbeats, and nobody asks for its group.
func TestSilentMemberIsRemovedFromStoredGroup(t *testing.T) {
	t.Parallel()
	now := clock.NewManual(time.Now())
	k := startStack(t, func(o *Options) { o.Clock = now })
	k.sensors(1)
	q := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	q.Group, q.MemberID, q.RebalanceTimeoutMillis = "silent", "member", 1000
	q.SubscribedTopicNames, q.Topics = []string{"iot.sensors"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	r := must(q.RequestWith(t.Context(), k.consumer()))(t)
	stored := func(may func(string) bool) int { return len(must(k.server.groups.StoredGroups("ann", may))(t)) }
	if stored(nil) != 1 || stored(func(string) bool { return false }) != 0 {
		t.Fatalf("the group is not stored, or is shown to a user who cannot read its topic: %+v", r)
	}
	now.Move(time.Hour)
	eventually(t, "the member is removed", func() bool { return stored(nil) == 0 })
}
