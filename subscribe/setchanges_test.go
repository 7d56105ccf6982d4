package subscribe

import (
	"context"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/subscribe/event"
)

const (
	plainMessages   = "SELECT id, body FROM messages"
	orderedMessages = "SELECT id, body FROM messages ORDER BY id LIMIT 100"
	groupedMessages = "SELECT id, max(body) AS body FROM messages GROUP BY id"
)

// TestValueBetweenMemberships gives a row a value only between the end of ann's membership and its
// return, while her subscription does not read.
func TestValueBetweenMemberships(t *testing.T) {
	t.Parallel()
	const changedOver = "delete old, update old, insert mine, insert end"
	for _, test := range []struct {
		name    string
		request Request
		resumes bool
		want    string
	}{
		{"lagging", Request{SQL: plainMessages}, false, changedOver},
		{"coalescing", Request{SQL: plainMessages, Coalesce: true}, false, "reset, row"},
		{"resuming", Request{SQL: plainMessages}, true, "reset, row"},
		{"named", Request{SQL: plainMessages, Name: "n"}, true, "ready, " + changedOver},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			c := chatOn(newStoringRig(t, Options{Progress: time.Hour}))
			c.write(c.put(c.members, "ann", "lobby"), c.put(c.members, "ann", "attic"))
			c.write(c.put(c.messages, 1, "lobby", "old"), c.put(c.messages, 2, "attic", "a"))
			q := test.request
			q.Snapshot = true
			s := c.subscribe(as(testContext(t), "ann"), q)
			told(t, s, "ready")
			if test.resumes {
				q.From = new(s.ResumePosition())
				s.Close()
			}
			c.write(c.remove(c.members, "ann", "lobby"), c.put(c.messages, 1, "lobby", "hidden"))
			c.say(2, "attic", "b")
			c.write(c.put(c.messages, 1, "lobby", "mine"), c.put(c.members, "ann", "lobby"))
			c.join("ann", "cellar")
			c.leave("ann", "cellar")
			if test.resumes {
				s = c.subscribe(as(testContext(t), "ann"), q)
			}
			got := strings.Split(told(t, s, "mine"), ", ")
			c.say(3, "lobby", "end")
			got = append(got, strings.Split(told(t, s, "end"), ", ")...)
			if slices.ContainsFunc(got, func(e string) bool { return strings.Contains(e, "hidden") }) {
				t.Fatalf("ann is told %q", got)
			}
			if all := strings.Join(got, ", "); !strings.HasPrefix(all, test.want) {
				t.Errorf("ann is told %s, want %s", all, test.want)
			}
		})
	}
}

// TestValueHiddenByNestedSet hides a value by a row that ann's policies read only for a while.
func TestValueHiddenByNestedSet(t *testing.T) {
	t.Parallel()
	c := newChat(t, Options{Progress: time.Hour})
	bans := c.create("bans", catalog.Shared, 1, 1, "room TEXT")
	c.setPolicy(bans, "members", "room IN (SELECT room FROM members WHERE member = current_user_id())")
	c.setPolicy(c.messages, "members", "room NOT IN (SELECT room FROM bans)")
	c.say(1, "lobby", "old")
	s := c.subscribe(as(testContext(t), "ann"), Request{SQL: plainMessages, Snapshot: true})
	told(t, s, "ready")
	c.join("ann", "lobby")
	c.write(c.put(bans, "lobby"), c.put(c.messages, 1, "lobby", "hidden"))
	c.write(c.remove(bans, "lobby"), c.put(c.messages, 1, "lobby", "mine"))
	c.leave("ann", "lobby")
	if got := told(t, s, "mine"); strings.Contains(got, "hidden") {
		t.Errorf("ann is told %s", got)
	}
}

// TestViewAfterMembership ends ann's membership between her subscription's look and its view.
func TestViewAfterMembership(t *testing.T) {
	t.Parallel()
	c := newChat(t, Options{Progress: time.Hour})
	c.write(c.put(c.members, "ann", "lobby"), c.put(c.messages, 1, "lobby", "old"))
	s := c.subscribe(as(testContext(t), "ann"), Request{SQL: plainMessages, Snapshot: true})
	told(t, s, "ready")
	c.write(c.remove(c.members, "ann", "lobby"), c.put(c.messages, 1, "lobby", "hidden"))
	if s.table.guard.State().SetsUnchanged() {
		t.Error("the end of the membership is not found in the log")
	}
	if err := s.table.source.(*rowSource).startChangeover(testContext(t), s.table.source.Query()); err != nil {
		t.Fatal(err)
	}
	if got := told(t, s, "progress"); got != "delete old" {
		t.Errorf("ann is told %s", got)
	}
}

// TestResultFromBeforeMembership lets ann return to a result that was last updated while she was no
// member.
func TestResultFromBeforeMembership(t *testing.T) {
	t.Parallel()
	for _, sql := range []string{orderedMessages, "SELECT max(body) AS m FROM messages"} {
		c := newChat(t, Options{Progress: time.Hour})
		c.write(c.put(c.members, "ann", "lobby"), c.put(c.members, "bob", "lobby"), c.put(c.messages, 1, "lobby", "old"))
		ann := c.subscribe(as(testContext(t), "ann"), Request{SQL: sql, Snapshot: true})
		bob := c.subscribe(as(testContext(t), "bob"), Request{SQL: sql, Snapshot: true})
		told(t, ann, "ready")
		told(t, bob, "ready")
		c.write(c.remove(c.members, "ann", "lobby"), c.put(c.messages, 1, "lobby", "hidden"))
		got := told(t, ann, "progress")
		told(t, bob, "hidden")
		c.write(c.put(c.messages, 1, "lobby", "mine"), c.put(c.members, "ann", "lobby"))
		if got += ", " + told(t, ann, "mine"); strings.Contains(got, "hidden") {
			t.Errorf("%s: ann is told %s", sql, got)
		}
	}
}

