package kafka

import (
	"context"
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/acl"
	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/protocol"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/rights"
)

// TestEveryKeyAsksForItsAccess sends each request in each version on behalf of callers who have
// every right but those of the key, and looks for the refusal wherever the response can say it.
func TestEveryKeyAsksForItsAccess(t *testing.T) {
	t.Parallel()
	s := startStack(t, nil).server
	eachVersion(t, func(t *testing.T, k *apiKey, q kmsg.Request) {
		if k.access == 0 {
			t.Error("the key has no access")
		}
		if k.access&identity.Public != 0 {
			return
		}
		for _, caller := range []identity.Caller{{}, {Name: "ann", Access: ^k.access}} {
			r, err := s.handle(identity.NewContext(t.Context(), caller), k, new(peer), q)
			if err != nil {
				t.Fatal(err)
			}
			if codes := decodedCodes(t, r, q.GetVersion()); !slices.Equal(codes, []errcode.Code{protocol.AuthorizationCode(q)}) {
				t.Errorf("%+v may make the request: errors %v", caller, codes)
			}
		}
	})
}

// TestRefusals refuses each request that a client may send, spoken here or not yet, in each version:
// an answer without an error would read as success.
func TestRefusals(t *testing.T) {
	t.Parallel()
	s := &Server{}
	for _, key := range []kmsg.Key{
		kmsg.CreateTopics, kmsg.DeleteTopics, kmsg.DeleteRecords, kmsg.InitProducerID, kmsg.AddPartitionsToTxn, kmsg.AddOffsetsToTxn, kmsg.EndTxn,
		kmsg.TxnOffsetCommit, kmsg.DescribeACLs, kmsg.CreateACLs, kmsg.DeleteACLs, kmsg.DescribeConfigs, kmsg.AlterConfigs, kmsg.DescribeLogDirs,
		kmsg.CreatePartitions, kmsg.IncrementalAlterConfigs, kmsg.OffsetDelete, kmsg.DescribeUserSCRAMCredentials, kmsg.AlterUserSCRAMCredentials,
		kmsg.DescribeProducers, kmsg.DescribeTransactions, kmsg.ListTransactions, kmsg.ConsumerGroupHeartbeat, kmsg.ConsumerGroupDescribe,
	} {
		q := key.Request()
		for version := range q.MaxVersion() + 1 {
			full := key.Request()
			populate(reflect.ValueOf(full).Elem())
			full.SetVersion(version)
			q := key.Request() // which holds no more than the version has a place for
			q.SetVersion(version)
			if err := q.ReadFrom(full.AppendTo(nil)); err != nil {
				t.Fatal(err)
			}
			r, err := s.refuse(new(peer), q)
			if err != nil {
				t.Fatal(err)
			}
			if codes := decodedCodes(t, r, version); !slices.Equal(codes, []errcode.Code{protocol.AuthorizationCode(q)}) {
				t.Errorf("%s version %d: errors %v", key.Name(), version, codes)
			}
		}
	}
}

// TestRightsOfProducers gives ann one set of rights on a topic after the other.
func TestRightsOfProducers(t *testing.T) {
	t.Parallel()
	k := closedStack(t)
	k.sensors(1)
	on := rights.Object{Schema: "iot"}
	as := func() context.Context {
		return identity.NewContext(t.Context(), must(k.state.Catalog().Rights().Caller("ann", identity.Login{}, 1))(t))
	}
	for _, c := range []struct {
		granted, also   identity.Access
		finds, produces bool
	}{
		{granted: identity.Consume | identity.Update | identity.Delete},
		{granted: identity.Insert, finds: true, produces: true},
		{granted: identity.Insert, also: identity.Update, finds: true},
		{granted: identity.Insert | identity.Update, also: identity.Update, finds: true, produces: true},
		{granted: identity.Insert | identity.Update, also: identity.Delete, finds: true},
		{granted: identity.Produce, also: identity.Update | identity.Delete, finds: true, produces: true},
		{granted: identity.Create},
	} {
		k.write(must(ddl.Edit(k.state.Catalog()).Grant("ann", on, c.granted, rights.Root, 0).Result())(t))
		topics := k.server.topics.For(as(), identity.Produce)
		_, code := topics.Find("iot.sensors")
		if (code == errcode.None) != c.finds || topics.MayProduce(topics.ByName("iot.sensors"), c.also) != c.produces {
			t.Errorf("with %s ann finds the topic (%t) and produces (%t)", c.granted, code == errcode.None, !c.produces)
		}
		k.write(must(ddl.Edit(k.state.Catalog()).Revoke("ann", on, c.granted, rights.Root).Result())(t))
	}
	if !acl.MayUseTransactions(as(), "ann") || acl.MayUseTransactions(as(), "bob") {
		t.Error("transactions are not those of who has begun them")
	}
}

// decodedCodes returns the different errors that a client of the version finds in a response.
func decodedCodes(t *testing.T, r kmsg.Response, version int16) []errcode.Code {
	t.Helper()
	r.SetVersion(version)
	back := r.RequestKind().ResponseKind()
	back.SetVersion(version)
	if err := back.ReadFrom(r.AppendTo(nil)); err != nil {
		t.Fatal(err)
	}
	return errorCodes(reflect.ValueOf(back).Elem())
}

// errorCodes returns the different errors in r and in what it holds. Fields that are not of the
// version hold none.
func errorCodes(r reflect.Value) (codes []errcode.Code) {
	switch r.Kind() {
	case reflect.Slice:
		for i := range r.Len() {
			codes = append(codes, errorCodes(r.Index(i))...)
		}
	case reflect.Struct:
		for i := range r.NumField() {
			if r.Type().Field(i).Name == "ErrorCode" && r.Field(i).Int() != 0 {
				codes = append(codes, errcode.Code(r.Field(i).Int()))
			}
			codes = append(codes, errorCodes(r.Field(i))...)
		}
	}
	slices.Sort(codes)
	return slices.Compact(codes)
}
