package kafka

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/internal/security/identity"
)

// apiKey is one kind of request: the versions spoken, the layout of its body and what answers it.
type apiKey struct {
	access   identity.Access // what the caller needs
	code     int16
	name     string
	min, max int16
	layout   layout
	request  func() kmsg.Request
	serve    func(context.Context, *peer, kmsg.Request) (kmsg.Response, error)
}

// keySpec is how a key's file declares it.
type keySpec struct {
	name     string
	min, max int16
	layout   string
}

// newKey joins a declaration with the request type and the handler. The handler's response gets the
// request's version; an error from it closes the connection and is logged, so what the protocol can
// say belongs into the response.
func newKey[Q kmsg.Request](
	spec keySpec, request func() Q, serve func(context.Context, *peer, Q) (kmsg.Response, error),
) (apiKey, error) {
	l, err := parseLayout(spec.layout)
	if err != nil {
		return apiKey{}, fmt.Errorf("declare API key %s: %w", spec.name, err)
	}
	return apiKey{
		code: request().Key(), name: spec.name, min: spec.min, max: spec.max, layout: l,
		request: func() kmsg.Request { return request() },
		serve: func(ctx context.Context, p *peer, q kmsg.Request) (kmsg.Response, error) {
			return serve(ctx, p, q.(Q))
		},
	}, nil
}

// registry holds the API keys in ascending order. What it holds is what ApiVersions advertises. It
// does not change once built.
type registry struct {
	keys   []apiKey
	byCode map[int16]*apiKey
}

// declaration is one line of the registry: an access, and the function of the key's own file that
// declares the rest. Its literals name no fields, so that none can be left out.
type declaration struct {
	access  identity.Access
	declare func() (apiKey, error)
}

// newRegistry lists every API key that the server speaks. A new one begins here, with a line and a
// file of its own.
func newRegistry(s *Server) (*registry, error) {
	r := &registry{byCode: make(map[int16]*apiKey)}
	for _, d := range []declaration{
		{identity.Insert | identity.Produce, s.produceKey},
		{identity.Consume, s.fetchKey},
		{identity.Consume, s.listOffsetsKey},
		{identity.Consume | identity.Insert | identity.Produce | identity.Create, s.metadataKey},
		{identity.Consume, s.offsetCommitKey},
		{identity.Consume, s.offsetFetchKey},
		{identity.Consume | identity.Insert | identity.Produce, s.findCoordinatorKey},
		{identity.Consume, s.joinGroupKey},
		{identity.Consume, s.heartbeatKey},
		{identity.Consume, s.leaveGroupKey},
		{identity.Consume, s.syncGroupKey},
		{identity.Consume | identity.Monitor, s.describeGroupsKey},
		{identity.Consume | identity.Monitor, s.listGroupsKey},
		{identity.Public, s.saslHandshakeKey},
		{identity.Public, s.apiVersionsKey}, // clients ask before they sign in
		{identity.Create, s.createTopicsKey},
		{identity.Own, s.deleteTopicsKey},
		{identity.Own, s.deleteRecordsKey},
		{identity.Insert | identity.Produce, s.initProducerIDKey},
		{identity.Consume, s.offsetForLeaderEpochKey},
		{identity.Insert | identity.Produce, s.addPartitionsToTxnKey},
		{identity.Consume, s.addOffsetsToTxnKey},
		{identity.Insert | identity.Produce, s.endTxnKey},
		{identity.Consume, s.txnOffsetCommitKey},
		{identity.Connect, s.describeACLsKey},
		{identity.Own, s.createACLsKey},
		{identity.Own, s.deleteACLsKey},
		{identity.Consume | identity.Insert | identity.Produce | identity.Own, s.describeConfigsKey},
		{identity.Own, s.alterConfigsKey},
		{identity.Consume | identity.Insert | identity.Produce | identity.Monitor, s.describeLogDirsKey},
		{identity.Public, s.saslAuthenticateKey},
		{identity.Own, s.createPartitionsKey},
		{identity.Consume, s.deleteGroupsKey},
		{identity.Admin, s.electLeadersKey},
		{identity.Own, s.incrementalAlterConfigsKey},
		{identity.Consume | identity.Insert | identity.Produce | identity.Own, s.listPartitionReassignmentsKey},
		{identity.Consume, s.offsetDeleteKey},
		{identity.Monitor, s.describeClientQuotasKey},
		{identity.Monitor, s.describeUserSCRAMCredentialsKey},
		{identity.Connect, s.alterUserSCRAMCredentialsKey}, // users change their own password
		{identity.Monitor, s.describeQuorumKey},
		{identity.Consume | identity.Insert | identity.Produce | identity.Create | identity.Monitor, s.describeClusterKey},
		{identity.Consume, s.describeProducersKey},
		{identity.Insert | identity.Produce | identity.Monitor, s.describeTransactionsKey},
		{identity.Insert | identity.Produce | identity.Monitor, s.listTransactionsKey},
		{identity.Consume, s.consumerGroupHeartbeatKey},
		{identity.Consume | identity.Monitor, s.consumerGroupDescribeKey},
	} {
		k, err := d.declare()
		if err != nil {
			return nil, err
		}
		k.access = d.access
		r.keys = append(r.keys, k)
	}
	for i := range r.keys {
		r.byCode[r.keys[i].code] = &r.keys[i]
	}
	return r, nil
}

// key returns the API key with the code, nil if it is not spoken.
func (r *registry) key(code int16) *apiKey { return r.byCode[code] }

// decode reads body as a request of the version.
func (k *apiKey) decode(version int16, body []byte) (kmsg.Request, error) {
	q := k.request()
	q.SetVersion(version)
	if !k.layout.check(body, version, q.IsFlexible()) {
		return nil, malformed("the body is no %s request of version %d", k.name, version)
	}
	if err := q.ReadFrom(body); err != nil {
		return nil, malformed("the body is no %s request of version %d: %v", k.name, version, err)
	}
	return q, nil
}

// flexible reports whether the version has tagged fields.
func (k *apiKey) flexible(version int16) bool {
	q := k.request()
	q.SetVersion(version)
	return q.IsFlexible()
}

// speaks reports whether the version is among those advertised.
func (k *apiKey) speaks(version int16) bool { return version >= k.min && version <= k.max }
