package kafka

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/node"
	"kalamlog.dev/kalam/api/kafka/protocol"
	"kalamlog.dev/kalam/internal/system/clock"
)

// errLagging ends the connection of a producer on a node that cannot catch up. An error code would
// not do: the batches that follow the refused one could then be written before its repetition.
var errLagging = errors.New("records were refused because the newest rights are unknown")

// changes reports whether a request may change anything, and whether it is for a coordinator.
func changes(q kmsg.Request) (changing, coordinated bool) {
	switch q := q.(type) {
	case *kmsg.ProduceRequest, *kmsg.CreateTopicsRequest, *kmsg.DeleteTopicsRequest, *kmsg.DeleteRecordsRequest,
		*kmsg.CreatePartitionsRequest, *kmsg.AlterConfigsRequest, *kmsg.IncrementalAlterConfigsRequest,
		*kmsg.CreateACLsRequest, *kmsg.DeleteACLsRequest, *kmsg.AlterUserSCRAMCredentialsRequest,
		*kmsg.AlterClientQuotasRequest, *kmsg.ElectLeadersRequest:
		return true, false
	case *kmsg.OffsetCommitRequest, *kmsg.OffsetDeleteRequest, *kmsg.DeleteGroupsRequest,
		*kmsg.JoinGroupRequest, *kmsg.SyncGroupRequest, *kmsg.LeaveGroupRequest, *kmsg.ConsumerGroupHeartbeatRequest,
		*kmsg.AddPartitionsToTxnRequest, *kmsg.AddOffsetsToTxnRequest, *kmsg.TxnOffsetCommitRequest, *kmsg.EndTxnRequest:
		return true, true
	case *kmsg.InitProducerIDRequest:
		return q.TransactionalID != nil, true
	}
	return false, false
}

// refreshRights precedes the check of a request. If the request may change anything, this node has
// afterwards applied every withdrawal of rights that any node has acknowledged. If the node cannot
// catch up, refreshRights returns a refusal that clients retry, or errLagging.
func (s *Server) refreshRights(ctx context.Context, q kmsg.Request) (kmsg.Response, error) {
	changing, coordinated := changes(q)
	if !changing || s.o.Lease.HasLease() {
		return nil, nil
	}
	if s.o.Lease.LeaseHolds() { // waiting here would stall the requests that the client has sent ahead
		s.wg.Go(func() { _ = s.o.Lease.RenewLease(s.ctx) }) // a later request reports a failure
		return nil, nil
	}
	timeout, code := node.WriteTimeout, errcode.RequestTimedOut
	if coordinated { // the client should soon look for another coordinator
		timeout, code = node.CatchUpTimeout, errcode.CoordinatorNotAvailable
	}
	// A producer that wants no acknowledgment may have closed its connection already.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
	defer cancel()
	s.wg.Go(func() { // the client of an isolated node should not wait before it moves
		for clock.Sleep(ctx, time.Second) {
			if s.isIsolated() {
				cancel()
			}
		}
	})
	err := s.o.Lease.RenewLease(ctx)
	switch {
	case err == nil:
		return nil, nil
	case q.Key() == produceCode:
		return nil, fmt.Errorf("%w: %w", errLagging, err)
	}
	return protocol.Refusal(q, code), nil
}

// isIsolated reports whether clients should move to another broker.
func (s *Server) isIsolated() bool { return s.o.Log.Isolated() != nil && !s.node.Leads() }
