package kafka

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/node"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
)

// faultyWriter calls before with each batch, and fails with its error.
type faultyWriter struct {
	node.Writer
	before func(*mutation.Batch) error
}

func (w faultyWriter) Write(ctx context.Context, b *mutation.Batch) (materializer.WriteReceipt, error) {
	if err := w.before(b); err != nil {
		return materializer.WriteReceipt{}, err
	}
	return w.Writer.Write(ctx, b)
}

// A member gets its assignment only when the next coordinator would know it.
func TestAssignmentIsStoredBeforeItIsUsed(t *testing.T) {
	t.Parallel()
	var failed atomic.Bool
	k := startStack(t, func(o *Options) {
		o.Writer = faultyWriter{o.Writer, func(b *mutation.Batch) error {
			stores := slices.ContainsFunc(b.Mutations, func(m mutation.Mutation) bool {
				return m.Partition.Table == catalog.SystemGroupMembers
			})
			if stores && !failed.Swap(true) {
				return problem.New(problem.Overloaded, "injected")
			}
			return nil
		}}
	})
	k.mustRun(`
topic $t 1
JoinGroup v3 Group=g SessionTimeoutMillis=60000 RebalanceTimeoutMillis=60000 ProtocolType=workers
    Protocols={Name=any} -> LeaderID=?m Generation=?n
SyncGroup v3 Group=g MemberID=$m Generation=$n -> Error=COORDINATOR_NOT_AVAILABLE
SyncGroup v3 Group=g MemberID=$m Generation=$n
restart
OffsetCommit v8 Group=g MemberID=$m Generation=$n Topic=$t Offset=1`)
}

// A member that loses its partitions while its offsets are written must not commit.
func TestMemberIsReplacedWhileItsOffsetsAreWritten(t *testing.T) {
	t.Parallel()
	var server atomic.Pointer[Server]
	k := startStack(t, func(o *Options) {
		o.Writer = faultyWriter{o.Writer, func(b *mutation.Batch) error {
			if last := b.Mutations[len(b.Mutations)-1]; last.Op == mutation.Upsert && last.Partition.Table == catalog.SystemPendingOffsets {
				server.Load().groups.Leave(asRoot(t), &kmsg.LeaveGroupRequest{Group: "g", MemberID: "m"})
			}
			return nil
		}}
	})
	server.Store(k.server)
	k.mustRun(`
topic $t 1
InitProducerID v5 TransactionalID=id -> ProducerID=?p
ConsumerGroupHeartbeat v1 Group=g MemberID=other MemberEpoch=0 RebalanceTimeoutMillis=10000
    SubscribedTopicNames=$t Topics=[]
ConsumerGroupHeartbeat v1 Group=g MemberID=m MemberEpoch=0 RebalanceTimeoutMillis=10000
    SubscribedTopicNames=$t Topics=[] -> MemberEpoch=?e
TxnOffsetCommit v5 TransactionalID=id ProducerID=$p ProducerEpoch=0 Group=g MemberID=m
    Generation=$e Topic=$t Offset=1 -> Error=UNKNOWN_MEMBER_ID`)
}

func (k *stack) mustRun(script string) {
	k.t.Helper()
	if err := k.runScript(script); err != nil {
		k.t.Fatal(err)
	}
}
