package subscribe

import (
	"strconv"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/subscribe/event"
)

// BenchmarkMembers has 10,000 users with a live query each. Ten of them are in each room, and a
// policy shows them the messages of their room alone. An operation is a message until its ten readers
// have it, or a user who enters another room until the messages there have come, and who leaves it
// again. For comparison the first is measured without a policy too: each query names its room.
func BenchmarkMembers(b *testing.B) {
	const users, rooms = 10_000, 1000
	room := func(i int) string { return "room " + strconv.Itoa(i%rooms) }
	user := func(i int) string { return "user " + strconv.Itoa(i) }
	open := func(b *testing.B, limited bool) (chat, []*Subscription) {
		c := newChat(b, Options{Progress: time.Hour})
		c.indexRooms()
		var batch []mutation.Mutation
		for i := range users {
			if batch = append(batch, c.put(c.members, user(i), room(i))); len(batch) == 1000 {
				c.write(batch...)
				batch = nil
			}
		}
		for i := range rooms {
			batch = append(batch, c.put(c.messages, i, room(i), "old"))
		}
		c.write(batch...)
		before := heapBytes()
		all := make([]*Subscription, users)
		for i := range all {
			if limited {
				all[i] = c.subscribe(identity.NewContext(testContext(b), identity.Caller{Name: user(i), Login: identity.Login{Foreign: true}}), Request{SQL: "SELECT id, body FROM messages"})
			} else {
				all[i] = c.subscribe(testContext(b), Request{SQL: "SELECT id, body FROM messages WHERE room = '" + room(i) + "'"})
			}
			until(b, all[i], isReady)
		}
		b.ReportMetric(float64(heapBytes()-before)/users, "bytes/subscription")
		return c, all
	}
	for name, limited := range map[string]bool{"message": true, "message without a policy": false} {
		b.Run(name, func(b *testing.B) {
			c, all := open(b, limited)
			for i := 0; b.Loop(); i++ {
				c.say(i%rooms, room(i), "text "+strconv.Itoa(i))
				for u := i % rooms; u < users; u += rooms {
					until(b, all[u], func(e received) bool { return e.Type == event.Updated })
				}
			}
		})
	}
	b.Run("membership", func(b *testing.B) {
		c, all := open(b, true)
		for i := 0; b.Loop(); i++ {
			u := i % users
			c.join(user(u), room(u+1))
			until(b, all[u], isProgress)
			c.leave(user(u), room(u+1))
			until(b, all[u], isProgress)
		}
	})
}

func isProgress(e received) bool { return e.Type == event.Progress }
