package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
)

func TestGroupLimit(t *testing.T) {
	t.Parallel()
	k := startStack(t, func(o *Options) { o.MaxGroups = 2 })
	const join = " SessionTimeoutMillis=60000 RebalanceTimeoutMillis=60000 ProtocolType=workers Protocols={Name=any}"
	k.mustRun("JoinGroup v5 Group=a" + join + " -> Error=MEMBER_ID_REQUIRED\n" +
		"JoinGroup v5 Group=b" + join + " -> Error=MEMBER_ID_REQUIRED\n" +
		"JoinGroup v5 Group=c" + join + " -> Error=COORDINATOR_NOT_AVAILABLE")
}

// The assignments of thousands of members exceed the limit of other requests.
func TestLargeAssignment(t *testing.T) {
	t.Parallel()
	w := startStack(t, nil).dial()
	join := kmsg.NewPtrJoinGroupRequest()
	join.Version, join.Group, join.ProtocolType, join.SessionTimeoutMillis, join.RebalanceTimeoutMillis = 3, "g", "workers", 60_000, 60_000
	join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "any"}}
	joined := exchange[*kmsg.JoinGroupResponse](w, join)
	q := kmsg.NewPtrSyncGroupRequest()
	q.Version, q.Group, q.MemberID, q.Generation = 3, "g", joined.MemberID, joined.Generation
	q.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{{MemberID: joined.MemberID, MemberAssignment: make([]byte, 4<<20)}}
	if r := exchange[*kmsg.SyncGroupResponse](w, q); r.ErrorCode != errcode.None || len(r.MemberAssignment) != 4<<20 {
		t.Errorf("error %d and an assignment of %d bytes", r.ErrorCode, len(r.MemberAssignment))
	}
}
