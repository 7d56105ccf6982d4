package coordinator

import (
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/consumergroup"
	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/topic"
)

// ConsumesOnly reports whether may returns true for every topic that a group consumes: the topics
// in which it has offsets, and those to which members of users other than user subscribe. It
// returns false if the offsets cannot be read.
func (c *Coordinator) ConsumesOnly(id, user string, may func(topic string) bool) bool {
	for row, err := range c.tables.scanOffsets(id) {
		if err != nil || !may(row.Row.Column(columnTopic).Str()) {
			return false
		}
	}
	return !c.groups.subscribesOutside(id, func(name string) bool { return name == user }, may)
}

// subscribesOutside reports whether a member of a group subscribes to a topic for which may returns
// false. It skips the members of users for whom exempt returns true.
func (s *groupSet) subscribesOutside(id string, exempt func(user string) bool, may func(topic string) bool) bool {
	wants := false
	s.with(id, false, func(g *classicGroup) {
		for _, m := range g.members {
			wants = wants || !exempt(m.user) && !g.subscribesWithin(m, may)
		}
	})
	if g, _ := s.consumerGroup(id, false); g != nil {
		g.do(func(state *consumergroup.Group) {
			for _, m := range state.Members() {
				foreign := func(t consumergroup.Topic) bool { return !may(t.Name) }
				wants = wants || !exempt(m.User) && slices.ContainsFunc(m.Subscribed, foreign)
			}
		})
	}
	return wants
}

// subscribes reports whether a member of a group subscribes to a topic.
func (s *groupSet) subscribes(id string, is func(topic string) bool) bool {
	return s.subscribesOutside(id, func(string) bool { return false }, func(name string) bool { return !is(name) })
}

// subscribesWithin reports whether may returns true for every topic to which m subscribes. It
// returns false if the group is not a group of consumers, because its metadata is then opaque.
func (g *classicGroup) subscribesWithin(m *member, may func(topic string) bool) bool {
	if g.protocolType != consumerProtocol {
		return false
	}
	for _, p := range m.protocols {
		var wants kmsg.ConsumerMemberMetadata
		if wants.ReadFrom(p.metadata) != nil {
			return false
		}
		for _, name := range wants.Topics {
			if !may(name) {
				return false
			}
		}
	}
	return true
}

// canonicalName returns the name under which the offsets of a topic are stored.
func canonicalName(topics *topic.Set, name string) string {
	if t := topics.ByName(name); t != nil {
		return t.Name
	}
	return name
}

// resolver resolves subscriptions with the privileges of one caller.
type resolver struct{ topics *topic.View }

// resolve returns the named topics that already exist, and the topics that the caller may consume and
// whose entire name matches regex. Its errors have the type *errcode.Error.
func (r resolver) resolve(names []string, regex string) ([]consumergroup.Topic, error) {
	var all []consumergroup.Topic
	found := make(map[topic.ID]struct{})
	add := func(t *topic.Topic) {
		if _, twice := found[t.ID]; !twice {
			found[t.ID] = struct{}{}
			all = append(all, consumergroup.Topic{ID: t.ID, Name: t.Name, Partitions: int32(t.Partitions())})
		}
	}
	for _, name := range names {
		switch t, code := r.topics.Find(name); code {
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
	for _, t := range r.topics.All() {
		if pattern.MatchString(t.Name) && r.topics.May(t) {
			add(t)
		}
	}
	// The order must be stable, because a different order would look like a new subscription.
	slices.SortFunc(all, func(a, b consumergroup.Topic) int { return strings.Compare(a.Name, b.Name) })
	return all, nil
}
