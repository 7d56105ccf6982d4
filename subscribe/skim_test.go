package subscribe

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"kalamlog.dev/kalam/subscribe/event"
)

// Subscribers resume at different events of a long backlog, also within entries. Each must get the events that
// one who stayed has received.
func TestCrowdResumesInABacklog(t *testing.T) {
	r := newSQLRig(t, Options{})
	r.sql("CREATE TABLE tokens (id INT PRIMARY KEY, stream INT, text TEXT) WITH (partitions = 3)")
	queries := []string{
		"SELECT id, text FROM tokens WHERE stream = 7", "SELECT id, text FROM tokens WHERE stream IN (1, 2, 7) AND text <> 'x'",
		"SELECT text FROM tokens WHERE stream < 90",
	}
	var stayed []*Subscription
	for _, sql := range queries {
		stayed = append(stayed, r.subscribe(testContext(t), Request{SQL: sql}))
	}
	for i := range 5 {
		r.sql("INSERT INTO tokens SELECT i, i %% 100, 'a' FROM range(%d, %d) r(i)", i*1500, (i+1)*1500)
		r.sql("UPDATE tokens SET stream = stream + 1, text = 'b' WHERE id %% 70 = %d; DELETE FROM tokens WHERE id %% 300 = 7", i)
	}
	r.sql("ALTER TABLE tokens ADD COLUMN other INT; INSERT INTO tokens VALUES (-1, 7, 'end', 0)")
	eventsOf := func(s *Subscription) []received {
		all := until(t, s, func(e received) bool { return strings.Contains(e.Data, `"end"`) })
		return slices.DeleteFunc(all, func(e received) bool { return e.Type == event.Subscribed || e.Type == event.Progress })
	}
	var crowd sync.WaitGroup
	for i, s := range stayed {
		want := eventsOf(s)
		for _, skipped := range []int{0, len(want) / 3, len(want) / 2} {
			crowd.Go(func() {
				from := want[skipped].Cursor
				got := eventsOf(r.subscribe(testContext(t), Request{SQL: queries[i], From: &from}))[1:]
				if fmt.Sprint(got) != fmt.Sprint(want[skipped+1:]) {
					t.Errorf("%s from %s: got %d events, want %d", queries[i], from, len(got), len(want)-skipped-1)
				}
			})
		}
	}
	crowd.Wait()
}

// The changes of other rows exceed the memory of a result, but do not prevent it from resuming.
func TestResultResumesBeyondOtherRows(t *testing.T) {
	r := newSQLRig(t, Options{ResultBytes: 64 << 10})
	l := r.list("root", "SELECT id, rank FROM tickets WHERE project = 1 ORDER BY rank DESC, id LIMIT 3")
	from := l.ResumePosition()
	r.sql("INSERT INTO tickets SELECT i, 50, i, 0, 'other' FROM range(100, 5000) r(i)")
	other := r.list("root", l.sql)
	for i := range 10 { // so that the result forgets its version
		r.sql("UPDATE tickets SET rank = %d, project = 1 WHERE id = %d", 100+i, 100+i%4)
		other.sync()
	}
	l.Close()
	l.Subscription = r.subscribe(as(testContext(t), "root"), Request{SQL: l.sql, From: &from})
	if got := l.sync(); got != "subscribed ready delete delete delete insert insert insert" {
		t.Errorf("got %s", got)
	}
	l.equalsSelect("resuming")
}

func TestProgressIsRarerInACrowd(t *testing.T) {
	r := &Registry{options: Options{Progress: 5}}
	for subscriptions, want := range map[int64]int64{0: 5, 2500: 5, 10_000: 20, 1_000_000: 120} {
		if r.count.Store(subscriptions); int64(r.progressInterval()) != want {
			t.Errorf("%d subscriptions: %d, want %d", subscriptions, r.progressInterval(), want)
		}
	}
}
