package kafka

import (
	"context"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/materializer/catalog"
)

// Members of the classic protocol do not notice that another node coordinates: they keep their
// partitions and their generation, so what they have read and not committed does not come again.
func TestClassicGroupOutlivesItsCoordinator(t *testing.T) {
	t.Parallel()
	cluster := &setting{leader: 1, term: 5}
	k := startStack(t, func(o *Options) { o.Cluster = cluster })
	sensors := k.sensors(2)
	k.put(sensors, 0, 1)
	lost := make(chan struct{}, 1)
	c := k.consumer(append(inGroup("g", "iot.sensors"), kgo.OnPartitionsLost(func(context.Context, *kgo.Client, map[string][]int32) {
		lost <- struct{}{}
	}))...)
	poll(t, c, 2)
	_, before := c.GroupMetadata()
	for range 2 {
		cluster.change(func() { cluster.term++ })
		k.heartbeat(c)
		if _, now := c.GroupMetadata(); now != before {
			t.Errorf("generation %d, before %d", now, before)
		}
	}
	k.put(sensors, 2, 3)
	if got := keysOf(poll(t, c, 2)); !slices.Equal(got, []string{"2", "3"}) {
		t.Errorf("at the next coordinator: %v", got)
	}
	commit(t, c)
	if len(lost) > 0 {
		t.Error("the member has lost its partitions")
	}
	c.Close()
	eventually(t, "the group to be forgotten", func() bool {
		return len(k.systemColumn(catalog.SystemGroupMembers, 0)) == 0
	})
}

func (k *stack) heartbeat(c *kgo.Client) {
	k.t.Helper()
	q := kmsg.NewPtrHeartbeatRequest()
	q.Version, q.Group = 4, "g"
	q.MemberID, q.Generation = c.GroupMetadata()
	if code := exchange[*kmsg.HeartbeatResponse](k.dial(), q).ErrorCode; code != errcode.None {
		k.t.Errorf("heartbeat: error %d", code)
	}
}
