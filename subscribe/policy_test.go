package subscribe

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/subscribe/event"
)

// setPolicy creates or changes a policy for SELECT.
func (r *rig) setPolicy(t *catalog.Table, name, using string, to ...string) {
	r.t.Helper()
	row, err := (&rights.Policy{Table: t.ID, Name: name, For: identity.Select, To: to, Using: using, Schema: "default"}).Row()
	if err != nil {
		r.t.Fatal(err)
	}
	r.set(catalog.SystemPolicies, row)
}

// chat has rooms whose messages only their members see.
type chat struct {
	*rig
	messages, members *catalog.Table
}

func newChat(t testing.TB, o Options) chat {
	t.Helper()
	return chatOn(newRig(t, o))
}

func chatOn(r *rig) chat {
	r.t.Helper()
	c := chat{rig: r}
	c.messages = c.create("messages", catalog.Shared, 2, 1, "id BIGINT", "room TEXT", "body TEXT")
	c.members = c.create("members", catalog.Shared, 1, 2, "member TEXT", "room TEXT")
	c.setPolicy(c.messages, "members", "room IN (SELECT room FROM members WHERE member = current_user_id())")
	return c
}

// indexRooms makes an index over the rooms of the messages, before there are any.
func (c chat) indexRooms() { c.index(c.messages, "room") }

func (c chat) say(id int, room, body string) { c.write(c.put(c.messages, id, room, body)) }

func (c chat) join(member, room string) { c.write(c.put(c.members, member, room)) }

func (c chat) leave(member, room string) { c.write(c.remove(c.members, member, room)) }

// told returns the types of events and the bodies of their rows, up to the first that contains last.
func told(t testing.TB, s *Subscription, last string) string {
	t.Helper()
	var all []string
	for _, e := range until(t, s, func(e received) bool { return strings.Contains(string(e.Type)+e.Data, last) }) {
		if e.Type == event.Progress || e.Type == event.Subscribed {
			continue
		}
		words := []string{string(e.Type)}
		for _, word := range []string{"old", "hidden", "mine", "more", "late", "end"} {
			if strings.Contains(e.Data, word) {
				words = append(words, word)
			}
		}
		all = append(all, strings.Join(words, " "))
	}
	return strings.Join(all, ", ")
}

// TestPolicyOnEvents changes rows that a policy shows and hides.
func TestPolicyOnEvents(t *testing.T) {
	t.Parallel()
	c := newChat(t, Options{Progress: time.Hour})
	c.join("ann", "lobby")
	c.say(1, "lobby", "old")
	c.say(2, "attic", "hidden")
	ann := c.subscribe(as(testContext(t), "ann"), Request{SQL: "SELECT id, body FROM messages", Snapshot: true})
	root := c.subscribe(testContext(t), Request{SQL: "SELECT id, body FROM messages", Snapshot: true})
	if got := told(t, ann, "ready"); got != "row old, ready" {
		t.Errorf("ann begins with %s", got)
	}
	if got := told(t, root, "ready"); !strings.Contains(got, "row hidden") {
		t.Errorf("root begins with %s", got)
	}
	c.say(3, "attic", "hidden")
	c.say(1, "attic", "hidden")
	c.say(1, "attic", "hidden more")
	c.say(2, "lobby", "mine")
	c.write(c.remove(c.messages, 3))
	c.say(4, "lobby", "end")
	if got := told(t, ann, "end"); got != "delete old, insert mine, insert end" {
		t.Errorf("ann is told %s", got)
	}
	// what a filter fails on is not told either
	failing := c.subscribe(as(testContext(t), "ann"), Request{SQL: "SELECT body FROM messages WHERE id + 9223372036854775800 > 0"})
	c.say(9223372036854775807, "attic", "hidden")
	c.say(5, "lobby", "end")
	if got := told(t, failing, "end"); got != "ready, insert end" {
		t.Errorf("the filter that fails tells %s", got)
	}
}

