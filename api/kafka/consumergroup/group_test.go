package consumergroup

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/api/kafka/errcode"
)

var limits = Limits{Members: 100, Session: 45 * time.Second}

// topics have as many partitions as their places say, and ids made of their names.
type topics map[string]int32

func (t topics) resolve(names []string, regex string) ([]Topic, error) {
	var all []Topic
	for _, name := range slices.Sorted(maps.Keys(t)) {
		if slices.Contains(names, name) || regex != "" && strings.HasPrefix(name, regex) {
			all = append(all, Topic{ID: idOf(name), Name: name, Partitions: t[name]})
		}
	}
	return all, nil
}

func idOf(name string) (id TopicID) {
	copy(id[:], name)
	return id
}

// hall is a group with consumers that follow the protocol.
type hall struct {
	t       *testing.T
	g       *Group
	now     time.Time
	topics  topics
	version uint64
}

func newHall(t *testing.T, all topics) *hall {
	return &hall{t: t, g: New(limits), now: time.Unix(1e9, 0), topics: all, version: 1}
}

// consumer is a client's side of the protocol.
type consumer struct {
	id, instance string
	topics       []string
	assignor     string
	epoch        int32
	owned        Partitions
	told         Partitions // to go to
	full         bool       // the next heartbeat leaves nothing out
}

func (h *hall) heartbeat(c *consumer) *Heartbeat {
	q := &Heartbeat{Member: c.id, Epoch: c.epoch, Instance: c.instance, ClientID: "c", Version: h.version, Resolve: h.topics.resolve}
	if c.epoch == joining || c.full {
		q.RebalanceTimeout, q.Topics, q.Assignor = time.Minute, c.topics, c.assignor
	}
	if c.epoch == joining {
		q.Owned = Partitions{}
	} else if c.full || !c.owned.equal(c.told) {
		c.owned = maps.Clone(c.told) // it revokes and begins at once
		q.Owned = c.owned
	}
	return q
}

// beat sends a heartbeat and follows the answer.
func (h *hall) beat(c *consumer) {
	h.t.Helper()
	a, err := h.g.Heartbeat(h.heartbeat(c), h.now)
	if err != nil {
		h.t.Fatalf("heartbeat of %s: %v", c.id, err)
	}
	c.follow(a)
}

func (c *consumer) follow(a Answer) {
	c.epoch, c.full = a.Epoch, false
	if a.Assigned != nil {
		c.told = maps.Clone(a.Assigned)
	}
	if c.owned == nil {
		c.owned = Partitions{}
	}
}

func (h *hall) settle(all ...*consumer) {
	h.t.Helper()
	for range 8 {
		for _, c := range all {
			h.beat(c)
		}
		h.now = h.now.Add(time.Second)
	}
}

func (c *consumer) String() string {
	var out []string
	for id, numbers := range c.owned.ByTopic() {
		out = append(out, fmt.Sprintf("%s%v", strings.TrimRight(string(id[:]), "\x00"), numbers))
	}
	slices.Sort(out)
	return strings.Join(out, " ")
}

func join(id string, topics ...string) *consumer { return &consumer{id: id, topics: topics} }

func TestMembersShare(t *testing.T) {
	h := newHall(t, topics{"a": 4, "b": 2})
	one, two := join("one", "a", "b"), join("two", "a", "b")
	h.settle(one)
	if got := one.String(); got != "a[0 1 2 3] b[0 1]" {
		t.Errorf("alone: %s", got)
	}
	h.beat(two)
	if len(two.told) != 0 {
		t.Errorf("the second is assigned %v before the first has given it back", two.told)
	}
	h.settle(one, two)
	if len(one.owned) != 3 || len(two.owned) != 3 || one.owned.meets(two.owned) {
		t.Errorf("together: %v and %v", one, two)
	}
	h.topics["c"], h.version = 4, 2
	two.topics, two.full = []string{"a", "b", "c"}, true
	h.settle(one, two)
	if len(one.owned) != 5 && len(two.owned) != 5 {
		t.Errorf("with another topic: %v and %v", one, two)
	}
	if _, err := h.g.Heartbeat(&Heartbeat{Member: "one", Epoch: leaving}, h.now); err != nil {
		t.Fatal(err)
	}
	h.settle(two)
	if len(two.owned) != 10 {
		t.Errorf("the one left: %v", two)
	}
	h.now = h.now.Add(time.Minute)
	if h.g.Expire(h.now); !h.g.Empty() {
		t.Error("a member that was not heard of for a minute stays")
	}
}

func TestRange(t *testing.T) {
	h := newHall(t, topics{"a": 5, "b": 5})
	one, two := join("one", "a", "b"), join("two", "a", "b")
	one.assignor, two.assignor = Range, Range
	h.settle(one, two)
	if one.String() != "a[0 1 2] b[0 1 2]" || two.String() != "a[3 4] b[3 4]" {
		t.Errorf("%v and %v", one, two)
	}
}