// versionModel knows which versions of the messages ann's SELECT has shown at some position. Each
// version has a body of its own.
type versionModel struct {
	chat
	random *rand.Rand
	joined map[string]bool
	rooms  map[int]string
	bodies map[int]string
	shown  map[string]bool
}

// step writes one transaction of random changes to messages and memberships.
func (m *versionModel) step(number int) {
	var mutations []mutation.Mutation
	room := func() string { return []string{"lobby", "attic"}[m.random.IntN(2)] }
	if id := m.random.IntN(5); id < 3 {
		m.rooms[id], m.bodies[id] = room(), fmt.Sprint("v", number)
		mutations = append(mutations, m.put(m.messages, id, m.rooms[id], m.bodies[id]))
	}
	if room := room(); len(mutations) == 0 || m.random.IntN(3) == 0 {
		if m.joined[room] = !m.joined[room]; m.joined[room] {
			mutations = append(mutations, m.put(m.members, "ann", room))
		} else {
			mutations = append(mutations, m.remove(m.members, "ann", room))
		}
	}
	if m.random.IntN(3) == 0 {
		mutations = append(mutations, m.put(m.members, "bob", strconv.Itoa(number)))
	}
	m.write(mutations...)
	for id, body := range m.bodies {
		m.shown[body] = m.shown[body] || m.joined[m.rooms[id]]
	}
}

// follow returns the events of q up to the message "end". It reads in one of three ways: at once,
// with a DirectSink, or by a new subscription for each delivery that ends at a position.
func (m *versionModel) follow(ctx context.Context, q Request, way int) ([]event.Event, error) {
	var events []event.Event
	take := func(d *event.Delivery) (end bool) {
		for _, e := range d.Events {
			e.Data = slices.Clone(e.Data)
			events, end = append(events, e), end || strings.Contains(string(e.Data), `"end"`)
		}
		return end
	}
	for {
		s, err := m.registry.Subscribe(ctx, q)
		if err != nil {
			return nil, err
		}
		if way == 1 {
			s.SetDirectSink(sinkFunc(func(d *event.Delivery) bool {
				return !slices.ContainsFunc(d.Events, func(e event.Event) bool { return strings.Contains(string(e.Data), `"end"`) }) && !take(d)
			}))
		}
		var at log.Position
		for at.IsZero() {
			d, err := s.Next(ctx)
			if err != nil || take(d) {
				s.Close()
				return events, err
			}
			if last := d.Events[len(d.Events)-1]; way == 2 && last.MovesCursor() && last.Type != event.Ready {
				at = s.ResumePosition()
			}
		}
		s.Close()
		q.From = &at
	}
}

// TestEventsShowOnlySelectableVersions follows all kinds of live queries while messages and
// memberships change. No event may have a version that ann's SELECT never showed.
func TestEventsShowOnlySelectableVersions(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	random := seed.Rand(t)
	for round := range seed.Count(t, 3) {
		c := chatOn(newStoringRig(t, Options{Progress: 10 * time.Millisecond, BufferBytes: 1 << (8 + random.IntN(8))}))
		if round%2 == 0 {
			c.indexRooms()
		}
		m := &versionModel{c, random, map[string]bool{}, map[int]string{}, map[int]string{}, map[string]bool{}}
		var readers sync.WaitGroup
		written := make(chan struct{})
		ctx, cancel := context.WithTimeout(as(testContext(t), "ann"), time.Minute)
		for way := range 3 {
			for _, q := range []Request{
				{SQL: plainMessages},
				{SQL: plainMessages, Coalesce: true},
				{SQL: plainMessages, Name: fmt.Sprint("n", way)},
				{SQL: orderedMessages},
				{SQL: groupedMessages},
			} {
				readers.Go(func() {
					q.Snapshot = true
					events, err := m.follow(ctx, q, way)
					if <-written; err != nil {
						t.Errorf("%+v, way %d: %v", q, way, err)
					}
					m.check(q, way, events)
				})
			}
		}
		for number := range 200 {
			m.step(number)
		}
		c.write(c.put(c.members, "ann", "cellar"), c.put(c.messages, 9, "cellar", "end"))
		close(written)
		readers.Wait()
		cancel()
	}
}

var versionPattern = regexp.MustCompile(`"(v\d+)"`)

// check checks the versions in events and, for a plain query, that each event fits those before it.
func (m *versionModel) check(q Request, way int, events []event.Event) {
	has := map[string]bool{}
	for _, e := range events {
		if e.Type == event.Reset {
			clear(has)
		}
		for i, match := range versionPattern.FindAllSubmatch(e.Data, -1) {
			version, old := string(match[1]), e.Type == event.Deleted || e.Type == event.Updated && i == 0
			if !m.shown[version] || has[version] != old {
				m.t.Errorf("%+v, way %d: %s %s; selectable: %t, held: %t", q, way, e.Type, e.Data, m.shown[version], has[version])
				return
			}
			has[version] = !old
		}
	}
}
