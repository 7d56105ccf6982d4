package admin

import (
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/node"
	"kalamlog.dev/kalam/api/kafka/topic"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/validate"
)

// Metadata describes the brokers and the requested topics. It may create missing topics.
func (s *Service) Metadata(ctx context.Context, local string, q *kmsg.MetadataRequest) *kmsg.MetadataResponse {
	r := kmsg.NewPtrMetadataResponse()
	brokers := s.o.Node.FillMetadata(local, r)
	at := leaders{s.o.Node, brokers, map[log.GroupID]node.Leadership{}}
	const access = identity.Consume | identity.Produce
	topics := s.o.Topics.For(ctx, access)
	// A null list asks for all topics; so does an empty one of version 0, which has no null.
	if q.Topics == nil || q.Version == 0 && len(q.Topics) == 0 {
		for _, t := range topics.Listed() {
			if topics.May(t) {
				r.Topics = append(r.Topics, describeTopic(t, t.Name, at))
			}
		}
		return r
	}
	r.Topics = findTopics(topics, q, at)
	if !slices.ContainsFunc(r.Topics, unknownTopic) {
		return r
	}
	// The table may have been made at another node just now, and a client would take it for
	// missing.
	if r.ControllerID >= 0 && s.o.Node.CatchUp(ctx) == errcode.None {
		var impossible []int
		if q.Version < autoCreationVersion || q.AllowAutoTopicCreation {
			impossible = s.createMissing(ctx, access, q)
		}
		r.Topics = findTopics(s.o.Topics.For(ctx, access), q, at)
		for _, i := range impossible { // else a producer would wait for it until its timeout
			if unknownTopic(r.Topics[i]) {
				r.Topics[i].ErrorCode = errcode.InvalidTopic
			}
		}
		return r
	}
	for i := range r.Topics {
		if unknownTopic(r.Topics[i]) {
			r.Topics[i].ErrorCode = errcode.LeaderNotAvailable
		}
	}
	return r
}

// autoCreationVersion is the first version in which a client says whether it wants missing topics
// to be made. All others want it.
const autoCreationVersion = 4

// createMissing creates the missing topics that q names, if the caller may. It skips names that
// start with a SQL schema, which belong to tables. It returns the indexes of invalid names.
func (s *Service) createMissing(ctx context.Context, access identity.Access, q *kmsg.MetadataRequest) (impossible []int) {
	topics := s.o.Topics.For(ctx, access)
	for i := range q.Topics {
		name := q.Topics[i].Topic
		if name == nil || topics.ByName(*name) != nil || s.o.Definitions == nil || topic.InSchema(topics.Catalog, *name) {
			continue
		}
		if validate.TopicName(*name) != nil {
			impossible = append(impossible, i)
			continue
		}
		if s.o.NoAutoCreation {
			continue
		}
		t := catalog.TopicChange{Name: *name, Topic: catalog.Topic{Partitions: s.o.DefaultPartitions, Found: true}}
		if err := s.o.Definitions.CreateTopic(ctx, t); err != nil {
			s.o.Logger.Debug("kafka: a topic that a client asked for is not made", "topic", *name, "error", err)
		}
	}
	return impossible
}

func unknownTopic(t kmsg.MetadataResponseTopic) bool {
	return t.ErrorCode == errcode.UnknownTopicOrPartition || t.ErrorCode == errcode.UnknownTopicID
}

func findTopics(topics *topic.View, q *kmsg.MetadataRequest, at leaders) []kmsg.MetadataResponseTopic {
	found := make([]kmsg.MetadataResponseTopic, len(q.Topics))
	for i := range q.Topics {
		found[i] = findTopic(topics, &q.Topics[i], at)
	}
	return found
}

// findTopic describes one topic by the name it was asked for, or by its id.
func findTopic(topics *topic.View, q *kmsg.MetadataRequestTopic, at leaders) kmsg.MetadataResponseTopic {
	if q.Topic == nil {
		if t := topics.ByID(q.TopicID); t != nil && topics.May(t) {
			return describeTopic(t, t.Name, at)
		}
		r := missingTopic(errcode.UnknownTopicID)
		r.TopicID = q.TopicID
		return r
	}
	t, code := topics.Find(*q.Topic)
	if code == errcode.None {
		return describeTopic(t, *q.Topic, at)
	}
	r := missingTopic(code)
	if !validTopicName(*q.Topic) {
		r = missingTopic(errcode.InvalidTopic)
	}
	r.Topic = q.Topic
	return r
}