// A static member that restarts has another member id, and what it had before.
func TestStaticMember(t *testing.T) {
	h := newHall(t, topics{"a": 4})
	one, two := join("one", "a"), join("two", "a")
	two.instance = "i"
	h.settle(one, two)
	before, epoch := two.String(), h.g.epoch
	early := join("early", "a")
	early.instance = "i"
	h.refused(h.heartbeat(early), errcode.UnreleasedInstanceID)
	if _, err := h.g.Heartbeat(&Heartbeat{Member: "two", Instance: "i", Epoch: leavingForNow}, h.now); err != nil {
		t.Fatal(err)
	}
	h.settle(one)
	again := join("again", "a")
	again.instance = "i"
	h.settle(one, again)
	if again.String() != before || h.g.epoch != epoch {
		t.Errorf("after its restart: %v, before %s; epoch %d, before %d", again, before, h.g.epoch, epoch)
	}
	h.refused(h.heartbeat(two), errcode.FencedInstanceID)
}

func (h *hall) refused(q *Heartbeat, code int16) {
	h.t.Helper()
	_, err := h.g.Heartbeat(q, h.now)
	if e, ok := errors.AsType[*errcode.Error](err); !ok || e.Code != code {
		h.t.Errorf("%+v: %v, want code %d", q, err, code)
	}
}

func TestRefusals(t *testing.T) {
	h := newHall(t, topics{"a": 4})
	one := join("one", "a")
	h.settle(one)
	for _, id := range []string{"x", "y"} { // so that the epochs grow
		h.settle(one, join(id, "a"))
	}
	for _, c := range []struct {
		why  string
		edit func(*Heartbeat)
		code int16
	}{
		{"no id", func(q *Heartbeat) { q.Member = "" }, errcode.InvalidRequest},
		{"an epoch below all", func(q *Heartbeat) { q.Epoch = -3 }, errcode.InvalidRequest},
		{"leaves for now without instance", func(q *Heartbeat) { q.Epoch = -2 }, errcode.InvalidRequest},
		{"joins without a time to rebalance in", func(q *Heartbeat) { q.Epoch = 0 }, errcode.InvalidRequest},
		{"an unknown assignor", func(q *Heartbeat) { q.Assignor = "fair" }, errcode.UnsupportedAssignor},
		{"unknown", func(q *Heartbeat) { q.Member = "two" }, errcode.UnknownMemberID},
		{"unknown and leaves", func(q *Heartbeat) { q.Member, q.Epoch = "two", -1 }, errcode.UnknownMemberID},
		{"an epoch to come", func(q *Heartbeat) { q.Epoch++ }, errcode.FencedMemberEpoch},
		{"an epoch gone by", func(q *Heartbeat) { q.Epoch -= 2 }, errcode.FencedMemberEpoch},
	} {
		q := h.heartbeat(one)
		c.edit(q)
		t.Run(c.why, func(t *testing.T) { h.refused(q, c.code) })
	}
}

// Another coordinator goes on with the members that were stored, and nobody loses anything.
func TestRestore(t *testing.T) {
	h := newHall(t, topics{"a": 7})
	all := []*consumer{join("one", "a"), join("two", "a"), join("three", "a")}
	h.settle(all...)
	before := fmt.Sprint(all)
	var stored []*Member
	for id, m := range h.g.Changed() {
		raw, err := json.Marshal(m)
		if err != nil {
			t.Fatal(err)
		}
		again := &Member{ID: id}
		if err := json.Unmarshal(raw, again); err != nil {
			t.Fatal(err)
		}
		stored = append(stored, again)
	}
	epoch := h.g.epoch
	h.g = Restore(limits, stored, h.now)
	h.settle(all...)
	if after := fmt.Sprint(all); after != before || h.g.epoch != epoch {
		t.Errorf("after: %s in epoch %d, before: %s in %d", after, h.g.epoch, before, epoch)
	}
	if changed := h.g.Changed(); len(changed) > 0 {
		t.Errorf("%d members have changed", len(changed))
	}
}

// BenchmarkAssign is what it takes when one more joins a large group.
func BenchmarkAssign(b *testing.B) {
	var members []*Member
	var subscribed []Topic
	for i := range 200 {
		name := strconv.Itoa(i)
		subscribed = append(subscribed, Topic{ID: idOf(name), Name: name, Partitions: 20})
	}
	for i := range 500 {
		members = append(members, &Member{ID: strconv.Itoa(i), Subscribed: subscribed})
	}
	for id, target := range assign(Uniform, members[1:]) {
		members[slices.IndexFunc(members, func(m *Member) bool { return m.ID == id })].target = target
	}
	for b.Loop() {
		assign(Uniform, members)
	}
}
