package kafka

import (
	"context"

	"kalamlog.dev/kalam/api/kafka/coordinator"
	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/mutation"
)

// localNode implements coordinator.Node and txn.Node, where its methods are documented.
type localNode struct{ s *Server }

func (n localNode) Term() (term uint64, coordinates bool) {
	leader, term := n.s.o.Cluster.Leader()
	return term, leader == n.s.o.NodeID || n.s.leads()
}

func (localNode) Era(term uint64) uint64 { return term >> eraBits }

func (n localNode) LeaderEpoch() int32 { return n.s.epoch() }

func (n localNode) CatchUp(ctx context.Context) errcode.Code { return n.s.catchUp(ctx) }

func (n localNode) Write(ctx context.Context, b *mutation.Batch) (materializer.WriteReceipt, error) {
	return n.s.publishBatch(ctx, b)
}

func (localNode) MayUse(ctx context.Context, owner string) bool {
	return mayUseTransactions(ctx, owner)
}

func (n localNode) Topics() coordinator.Topics { return groupTopics{n.s.currentTopics()} }

func (n localNode) CallerTopics(ctx context.Context) coordinator.CallerTopics {
	own := n.s.topicsFor(ctx, identity.Consume)
	return callerTopics{groupTopics{own.topics}, n.s, own}
}