// TestMembershipChangesWhatIsSeen lets ann join and leave rooms while her live queries are open, and
// while they are not.
func TestMembershipChangesWhatIsSeen(t *testing.T) {
	t.Parallel()
	c := newChat(t, Options{Progress: time.Hour})
	c.join("ann", "lobby")
	c.join("bob", "lobby")
	c.say(1, "lobby", "old")
	c.say(2, "attic", "hidden")
	sql := "SELECT id, body FROM messages"
	ann := c.subscribe(as(testContext(t), "ann"), Request{SQL: sql, Snapshot: true})
	count := c.subscribe(as(testContext(t), "ann"), Request{SQL: "SELECT count(*) AS n FROM messages", Snapshot: true})
	bob := c.subscribe(as(testContext(t), "bob"), Request{SQL: sql, Snapshot: true})
	told(t, ann, "ready")
	told(t, bob, "ready")
	expect(t, until(t, count, isReady)[1:2], `row {"row":{"n":1}}`)
	c.join("ann", "attic")
	if got := told(t, ann, "progress"); got != "insert hidden" {
		t.Errorf("ann joins the attic and is told %s", got)
	}
	expect(t, until(t, count, func(e received) bool { return e.Type == event.Updated })[:1], `update {"old":{"n":1},"new":{"n":2}}`)
	c.leave("ann", "attic")
	if got := told(t, ann, "progress"); got != "delete hidden" {
		t.Errorf("ann leaves the attic and is told %s", got)
	}
	c.say(3, "lobby", "end")
	told(t, ann, "end")
	if got := told(t, bob, "end"); got != "insert end" {
		t.Errorf("bob is told %s", got)
	}
	// resumed, with and without a change in between
	at := ann.entry.Sent()
	ann.Close()
	c.join("eve", "attic")
	again := c.subscribe(as(testContext(t), "ann"), Request{SQL: sql, From: &at})
	c.say(4, "lobby", "more")
	if got := told(t, again, "more"); got != "ready, insert more" {
		t.Errorf("ann comes back and is told %s", got)
	}
	at = again.entry.Sent()
	again.Close()
	c.join("ann", "attic")
	again = c.subscribe(as(testContext(t), "ann"), Request{SQL: sql, From: &at})
	if got := told(t, again, "ready"); !strings.HasPrefix(got, "reset, row") || !strings.Contains(got, "hidden") {
		t.Errorf("ann has joined the attic while she was away and is told %s", got)
	}
}

// TestChangedPolicies changes the policies themselves, and the roles that they are for.
func TestChangedPolicies(t *testing.T) {
	t.Parallel()
	c := newChat(t, Options{Progress: time.Hour})
	c.setRole(rights.Role{Name: "ann", CanLogin: true})
	c.setRole(rights.Role{Name: "staff"})
	c.say(1, "lobby", "old")
	ann := c.subscribe(as(testContext(t), "ann"), Request{SQL: "SELECT id, body FROM messages", Snapshot: true})
	if got := told(t, ann, "ready"); got != "ready" {
		t.Errorf("ann is no member and is told %s", got)
	}
	for _, step := range []struct {
		what   string
		change func()
		want   string
	}{
		{"a policy for staff", func() {
			c.setPolicy(c.messages, "staff", "true", "staff")
			c.set(catalog.SystemRoleMembers, []datum.Value{datum.TextOf("staff"), datum.TextOf("ann"), datum.TextOf("root"), datum.IntOf(datum.TimestampTZ, 0)})
		}, "insert old"},
		{"no longer staff", func() { c.unset(catalog.SystemRoleMembers, datum.TextOf("staff"), datum.TextOf("ann")) }, "delete old"},
		{"no policies", func() {
			c.unset(catalog.SystemPolicies, datum.IntOf(datum.BigInt, int64(c.messages.ID)), datum.TextOf("staff"))
			c.unset(catalog.SystemPolicies, datum.IntOf(datum.BigInt, int64(c.messages.ID)), datum.TextOf("members"))
		}, "insert old"},
	} {
		step.change()
		if got := told(t, ann, "progress"); got != step.want {
			t.Errorf("%s: ann is told %s, want %s", step.what, got, step.want)
		}
	}
}

