package kafka

import (
	"context"
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/node"
	"kalamlog.dev/kalam/internal/problem"
)

type isolatedLog struct{ Log }

func (isolatedLog) Isolated() *problem.Error { return problem.New(problem.ShuttingDown, "isolated") }

type leaderlessCluster struct{ node.Cluster }

func (leaderlessCluster) Leader() (int32, uint64) { return 0, 1 }

func TestIsolatedNodeClosesConnections(t *testing.T) {
	t.Parallel()
	k := startStack(t, func(o *Options) { o.Log, o.Cluster = isolatedLog{o.Log}, leaderlessCluster{o.Cluster} })
	w := k.dial()
	exchange[*kmsg.ApiVersionsResponse](w, kmsg.NewPtrApiVersionsRequest())
	if r := exchange[*kmsg.MetadataResponse](w, kmsg.NewPtrMetadataRequest()); len(r.Brokers) == 0 {
		t.Error("the response lists no brokers")
	}
	w.closed()
}

func TestIsolatedNodeDoesNotHoldProducers(t *testing.T) {
	t.Parallel()
	k := startStack(t, func(o *Options) {
		o.Cluster = leaderlessCluster{o.Cluster}
		o.Log = &leaseless{Log: isolatedLog{o.Log}, renew: func(ctx context.Context) error {
			<-ctx.Done()
			return ctx.Err()
		}}
	})
	if _, err := k.server.refreshRights(t.Context(), produceTo("t")); !errors.Is(err, context.Canceled) {
		t.Errorf("the request has waited for its timeout: %v", err)
	}
}
