package kafka

import "testing"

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