// TestPolicyModel lets ann follow all messages while random ones are written, moved and removed, and
// she enters and leaves rooms. What she has in the end is what she may see, no row comes twice or goes
// twice, and nothing of the room that she never enters is told.
func TestPolicyModel(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	random := seed.Rand(t)
	for range seed.Count(t, 4) {
		c := newChat(t, Options{Progress: 10 * time.Millisecond, BufferBytes: 1 << (8 + random.IntN(8))})
		if random.IntN(2) == 0 {
			c.indexRooms()
		}
		s := c.subscribe(as(testContext(t), "ann"), Request{SQL: "SELECT id, room, body FROM messages", Snapshot: true})
		rooms := []string{"lobby", "attic", "cellar", "secret"}
		messages, joined := map[int]string{}, map[string]bool{}
		var want sync.Map // the model when the writer is done
		var writer sync.WaitGroup
		writer.Go(func() {
			for i := range 300 {
				id, room := random.IntN(20), rooms[random.IntN(4)]
				switch n := random.IntN(10); {
				case n == 0 && room != "secret":
					if joined[room] = !joined[room]; joined[room] {
						c.join("ann", room)
					} else {
						c.leave("ann", room)
					}
				case n == 1:
					c.write(c.remove(c.messages, id))
					delete(messages, id)
				default:
					messages[id] = fmt.Sprintf("%s %d", room, i)
					c.say(id, room, messages[id])
				}
			}
			// the last event comes behind the model, which it is compared with
			joined["lobby"], messages[100] = true, "lobby end"
			seen := map[int]string{}
			for id, body := range messages {
				if joined[strings.Fields(body)[0]] {
					seen[id] = body
				}
			}
			want.Store("seen", seen)
			c.join("ann", "lobby")
			c.say(100, "lobby", "lobby end")
		})
		has := map[int]string{}
		s.SetDirectSink(sinkFunc(func(d *event.Delivery) bool {
			if _, done := want.Load("seen"); done || len(d.Events)%2 == 0 {
				return false
			}
			for _, e := range d.Events {
				applyMessage(t, has, e)
			}
			return true
		}))
		for {
			patient, stop := context.WithTimeout(testContext(t), time.Minute)
			d, err := s.Next(patient)
			stop()
			if err != nil {
				seen, _ := want.Load("seen")
				t.Fatalf("%v: ann has\n%v, and should have\n%v", err, has, seen)
			}
			for _, e := range d.Events {
				applyMessage(t, has, e)
			}
			if seen, done := want.Load("seen"); done && maps.Equal(has, seen.(map[int]string)) {
				break
			}
		}
		writer.Wait() // the last event may come before the answer to its write
		s.Close()
	}
}

// applyMessage brings the messages that a subscriber has up to date.
func applyMessage(t *testing.T, has map[int]string, e event.Event) {
	t.Helper()
	type message struct {
		ID   int
		Body string
	}
	var data struct{ Row, Old, New message }
	if err := json.Unmarshal(e.Data, &data); err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(e.Data), "secret") {
		t.Fatalf("%s tells a secret: %s", e.Type, e.Data)
	}
	row := data.Row
	before, had := has[row.ID]
	switch e.Type {
	case event.Reset:
		clear(has)
	case event.InitialRow, event.Inserted:
		if had {
			t.Fatalf("%s of a row that is there: %s", e.Type, e.Data)
		}
		has[row.ID] = row.Body
	case event.Updated:
		if has[data.Old.ID] != data.Old.Body {
			t.Fatalf("update of %q: %s", has[data.Old.ID], e.Data)
		}
		has[data.New.ID] = data.New.Body
	case event.Deleted:
		if !had || before != row.Body {
			t.Fatalf("delete of %q: %s", before, e.Data)
		}
		delete(has, row.ID)
	case event.Subscribed, event.Ready, event.Progress, event.Failed:
	}
}
