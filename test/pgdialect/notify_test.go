package pgdialect

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
)

func TestListenerSkipsOnlyOtherChannels(t *testing.T) {
	url := startKalam(t)
	config, err := pgconn.ParseConfig(url)
	must(t, err)
	var got []string
	config.OnNotification = func(_ *pgconn.PgConn, n *pgconn.Notification) { got = append(got, n.Payload) }
	listener, err := pgconn.ConnectConfig(t.Context(), config)
	must(t, err)
	defer listener.Close(context.WithoutCancel(t.Context()))
	sender := connect(t, url)
	expect(t, sender, "LISTEN unused", "[]")
	expect(t, listener, "LISTEN a; LISTEN b; LISTEN other; UNLISTEN other", "[]")
	expect(t, sender, `SELECT count(CASE WHEN i % 1000 = 0 THEN pg_notify('a', i::text) ELSE pg_notify('c' || i % 3, lpad(i::text, 300)) END)
		FROM generate_series(1, 2500) i`, "[[2500]]")
	expect(t, sender, "NOTIFY other; NOTIFY b, 'end'", "[]")
	for !slices.Contains(got, "end") {
		must(t, listener.WaitForNotification(t.Context()))
	}
	if fmt.Sprint(got) != "[1000 2000 end]" {
		t.Errorf("the listener has received %q", got)
	}
}
