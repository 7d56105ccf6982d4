package coordinator

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
)

// Join serves a JoinGroup request. It may block until all members of the group have joined, or
// until ctx is canceled.
func (c *Coordinator) Join(ctx context.Context, client *Client, q *kmsg.JoinGroupRequest) *kmsg.JoinGroupResponse {
	if code := c.Coordinate(ctx); code != errcode.None {
		return joinFailed(code, q.MemberID)
	}
	if code := c.expireMembers(ctx, q.Group); code != errcode.None {
		return joinFailed(code, q.MemberID)
	}
	if g, _ := c.groups.consumerGroup(q.Group, false); g != nil {
		return c.joinConsumerGroup(ctx, client, q)
	}
	r := c.groups.join(ctx, client, q)
	if r.ErrorCode == errcode.None { // a static member may have replaced its previous incarnation
		if code := c.saveGroup(ctx, q.Group); code != errcode.None {
			return joinFailed(code, q.MemberID)
		}
	}
	return r
}

// Sync serves a SyncGroup request. It returns an assignment only after it is stored.
func (c *Coordinator) Sync(ctx context.Context, q *kmsg.SyncGroupRequest) *kmsg.SyncGroupResponse {
	if code := c.Coordinate(ctx); code != errcode.None {
		return syncFailed(code)
	}
	if g, _ := c.groups.consumerGroup(q.Group, false); g != nil {
		return c.syncConsumerGroup(g, q)
	}
	r := c.groups.sync(ctx, q)
	if r.ErrorCode == errcode.None {
		if code := c.saveGroup(ctx, q.Group); code != errcode.None {
			return syncFailed(code)
		}
	}
	return r
}

// Heartbeat serves a Heartbeat request of the classic protocol.
func (c *Coordinator) Heartbeat(ctx context.Context, q *kmsg.HeartbeatRequest) *kmsg.HeartbeatResponse {
	r := kmsg.NewPtrHeartbeatResponse()
	if r.ErrorCode = c.Coordinate(ctx); r.ErrorCode != errcode.None {
		return r
	}
	if g, _ := c.groups.consumerGroup(q.Group, false); g != nil {
		r.ErrorCode = c.heartbeatConsumerGroup(g, q)
		return r
	}
	r.ErrorCode = c.groups.heartbeat(q)
	return r
}

// severalLeave is the first version of LeaveGroup that can remove several members.
const severalLeave = 3

// Leave serves a LeaveGroup request.
func (c *Coordinator) Leave(ctx context.Context, q *kmsg.LeaveGroupRequest) *kmsg.LeaveGroupResponse {
	r := kmsg.NewPtrLeaveGroupResponse()
	if r.ErrorCode = c.Coordinate(ctx); r.ErrorCode != errcode.None {
		return r
	}
	if q.Version < severalLeave {
		r.ErrorCode = c.removeMember(ctx, q.Group, q.MemberID, nil)
		return r
	}
	for i := range q.Members {
		m := kmsg.NewLeaveGroupResponseMember()
		m.MemberID, m.InstanceID = q.Members[i].MemberID, q.Members[i].InstanceID
		m.ErrorCode = c.removeMember(ctx, q.Group, m.MemberID, m.InstanceID)
		r.Members = append(r.Members, m)
	}
	return r
}

// removeMember removes a member from a group of either protocol.
func (c *Coordinator) removeMember(ctx context.Context, group, member string, instance *string) errcode.Code {
	if g, _ := c.groups.consumerGroup(group, false); g != nil {
		return c.leaveConsumerGroup(ctx, g, member, instance)
	}
	return c.groups.leave(group, member, instance)
}

// ConsumerHeartbeat serves a ConsumerGroupHeartbeat request.
func (c *Coordinator) ConsumerHeartbeat(ctx context.Context, client *Client, q *kmsg.ConsumerGroupHeartbeatRequest) *kmsg.ConsumerGroupHeartbeatResponse {
	r := kmsg.NewPtrConsumerGroupHeartbeatResponse()
	if q.Version == 0 && q.MemberID == "" && q.MemberEpoch == 0 {
		q.MemberID = newMemberID(client.ID)
	}
	a, err := c.consumerHeartbeat(ctx, client, q)
	if err != nil {
		r.ErrorCode, r.ErrorMessage = heartbeatError(err)
		return r
	}
	r.MemberID, r.MemberEpoch = &q.MemberID, a.Epoch
	r.HeartbeatIntervalMillis = int32(consumerHeartbeatInterval.Milliseconds())
	if a.Assigned != nil {
		r.Assignment = new(kmsg.ConsumerGroupHeartbeatResponseAssignment)
		for id, numbers := range a.Assigned.ByTopic() {
			r.Assignment.Topics = append(r.Assignment.Topics, kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic{TopicID: id, Partitions: numbers})
		}
	}
	return r
}
