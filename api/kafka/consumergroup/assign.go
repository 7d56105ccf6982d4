package consumergroup

import (
	"bytes"
	"cmp"
	"slices"
)

// The assignors that members can ask for.
const (
	// Uniform gives all members about as many partitions, and moves as few as that takes.
	Uniform = "uniform"
	// Range gives each member a run of each topic's partitions, so topics with the same keys and as
	// many partitions can be joined.
	Range = "range"
)

// Assignors lists them, the default first.
func Assignors() []string { return []string{Uniform, Range} }

// seat is a member as assignors see it.
type seat struct {
	member *Member
	topics map[TopicID]struct{} // that it subscribes to
	has    int                  // how many partitions it is given
}

func (s *seat) wants(t TopicID) bool {
	_, ok := s.topics[t]
	return ok
}

// assign returns what each member shall have, by member id.
func assign(assignor string, members []*Member) map[string]Partitions {
	target := make(map[string]Partitions, len(members))
	seats := make([]*seat, len(members))
	known := make(map[TopicID]Topic)
	for i, m := range members {
		target[m.ID] = make(Partitions)
		seats[i] = &seat{member: m, topics: make(map[TopicID]struct{}, len(m.Subscribed))}
		for _, t := range m.Subscribed {
			seats[i].topics[t.ID] = struct{}{}
			if t.Partitions > known[t.ID].Partitions { // who asked last knows of the newest partitions
				known[t.ID] = t
			}
		}
	}
	var topics []Topic
	for _, t := range known {
		topics = append(topics, t)
	}
	slices.SortFunc(topics, func(a, b Topic) int { return cmp.Or(cmp.Compare(a.Name, b.Name), bytes.Compare(a.ID[:], b.ID[:])) })
	if assignor == Range {
		assignRanges(target, seats, topics)
	} else {
		assignUniformly(target, seats, topics)
	}
	return target
}

// assignRanges gives the first members one partition more where they do not share out evenly.
func assignRanges(target map[string]Partitions, seats []*seat, topics []Topic) {
	name := func(s *seat) string { return cmp.Or(s.member.Instance, s.member.ID) }
	slices.SortFunc(seats, func(a, b *seat) int { return cmp.Compare(name(a), name(b)) })
	for _, t := range topics {
		subscribers := subscribersOf(t.ID, seats)
		next, each, more := int32(0), t.Partitions/int32(len(subscribers)), t.Partitions%int32(len(subscribers))
		for i, s := range subscribers {
			end := next + each
			if int32(i) < more {
				end++
			}
			for ; next < end; next++ {
				target[s.member.ID][Partition{t.ID, next}] = 0
			}
		}
	}
}

func subscribersOf(t TopicID, seats []*seat) []*seat {
	var subscribers []*seat
	for _, s := range seats {
		if s.wants(t) {
			subscribers = append(subscribers, s)
		}
	}
	return subscribers
}

// assignUniformly leaves partitions where they are, gives the others to who has least, then takes
// from who has most, until nobody has two more than another who wants the same topic.
func assignUniformly(target map[string]Partitions, seats []*seat, topics []Topic) {
	owners := make(map[Partition]*seat)
	for _, s := range seats {
		for p := range s.member.wanted() {
			if s.wants(p.Topic) && owners[p] == nil {
				owners[p] = s
			}
		}
	}
	shares := make([]*share, len(topics))
	for i, t := range topics {
		shares[i] = newShare(t, subscribersOf(t.ID, seats), owners)
	}
	for _, s := range shares {
		for _, n := range s.free {
			s.give(s.poorest(), n)
		}
	}
	gap := 0
	for _, s := range seats {
		gap = max(gap, s.has)
	}
	for gap > 1 { // the largest differences first, or partitions would move twice
		moved := false
		for _, s := range shares {
			moved = s.level(gap) || moved
		}
		if !moved {
			gap--
		}
	}
	for _, s := range shares {
		for i, subscriber := range s.subscribers {
			for _, n := range s.held[i] {
				target[subscriber.member.ID][Partition{s.topic.ID, n}] = 0
			}
		}
	}
}

// share is how a topic's partitions are shared out.
type share struct {
	topic       Topic
	subscribers []*seat
	held        [][]int32 // what each of them has
	free        []int32
}

func newShare(t Topic, subscribers []*seat, owners map[Partition]*seat) *share {
	s := &share{topic: t, subscribers: subscribers, held: make([][]int32, len(subscribers))}
	places := make(map[*seat]int, len(subscribers))
	for i, subscriber := range subscribers {
		places[subscriber] = i
	}
	for n := range t.Partitions {
		if owner := owners[Partition{t.ID, n}]; owner != nil {
			s.give(places[owner], n)
		} else {
			s.free = append(s.free, n)
		}
	}
	return s
}

// give assigns partition n to the subscriber at index to.
func (s *share) give(to int, n int32) {
	s.held[to] = append(s.held[to], n)
	s.subscribers[to].has++
}

func (s *share) poorest() int {
	poor := 0
	for i, t := range s.subscribers {
		if t.has < s.subscribers[poor].has {
			poor = i
		}
	}
	return poor
}

// richest is who has most partitions, of those who have some of this topic; -1 if nobody has.
func (s *share) richest() int {
	rich := -1
	for i, t := range s.subscribers {
		if len(s.held[i]) > 0 && (rich < 0 || t.has > s.subscribers[rich].has) {
			rich = i
		}
	}
	return rich
}

// level moves partitions while one member has at least gap more than another, and reports whether it
// moved any.
func (s *share) level(gap int) bool {
	for moved := false; ; moved = true {
		from, to := s.richest(), s.poorest()
		if from < 0 || s.subscribers[from].has < s.subscribers[to].has+gap {
			return moved
		}
		last := len(s.held[from]) - 1
		n := s.held[from][last]
		s.held[from] = s.held[from][:last]
		s.subscribers[from].has--
		s.give(to, n)
	}
}
