package subscribe

import (
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/subscribe/event"
)

func TestExpensiveQueriesEndAlone(t *testing.T) {
	r := newRig(t, Options{})
	table := r.create("t", catalog.Shared, 1, 1, "id BIGINT", "body TEXT")
	ctx := testContext(t)
	modest := r.subscribe(ctx, Request{SQL: "SELECT id FROM t"})
	until(t, modest, isReady)
	var expensive []*Subscription
	for _, sql := range []string{
		"SELECT id FROM t WHERE regexp_matches(repeat(body, 300000), '(x?){900}y')",
		"SELECT id FROM t WHERE id > 0" + strings.Repeat(" AND strlen(repeat(body, 500000)) > 0", 20),
		"SELECT repeat(body, 3000000) AS a, repeat(body, 3000000) AS b FROM t",
		"SELECT max(strlen(repeat(body, 30000000))) AS n FROM t",
	} {
		s := r.subscribe(ctx, Request{SQL: sql})
		until(t, s, isReady)
		expensive = append(expensive, s)
	}
	r.write(r.put(table, 1, "x"))
	until(t, modest, func(e received) bool { return e.Type == event.Inserted })
	for i, s := range expensive {
		got := until(t, s, func(e received) bool { return e.Type != event.Progress })
		if last := got[len(got)-1]; last.Type != event.Failed || !strings.Contains(last.Data, string(problem.TooExpensive)) {
			t.Errorf("query %d: got %.200v", i, got)
		}
	}
}

// A query that is too expensive for the feed, but within its own budget, is evaluated by its
// subscribers and loses no event. That is so for a policy too, which must not hide the row.
func TestFeedLeavesExpensiveQueriesToTheirSubscribers(t *testing.T) {
	c := newChat(t, Options{})
	c.setPolicy(c.messages, "members", "strlen(repeat(body, 100000)) > 0")
	modest := c.subscribe(testContext(t), Request{SQL: "SELECT id FROM messages"})
	until(t, modest, isReady)
	for id, s := range []*Subscription{
		c.subscribe(testContext(t), Request{SQL: "SELECT id FROM messages WHERE id = 0 AND strlen(repeat(body, 100000)) > 0"}),
		c.subscribe(as(testContext(t), "ann"), Request{SQL: "SELECT id FROM messages WHERE id = 1"}),
	} {
		until(t, s, isReady)
		c.write(c.put(c.messages, id, "room", "x"))
		until(t, modest, func(e received) bool { return e.Type == event.Inserted })
		if _, attached := s.table.listener.receiver.More(); attached {
			t.Errorf("the feed has evaluated query %d", id)
		}
		until(t, s, func(e received) bool { return e.Type == event.Inserted })
	}
}
