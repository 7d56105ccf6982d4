package link

import (
	"context"
	"encoding/json"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// TestTokensAreRenewed follows a live query for longer than any of its tokens is valid.
func TestTokensAreRenewed(t *testing.T) {
	suite.Long(t)
	root := shared(t)
	table := newTable(t, root, "(id BIGINT PRIMARY KEY)")
	_, err := root.Exec(within(t), `GRANT SUBSCRIBE ON `+table+` TO authenticated`)
	must(t, err)
	var calls atomic.Int32
	guest := shared(t, TokenFrom(func(ctx context.Context) (string, error) {
		calls.Add(1)
		body, err := json.Marshal(wire.TokenRequest{User: "guest", TTLSeconds: 8})
		must(t, err)
		var reply wire.TokenReply
		err = root.call(ctx, &root.defaults, request{method: http.MethodPost, path: "/v1/auth/token", body: body}, &reply)
		return reply.Token, err
	}))
	next := int64(0)
	for event, err := range guest.Subscribe(within(t), "SELECT id FROM "+table).Events() {
		must(t, err)
		switch e := event.(type) {
		case *Ready:
		case *Insert:
			type row struct {
				ID int64 `json:"id"`
			}
			if got := rowsOf[row](t, e.Data); len(got) != 1 || got[0].ID != next {
				t.Fatalf("got %v, want %d", got, next)
			}
			next++
		default:
			continue
		}
		if calls.Load() > 3 {
			return
		}
		must(t, wait(within(t), 50*time.Millisecond)) // the load need not be higher
		_, err := root.Table(table).Insert(within(t), map[string]int64{"id": next})
		must(t, err)
	}
}
