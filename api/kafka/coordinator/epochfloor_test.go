package coordinator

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

// The last member may leave between the lookup of its group and the check of its commit.
func TestCommitToAGroupThatWasJustForgotten(t *testing.T) {
	t.Parallel()
	g := &consumerGroup{dead: true, state: consumergroup.New(consumerLimits())}
	if code := g.checkCommit(&committer{member: "a", generation: 1}, nil); code != errcode.UnknownMemberID {
		t.Errorf("code %d, want %d", code, errcode.UnknownMemberID)
	}
}
