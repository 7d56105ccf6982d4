package kafka

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/node"
	"kalamlog.dev/kalam/internal/security/identity"
)

// A refusal has to be seen in every version: an answer without offsets reads as "nothing
// committed", after which a consumer begins anew.
func TestOffsetFetchRefusesEachPartition(t *testing.T) {
	t.Parallel()
	elsewhere := &setting{leader: 2, term: 3, brokers: []node.Broker{{Node: 2, Host: "two", Port: 2}}}
	for _, c := range []struct {
		name, group string
		adjust      func(*Options)
		want        errcode.Code
	}{
		{"the state cannot be read", "g", func(o *Options) { o.Materializer = brokenState{o.Materializer} }, errcode.CoordinatorLoadInProgress},
		{"another node coordinates", "g", func(o *Options) { o.Cluster = elsewhere }, errcode.NotCoordinator},
		{"nobody leads", "g", func(o *Options) { o.Cluster = &setting{term: 3} }, errcode.NotCoordinator},
		{"the node lags", "g", func(o *Options) { o.Log = lagging{o.Log} }, errcode.CoordinatorNotAvailable},
		{"the group has no valid id", "\xff", nil, errcode.InvalidGroupID},
		{"the user has no rights", "g", func(o *Options) { o.Auth = nobodyMay{} }, errcode.GroupAuthorization},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			k := startStack(t, c.adjust)
			for version := int16(1); version <= 9; version++ {
				if codes := k.fetchCodes(version, c.group); !slices.Equal(codes, []errcode.Code{c.want, c.want}) {
					t.Errorf("version %d: %v, want %d for each", version, codes, c.want)
				}
			}
		})
	}
}

// fetchCodes asks for the offsets of two partitions and returns the error of each.
func (k *stack) fetchCodes(version int16, group string) []errcode.Code {
	k.t.Helper()
	q := kmsg.NewPtrOffsetFetchRequest()
	q.Version, q.Group = version, group
	q.Topics = []kmsg.OffsetFetchRequestTopic{{Topic: "default.things", Partitions: []int32{0, 1}}}
	q.Groups = []kmsg.OffsetFetchRequestGroup{{
		Group: group, MemberEpoch: -1, Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: "default.things", Partitions: []int32{0, 1}}},
	}}
	r := exchange[*kmsg.OffsetFetchResponse](k.dial(), q)
	var codes []errcode.Code
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			codes = append(codes, p.ErrorCode)
		}
	}
	for _, g := range r.Groups {
		for _, t := range g.Topics {
			for _, p := range t.Partitions {
				codes = append(codes, p.ErrorCode)
			}
		}
	}
	return codes
}

// Java's consumer reports the error of a partition, but retries at once after one of the whole response.
func TestFetchRefusesEachPartition(t *testing.T) {
	t.Parallel()
	k := startStack(t, func(o *Options) { o.Auth = nobodyMay{} })
	q := kmsg.NewPtrFetchRequest()
	q.Version, q.SessionID, q.SessionEpoch = 12, 7, 3
	if r := exchange[*kmsg.FetchResponse](k.dial(), q); r.ErrorCode != errcode.FetchSessionIDNotFound {
		t.Errorf("an incremental fetch: error %d", r.ErrorCode)
	}
	q.SessionEpoch = 0
	q.Topics = []kmsg.FetchRequestTopic{{Topic: "things", Partitions: []kmsg.FetchRequestTopicPartition{{}}}}
	r := exchange[*kmsg.FetchResponse](k.dial(), q)
	if r.ErrorCode != errcode.None || r.SessionID != 0 || r.Topics[0].Partitions[0].ErrorCode != errcode.TopicAuthorization {
		t.Errorf("a full fetch: %+v", r)
	}
}

// nobodyMay is an Auth that gives nobody any rights.
type nobodyMay struct{ Auth }

func (nobodyMay) Nobody(address string) (identity.Caller, error) {
	return identity.Caller{Login: identity.Login{Address: address}}, nil
}

// While no node leads nobody has the list of groups: an empty one would say that there are none.
func TestGroupsWithoutLeader(t *testing.T) {
	t.Parallel()
	c := &setting{leader: 0, term: 3}
	k := startStack(t, func(o *Options) { o.Cluster = c })
	for version := range int16(5) {
		q := kmsg.NewPtrListGroupsRequest()
		q.Version = version
		if r := exchange[*kmsg.ListGroupsResponse](k.dial(), q); r.ErrorCode != errcode.CoordinatorNotAvailable {
			t.Errorf("ListGroups %d: error %d", version, r.ErrorCode)
		}
	}
}

// Another node coordinates where the one that leads the log has no Kafka listener: the first that
// answers, whichever node is asked.
func TestGroupsWhereTheLeaderSpeaksNoKafka(t *testing.T) {
	t.Parallel()
	c := &setting{leader: 3, term: 3, brokers: []node.Broker{{Node: 1, Host: "one", Port: 1, Down: true}, {Node: 2}, {Node: 4, Host: "four", Port: 4}}}
	k := startStack(t, func(o *Options) { o.Cluster, o.NodeID = c, 2 })
	k.sensors(1)
	find := func() int32 {
		q := kmsg.NewPtrFindCoordinatorRequest()
		q.Version, q.CoordinatorKey = 2, "g"
		return exchange[*kmsg.FindCoordinatorResponse](k.dial(), q).NodeID
	}
	if got := find(); got != 2 {
		t.Errorf("node %d coordinates", got)
	}
	if code := k.simpleCommit("g", "iot.sensors", 0, 0, ""); code != errcode.None {
		t.Errorf("the deputy refuses a commit: error %d", code)
	}
	c.change(func() { c.brokers[0].Down = false })
	if got := find(); got != 1 {
		t.Errorf("node %d coordinates after the first is back", got)
	}
	if code := k.simpleCommit("g", "iot.sensors", 0, 0, ""); code != errcode.NotCoordinator {
		t.Errorf("a commit at another node than the deputy: error %d", code)
	}
}

// A node that lags may not know a topic yet: it does not say that there is none.
func TestNodeThatLagsDeniesNoTopic(t *testing.T) {
	t.Parallel()
	k := startStack(t, func(o *Options) { o.Log = lagging{o.Log} })
	q := kmsg.NewPtrMetadataRequest()
	q.Version, q.Topics = 5, []kmsg.MetadataRequestTopic{{Topic: new("iot.soon")}}
	if r := exchange[*kmsg.MetadataResponse](k.dial(), q); r.Topics[0].ErrorCode != errcode.LeaderNotAvailable {
		t.Errorf("error %d", r.Topics[0].ErrorCode)
	}
}
