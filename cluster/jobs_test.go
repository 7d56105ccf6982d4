package cluster

import (
	"context"
	"errors"
	"testing"

	"kalamlog.dev/kalam/log"
)

// laggingLeader is a leader that never catches up.
type laggingLeader struct{ Log }

func (laggingLeader) GroupOf(log.Partition) log.GroupID { return 1 }

func (laggingLeader) BarrierOf(context.Context, log.GroupSet) (log.Position, error) {
	return log.Position{}, context.DeadlineExceeded
}

// A follower can apply and acknowledge CREATE TABLE before the leader has applied it.
func TestLeaderCatchesUpBeforeAFlush(t *testing.T) {
	t.Parallel()
	c := &Cluster{o: Options{Log: laggingLeader{}}}
	c.Jobs(nil)
	if _, err := c.serveFlush(t.Context(), jobRequest{Table: 1000}); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v, want the error of the barrier", err)
	}
}
