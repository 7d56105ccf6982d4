package kafka

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/validate"
)

func (s *Server) metadataKey() (apiKey, error) {
	return newKey(keySpec{
		name: "Metadata", min: 0, max: 12,
		layout: "(v10:uuid v0-9:str v10:nstr) v4:bool v8-10:bool v8:bool",
	}, kmsg.NewPtrMetadataRequest, s.serveMetadata)
}

func (s *Server) serveMetadata(ctx context.Context, p *peer, q *kmsg.MetadataRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrMetadataResponse()
	brokers := s.brokers(p)
	r.Brokers = metadataBrokers(brokers)
	r.ClusterID = new(s.o.ClusterID)
	at := leadership{leader: s.leader(brokers), epoch: s.epoch()}
	at.nodes = replicasOf(brokers, at.leader)
	r.ControllerID = at.leader
	topics := s.topicsFor(ctx, identity.Consume|identity.Produce)
	// A null list asks for all topics; so does an empty one of version 0, which has no null.
	if q.Topics == nil || q.Version == 0 && len(q.Topics) == 0 {
		for _, t := range topics.listed() {
			if topics.may(t) {
				r.Topics = append(r.Topics, describeTopic(t, t.name, at))
			}
		}
		return r, nil
	}
	r.Topics = findTopics(topics, q, at)
	if !slices.ContainsFunc(r.Topics, unknownTopic) {
		return r, nil
	}
	// The table may have been made at another node just now, and a client would take it for
	// missing.
	if at.leader >= 0 && s.catchUp(ctx) == errcode.None {
		var impossible []int
		if q.Version < autoCreationVersion || q.AllowAutoTopicCreation {
			impossible = s.createMissing(ctx, topics.access, q)
		}
		r.Topics = findTopics(s.topicsFor(ctx, topics.access), q, at)
		for _, i := range impossible { // else a producer would wait for it until its timeout
			if unknownTopic(r.Topics[i]) {
				r.Topics[i].ErrorCode = errcode.InvalidTopic
			}
		}
		return r, nil
	}
	for i := range r.Topics {
		if unknownTopic(r.Topics[i]) {
			r.Topics[i].ErrorCode = errcode.LeaderNotAvailable
		}
	}
	return r, nil
}

// autoCreationVersion is the first version in which a client says whether it wants missing topics
// to be made. All others want it.
const autoCreationVersion = 4

// createMissing makes the topics that a client asks for by name and that do not exist, if it may. It
// is told of those that exist afterwards. A name that begins with a schema of SQL is that of a table
// which is missing, or yet to come. The result has the places of names that no topic can have.
func (s *Server) createMissing(ctx context.Context, access identity.Access, q *kmsg.MetadataRequest) (impossible []int) {
	topics := s.topicsFor(ctx, access)
	for i := range q.Topics {
		name := q.Topics[i].Topic
		if name == nil || topics.topic(*name) != nil || s.o.Definitions == nil || inSchema(topics.catalog, *name) {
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

// inSchema reports whether a topic's name begins with that of a schema.
func inSchema(c *catalog.Catalog, topic string) bool {
	for i := range topic {
		if topic[i] == '.' && c.HasNamespace(topic[:i]) {
			return true
		}
	}
	return false
}

func unknownTopic(t kmsg.MetadataResponseTopic) bool {
	return t.ErrorCode == errcode.UnknownTopicOrPartition || t.ErrorCode == errcode.UnknownTopicID
}

func findTopics(topics *ownTopics, q *kmsg.MetadataRequest, at leadership) []kmsg.MetadataResponseTopic {
	found := make([]kmsg.MetadataResponseTopic, len(q.Topics))
	for i := range q.Topics {
		found[i] = findTopic(topics, &q.Topics[i], at)
	}
	return found
}

// findTopic describes one topic by the name it was asked for, or by its id.
func findTopic(topics *ownTopics, q *kmsg.MetadataRequestTopic, at leadership) kmsg.MetadataResponseTopic {
	if q.Topic == nil {
		if t := topics.withID(q.TopicID); t != nil && topics.may(t) {
			return describeTopic(t, t.name, at)
		}
		r := missingTopic(errcode.UnknownTopicID)
		r.TopicID = q.TopicID
		return r
	}
	t, code := topics.find(*q.Topic)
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

// leadership is where every partition is.
type leadership struct {
	leader int32 // -1: there is none now
	epoch  int32
	nodes  []int32
}

func describeTopic(t *topic, name string, at leadership) kmsg.MetadataResponseTopic {
	r := kmsg.NewMetadataResponseTopic()
	r.Topic = new(name)
	r.TopicID, r.IsInternal = t.id, isInternal(t.name)
	for i := range t.partitions() {
		r.Partitions = append(r.Partitions, describePartition(int32(i), at))
	}
	return r
}

func describePartition(number int32, at leadership) kmsg.MetadataResponseTopicPartition {
	p := kmsg.NewMetadataResponseTopicPartition()
	p.Partition = number
	p.Leader, p.LeaderEpoch = at.leader, at.epoch
	if at.leader < 0 {
		p.ErrorCode = errcode.LeaderNotAvailable
	}
	p.Replicas, p.ISR, p.OfflineReplicas = at.nodes, at.nodes, []int32{}
	return p
}
