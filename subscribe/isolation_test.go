package subscribe

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/materializer/catalog"
)

// isolationQueries are about rows of which those of bob's make the expressions fail.
var isolationQueries = []string{
	"SELECT * FROM notes",
	"SELECT id FROM notes WHERE n + 9223372036854775000 > 0",
	"SELECT id, body FROM notes WHERE CAST(body AS BIGINT) > 2",
	"SELECT * FROM messages",
	"SELECT id, body FROM messages WHERE CAST(body AS BIGINT) > 2",
	"SELECT id FROM messages WHERE room <> 'attic' OR CAST(body AS BIGINT) > 2",
	"SELECT id FROM messages WHERE NOT (body LIKE 'x%')",
}

// TestIsolationOfEvents follows the same rows of ann's on two servers that differ in what bob writes
// there. The events must be the same, but for offsets and times: these count the writes of everybody.
func TestIsolationOfEvents(t *testing.T) {
	t.Parallel()
	var told [2][]string
	for world := range told {
		told[world] = eventsBesideBob(t, world)
	}
	for i, sql := range isolationQueries {
		if told[0][i] != told[1][i] {
			t.Errorf("what ann is told depends on what bob writes:\n%s\n%s\n%s", sql, told[0][i], told[1][i])
		}
		if strings.Contains(told[0][i], "xyzzy") || !strings.Contains(told[0][i], `"id":103`) {
			t.Errorf("%s tells\n%s", sql, told[0][i])
		}
	}
}

// eventsBesideBob returns what each query tells ann in a world.
func eventsBesideBob(t *testing.T, world int) []string {
	t.Helper()
	c := newChat(t, Options{Progress: time.Hour})
	notes := c.create("notes", catalog.User, 2, 1, "id BIGINT", "n BIGINT", "body TEXT")
	c.join("ann", "lobby")
	c.join("bob", "attic")
	// write lets ann write rows from one id on, and bob between them.
	write := func(from, n int) {
		for i := range 6 {
			id, body := from+i, strconv.Itoa(n+i)
			c.write(c.put(notes, "ann", id, n+i, body))
			c.say(id, "lobby", body)
			for j := range 1 + 2*world {
				id := 1000 + 10*i + j
				c.write(c.put(notes, "bob", i+j, 9223372036854775807-id, "xyzzy"))
				c.say(id, "attic", "xyzzy"+strconv.Itoa(n))
				if j == 1 {
					c.write(c.remove(notes, "bob", i+j), c.remove(c.messages, id))
				}
			}
		}
	}
	write(1, 1)
	all, told := make([]*Subscription, len(isolationQueries)), make([]string, len(isolationQueries))
	for i, sql := range isolationQueries {
		all[i] = c.subscribe(as(testContext(t), "ann"), Request{SQL: sql, Snapshot: true})
		told[i] = isolatedEvents(until(t, all[i], isReady))
	}
	for phase, from := range []int{11, 1, 21} { // new rows, changed ones, new ones
		write(from, 10*(phase+2))
		last := 101 + phase
		c.write(c.put(notes, "ann", last, 100, "100"))
		c.say(last, "lobby", "100")
		for i, s := range all {
			told[i] += isolatedEvents(until(t, s, func(e received) bool { return strings.Contains(e.Data, fmt.Sprintf(`"id":%d`, last)) }))
		}
	}
	return told
}

var offsetOfEvent = regexp.MustCompile(`"offset":\d+`)

// isolatedEvents prints events in an order that does not depend on partitions.
func isolatedEvents(events []received) string {
	lines := transcript(events)
	slices.Sort(lines)
	return offsetOfEvent.ReplaceAllString(strings.Join(lines, "\n"), `"offset":N`) + "\n"
}
