package kafka

import (
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/consumergroup"
	"kalamlog.dev/kalam/api/kafka/coordinator"
	"kalamlog.dev/kalam/api/kafka/errcode"
)

// groupTopics implements coordinator.Topics, where its methods are documented.
type groupTopics struct{ all *topics }

func (g groupTopics) ByName(name string) *coordinator.Topic { return groupTopic(g.all.topic(name)) }

func (g groupTopics) ByID(id topicID) *coordinator.Topic { return groupTopic(g.all.withID(id)) }

func (g groupTopics) FormerNames() func(name string) bool {
	names := map[string]bool{} // without suffixes
	for _, rows := range g.all.tables.Values() {
		for _, f := range rows.table.FormerNames {
			if rows.made() {
				names[f.Name] = true
			} else {
				names[rows.table.Namespace+"."+f.Name] = true
			}
		}
	}
	return func(name string) bool { return names[name] || names[withoutSuffix(name)] }
}

// groupTopic describes t to the group coordinator. It returns nil if t is nil.
func groupTopic(t *topic) *coordinator.Topic {
	if t == nil {
		return nil
	}
	return &coordinator.Topic{ID: t.id, Name: t.name, Partitions: int32(t.partitions()), Table: t.table}
}

// callerTopics implements coordinator.CallerTopics, where its methods are documented.
type callerTopics struct {
	groupTopics
	s   *Server
	own *ownTopics
}

func (c callerTopics) Version() uint64 { return c.all.version }

func (c callerTopics) Find(name string) (*coordinator.Topic, errcode.Code) {
	t, code := c.own.find(name)
	return groupTopic(t), code
}

func (c callerTopics) ListOffset(t *coordinator.Topic, partition int32, timestamp int64) kmsg.ListOffsetsResponseTopicPartition {
	q := kmsg.NewListOffsetsRequestTopicPartition()
	q.Partition, q.Timestamp = partition, timestamp
	return c.s.listOffset(c.all.topic(t.Name), &q, false)
}

func (c callerTopics) Subscription(names []string, regex string) ([]consumergroup.Topic, error) {
	var all []consumergroup.Topic
	found := make(map[topicID]struct{})
	add := func(t *topic) {
		if _, twice := found[t.id]; !twice {
			found[t.id] = struct{}{}
			all = append(all, consumergroup.Topic{ID: t.id, Name: t.name, Partitions: int32(t.partitions())})
		}
	}
	for _, name := range names {
		switch t, code := c.own.find(name); code {
		case errcode.None:
			add(t)
		case errcode.TopicAuthorization:
			return nil, errcode.New(code, "the user may not consume topic "+name)
		}
	}
	if regex == "" {
		return all, nil
	}
	pattern, err := regexp.Compile(`^(?:` + regex + `)$`)
	if err != nil {
		return nil, errcode.New(errcode.InvalidRegex, err.Error())
	}
	for _, t := range c.all.byName.Values() {
		if pattern.MatchString(t.name) && c.own.may(t) {
			add(t)
		}
	}
	// The order must be stable, because a different order would look like a new subscription.
	slices.SortFunc(all, func(a, b consumergroup.Topic) int { return strings.Compare(a.Name, b.Name) })
	return all, nil
}
