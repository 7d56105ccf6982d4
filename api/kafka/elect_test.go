package kafka

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/node"
)

// The preferred leader is the first replica, which leads already, whichever node is asked.
func TestPreferredLeaderLeads(t *testing.T) {
	t.Parallel()
	k := startStack(t, func(o *Options) {
		o.Cluster = &setting{leader: 2, term: 5, brokers: []node.Broker{{Node: 3, Host: "c", Port: 3}, {Node: 2, Host: "b", Port: 2}}}
	})
	k.sensors(1)
	for _, p := range exchange[*kmsg.MetadataResponse](k.dial(), kmsg.NewPtrMetadataRequest()).Topics[0].Partitions {
		if !slices.Equal(p.Replicas, []int32{2, 1, 3}) || p.Leader != 2 {
			t.Errorf("replicas %v, leader %d", p.Replicas, p.Leader)
		}
	}
	q := kmsg.NewPtrElectLeadersRequest()
	q.Version = 2
	if r := exchange[*kmsg.ElectLeadersResponse](k.dial(), q); r.ErrorCode != errcode.None || len(r.Topics) > 0 {
		t.Errorf("for all partitions: %+v", r)
	}
	q.Topics = []kmsg.ElectLeadersRequestTopic{{Topic: "iot.sensors", Partitions: []int32{0, 1}}, {Topic: "none", Partitions: []int32{0}}}
	r := exchange[*kmsg.ElectLeadersResponse](k.dial(), q)
	var codes []errcode.Code
	for _, topic := range r.Topics {
		for _, p := range topic.Partitions {
			codes = append(codes, p.ErrorCode)
		}
	}
	if want := []errcode.Code{errcode.ElectionNotNeeded, errcode.UnknownTopicOrPartition, errcode.UnknownTopicOrPartition}; !slices.Equal(codes, want) {
		t.Errorf("%v, want %v", codes, want)
	}
}
