package system

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/test/fixture"
)

// TestNamedLiveQueryThroughKills resumes a consumer by name only, across server kills, including
// during an acknowledgement. The consumer must receive exactly the unacknowledged rows.
func TestNamedLiveQueryThroughKills(t *testing.T) {
	t.Parallel()
	k := newKillRig(t)
	rnd := seed.Rand(t)
	k.start()
	k.sql(`CREATE SCHEMA work; CREATE TABLE work.orders (id BIGINT PRIMARY KEY)`)
	const rounds, batch = 8, 5
	query := `{"name":"mailer","ack":"client","poll":60,"snapshot":false,"sql":"SELECT id FROM work.orders"}`
	next := func() (ids []int, position string) {
		t.Helper()
		var reply wire.PollReply
		if err := ask(fixture.Within(t, fixture.Patience), k.server, "/v1/subscribe", query, nil, &reply); err != nil {
			t.Fatal(err)
		}
		for _, e := range reply.Events {
			var data struct{ Row struct{ ID int } }
			if err := json.Unmarshal(e.Data, &data); err != nil {
				t.Fatal(err)
			}
			if e.Event == "insert" {
				ids = append(ids, data.Row.ID)
			}
		}
		return ids, reply.Position
	}
	ack := func(position string) error {
		return k.server.Call(fixture.Within(t, fixture.Patience), http.MethodPost, "/v1/subscriptions/mailer/ack", "application/json",
			strings.NewReader(`{"position":"`+position+`"}`), nil, nil)
	}
	// The stored position lacks a part of the tag that clients receive, so tags are not compared.
	isStored := func(position string) bool {
		t.Helper()
		var text string
		if err := json.Unmarshal(k.sql(`SELECT position FROM system.live_queries WHERE id = 'mailer'`)[0].Rows[0][0], &text); err != nil {
			t.Fatal(err)
		}
		stored, storedErr := log.ParsePosition(text)
		sent, sentErr := log.ParsePosition(position)
		if err := errors.Join(storedErr, sentErr); err != nil {
			t.Fatal(err)
		}
		return stored.WithTag(0).String() == sent.WithTag(0).String()
	}
	query = strings.Replace(query, `"poll":60`, `"poll":0`, 1)
	next() // creates the named query
	query = `{"name":"mailer","poll":60}`
	written, done := 0, 0 // highest written and acknowledged IDs
	for round := range rounds {
		for range batch {
			written++
			header := http.Header{"Idempotency-Key": {fmt.Sprint("order-", written)}}
			if err := ask(fixture.Within(t, fixture.Patience), k.server, "/v1/tables/work/orders/rows", fmt.Sprintf(`{"id":%d}`, written), header, nil); err != nil {
				t.Fatal(err)
			}
		}
		var position string
		last, first := done, done+1
		for last < written {
			var ids []int
			ids, position = next()
			if len(ids) == 0 || ids[0] != first {
				t.Fatalf("round %d: got %v where %d was due", round, ids, first)
			}
			for i, id := range ids {
				if id != first+i {
					t.Fatalf("round %d: got %v", round, ids)
				}
			}
			last = ids[len(ids)-1]
		}
		switch rnd.IntN(3) {
		case 0: // killed before the acknowledgement
			k.server.Kill()
			k.start()
		case 1:
			if err := ack(position); err != nil {
				t.Fatal(err)
			}
			k.server.Kill()
			k.start()
			if !isStored(position) {
				t.Fatalf("round %d: an acknowledged position is lost", round)
			}
			done = last
		case 2: // killed during the acknowledgement
			outcome := make(chan error, 1)
			go func() { outcome <- ack(position) }()
			k.server.Kill()
			acknowledged := <-outcome == nil
			k.start()
			stored := isStored(position)
			if acknowledged && !stored {
				t.Fatalf("round %d: an acknowledged position is lost", round)
			}
			if stored {
				done = last
			}
		}
	}
	lag := k.sql(`SELECT behind, connected, named FROM system.subscriptions WHERE id = 'mailer'`)[0].Rows[0]
	if got := fmt.Sprintf("%s %s %s", lag[0], lag[1], lag[2]); got != fmt.Sprintf("%d false true", written-done) {
		t.Errorf("after all: %s, %d are due", got, written-done)
	}
	k.sql(`KILL LIVE QUERY 'mailer'`)
	if rows := k.sql(`SELECT id FROM system.live_queries WHERE id = 'mailer'`)[0].Rows; len(rows) != 0 {
		t.Errorf("after it was killed: %s", rows)
	}
}