func missingTopic(code errcode.Code) kmsg.MetadataResponseTopic {
	r := kmsg.NewMetadataResponseTopic()
	r.ErrorCode = code
	r.Partitions = []kmsg.MetadataResponseTopicPartition{}
	return r
}

// leaders finds the leadership of topics.
type leaders struct {
	node    *node.Node
	brokers []node.Broker
	known   map[log.GroupID]node.Leadership
}

func (l leaders) of(t *topic.Topic) node.Leadership {
	g := l.node.GroupOf(t.Table.ID)
	at, ok := l.known[g]
	if !ok {
		at = l.node.Leadership(l.brokers, t.Table.ID)
		l.known[g] = at
	}
	return at
}

func describeTopic(t *topic.Topic, name string, all leaders) kmsg.MetadataResponseTopic {
	r, at := kmsg.NewMetadataResponseTopic(), all.of(t)
	r.Topic = new(name)
	r.TopicID, r.IsInternal = t.ID, topic.IsInternal(t.Name)
	for i := range t.Partitions() {
		r.Partitions = append(r.Partitions, describePartition(int32(i), at))
	}
	return r
}

func describePartition(number int32, at node.Leadership) kmsg.MetadataResponseTopicPartition {
	p := kmsg.NewMetadataResponseTopicPartition()
	p.Partition = number
	p.Leader, p.LeaderEpoch = at.Leader, at.Epoch
	if at.Leader < 0 {
		p.ErrorCode = errcode.LeaderNotAvailable
	}
	p.Replicas, p.ISR, p.OfflineReplicas = at.Replicas, at.InSync, []int32{}
	return p
}

// maxTopicName is the protocol's limit in bytes.
const maxTopicName = 249

// validTopicName reports whether name could be that of a topic. Kalam's names have more letters
// than Kafka's, so only length and control characters matter.
func validTopicName(name string) bool {
	return name != "" && len(name) <= maxTopicName &&
		!strings.ContainsFunc(name, func(r rune) bool { return r < ' ' || r == 0x7f })
}

// ElectLeaders has nothing to elect: the node that leads is the first replica of each
// partition, and so its preferred leader. As Kafka does, it says so for the partitions that are
// named, and is silent about them if the request is for all.
func (s *Service) ElectLeaders(ctx context.Context, local string, q *kmsg.ElectLeadersRequest) *kmsg.ElectLeadersResponse {
	r := kmsg.NewPtrElectLeadersResponse()
	topics := s.o.Topics.For(ctx, identity.Own)
	at := leaders{s.o.Node, s.o.Node.Brokers(local), map[log.GroupID]node.Leadership{}}
	for i := range q.Topics {
		t := kmsg.NewElectLeadersResponseTopic()
		t.Topic = q.Topics[i].Topic
		found, code := topics.Find(t.Topic)
		for _, number := range q.Topics[i].Partitions {
			one := kmsg.NewElectLeadersResponseTopicPartition()
			one.Partition = number
			switch {
			case code != errcode.None:
				one.ErrorCode = code
			case !found.Has(number):
				one.ErrorCode = errcode.UnknownTopicOrPartition
			case at.of(found).Leader < 0:
				one.ErrorCode = errcode.PreferredLeaderNotAvailable
			default:
				one.ErrorCode = errcode.ElectionNotNeeded
			}
			t.Partitions = append(t.Partitions, one)
		}
		r.Topics = append(r.Topics, t)
	}
	return r
}

// ListPartitionReassignments lists none, because only whole Raft groups move.
func (s *Service) ListPartitionReassignments(context.Context, *kmsg.ListPartitionReassignmentsRequest) *kmsg.ListPartitionReassignmentsResponse {
	return kmsg.NewPtrListPartitionReassignmentsResponse()
}
