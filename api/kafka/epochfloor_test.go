package kafka

import (
	"testing"

	"kalamlog.dev/kalam/api/kafka/consumergroup"
	"kalamlog.dev/kalam/api/kafka/errcode"
)

func TestEpochFloorWraps(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ floor, epoch, want int32 }{
		{5, 3, 5}, {5, 7, 7}, {epochWrap - 1, epochWrap, 0}, {5, epochWrap + 9, 5},
	} {
		if got := nextFloor(c.floor, c.epoch); got != c.want {
			t.Errorf("floor %d and epoch %d give %d, want %d", c.floor, c.epoch, got, c.want)
		}
	}
}

// The member that remains has a lower epoch than the one that left.
func TestEpochsDoNotGoBackAtATakeover(t *testing.T) {
	t.Parallel()
	const join = "\nConsumerGroupHeartbeat v1 Group=g MemberEpoch=0 RebalanceTimeoutMillis=60000 SubscribedTopicNames=t Topics=[] "
	startStack(t, nil).mustRun("topic t 1" + join + "MemberID=slow" + join + `MemberID=a -> MemberEpoch=2
ConsumerGroupHeartbeat v1 Group=g MemberID=a MemberEpoch=-1
restart` + join + "MemberID=a -> MemberEpoch=4" + join + `MemberID=static InstanceID=i -> MemberEpoch=5
ConsumerGroupHeartbeat v1 Group=g MemberID=static InstanceID=i MemberEpoch=-2
restart` + join + "MemberID=static InstanceID=i -> MemberEpoch=5")
}

// The last member may leave between the lookup of its group and the check of its commit.
func TestCommitToAGroupThatWasJustForgotten(t *testing.T) {
	t.Parallel()
	g := &consumerGroup{dead: true, state: consumergroup.New(consumerLimits())}
	if code := g.mayCommit(&committer{member: "a", generation: 1}, nil); code != errcode.UnknownMemberID {
		t.Errorf("code %d, want %d", code, errcode.UnknownMemberID)
	}
}
