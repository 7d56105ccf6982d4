package kafka

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/rights"
)

// leaseless is the log of a node that has to catch up for every change.
type leaseless struct {
	Log
	renew   func(context.Context) error
	awaited atomic.Int32
}

func (*leaseless) HasLease() bool                         { return false }
func (*leaseless) LeaseHolds() bool                       { return false }
func (l *leaseless) RenewLease(ctx context.Context) error { return l.renew(ctx) }
func (l *leaseless) AwaitLeases(context.Context)          { l.awaited.Add(1) }

// lag restarts the server as that of a node which calls renew to catch up.
func (k *stack) lag(renew func(context.Context) error) *leaseless {
	l, adjust := &leaseless{Log: k.log, renew: renew}, k.adjust
	k.adjust = func(o *Options) {
		if adjust != nil {
			adjust(o)
		}
		o.Log = l
	}
	k.stopServer()
	k.serve(k.addr)
	return l
}

// produceTo returns a request whose records are invalid, which is found after the check of rights.
func produceTo(topic string) *kmsg.ProduceRequest {
	q := kmsg.NewPtrProduceRequest()
	q.Version, q.Acks = 9, -1
	q.Topics = []kmsg.ProduceRequestTopic{{
		Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: []byte("invalid")}},
	}}
	return q
}

func TestProducersOnALaggingNodeGoByTheNewestRights(t *testing.T) {
	t.Parallel()
	k := closedStack(t)
	on := k.sensors(1).Object()
	k.write(must(ddl.Edit(k.state.Catalog()).Grant("ann", on, identity.Produce|identity.Consume, rights.Root, 0).Result())(t))
	revocation := must(ddl.Edit(k.state.Catalog()).Revoke("ann", on, identity.Produce, rights.Root).Result())(t)
	var acknowledged atomic.Bool // by another node
	k.lag(func(context.Context) error {
		if acknowledged.Swap(false) {
			k.write(revocation)
		}
		return nil
	})
	ann := k.as("ann", "ann").SeedBrokers()[0]
	for _, revoked := range []bool{false, true} {
		acknowledged.Store(revoked)
		code := must(produceTo("iot.sensors").RequestWith(t.Context(), ann))(t).Topics[0].Partitions[0].ErrorCode
		if (code == errcode.TopicAuthorization) != revoked {
			t.Errorf("revoked %t: error %d", revoked, code)
		}
	}
}

// Every request is listed here as one that changes nothing, or is refused so that clients retry it.
func TestNodeThatCannotCatchUpChangesNothing(t *testing.T) {
	t.Parallel()
	reading := []kmsg.Key{
		kmsg.Fetch, kmsg.ListOffsets, kmsg.OffsetFetch, kmsg.FindCoordinator, kmsg.Heartbeat, kmsg.DescribeGroups,
		kmsg.ListGroups, kmsg.SASLHandshake, kmsg.ApiVersions, kmsg.OffsetForLeaderEpoch, kmsg.DescribeACLs,
		kmsg.DescribeConfigs, kmsg.DescribeLogDirs, kmsg.SASLAuthenticate, kmsg.ListPartitionReassignments,
		kmsg.DescribeClientQuotas, kmsg.DescribeUserSCRAMCredentials, kmsg.DescribeQuorum, kmsg.DescribeCluster,
		kmsg.DescribeProducers, kmsg.DescribeTransactions, kmsg.ListTransactions, kmsg.ConsumerGroupDescribe,
		kmsg.ListConfigResources,
		kmsg.Metadata, // Definitions catches up before it creates a topic
	}
	k := startStack(t, nil)
	k.lag(func(context.Context) error { return context.DeadlineExceeded })
	eachVersion(t, func(t *testing.T, key *apiKey, q kmsg.Request) {
		r, err := k.server.refreshRights(t.Context(), q)
		if key.code == produceCode {
			return
		}
		if err != nil || (r == nil) != slices.Contains(reading, kmsg.Key(key.code)) {
			t.Fatalf("%v, %v", r, err)
		}
		if r == nil {
			return
		}
		codes := decodedCodes(t, r, q.GetVersion())
		if len(codes) != 1 || codes[0] != errcode.RequestTimedOut && codes[0] != errcode.CoordinatorNotAvailable {
			t.Errorf("errors %v", codes)
		}
	})
	w := k.dial()
	remove := kmsg.NewPtrDeleteGroupsRequest()
	remove.Version, remove.Groups = 2, []string{"g"}
	if code := exchange[*kmsg.DeleteGroupsResponse](w, remove).Groups[0].ErrorCode; code != errcode.CoordinatorNotAvailable {
		t.Errorf("DeleteGroups: error %d", code)
	}
	w.request(produceTo("iot.sensors"))
	w.closed()
}

func TestCatchingUpOutlivesTheConnection(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	k.lag(context.Context.Err)
	ctx, hangUp := context.WithCancel(t.Context())
	hangUp()
	if r, err := k.server.refreshRights(ctx, produceTo("t")); r != nil || err != nil {
		t.Errorf("%v, %v", r, err)
	}
}

// A new ACL on a group closes the group to others, so both changes may withdraw a right.
func TestStoredACLsAwaitTheOtherNodes(t *testing.T) {
	t.Parallel()
	k := closedStack(t)
	l := k.lag(context.Context.Err)
	ctx := identity.NewContext(t.Context(), identity.Root)
	created := k.server.security.CreateACLs(ctx, &kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{
		ResourceType: kmsg.ACLResourceTypeGroup, ResourceName: "g", ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Principal: "User:bob", Host: "*", Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeAllow,
	}}})
	if codes := decodedCodes(t, created, 3); len(codes) > 0 || l.awaited.Load() != 1 {
		t.Errorf("CreateAcls: %d waits, errors %v", l.awaited.Load(), codes)
	}
	deleted := k.server.security.DeleteACLs(ctx, &kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{{
		ResourceType: kmsg.ACLResourceTypeGroup, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	}}})
	if codes := decodedCodes(t, deleted, 3); len(codes) > 0 || l.awaited.Load() != 2 {
		t.Errorf("DeleteAcls: %d waits, errors %v", l.awaited.Load(), codes)
	}
}

// A fetch that waits while its user is dropped is checked again with a caller without a name.
func TestFormerUserLosesPublicGrants(t *testing.T) {
	t.Parallel()
	k := closedStack(t)
	on := k.sensors(1).Object()
	k.write(must(ddl.Edit(k.state.Catalog()).Grant(rights.Everybody, on, identity.Consume, rights.Root, 0).Result())(t))
	for name, want := range map[string]errcode.Code{"ann": errcode.None, "": errcode.TopicAuthorization} {
		ctx := identity.NewContext(t.Context(), identity.Caller{Name: name})
		if _, code := k.server.topics.For(ctx, identity.Consume).Find("iot.sensors"); code != want {
			t.Errorf("user %q: error %d, want %d", name, code, want)
		}
	}
}
