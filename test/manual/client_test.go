package manual

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"kalamlog.dev/kalam/link"
)

// Message is a row of app.messages.
type Message struct {
	ID   int64
	Room string
	Body string
}

var errEnough = errors.New("all has been seen")

// clientExamples runs the Go client examples in docs/reference/go-client.md.
func (r *reader) clientExamples(t *testing.T) {
	t.Helper()
	if _, err := r.server.SQL(t.Context(), `CREATE SCHEMA app; CREATE TABLE app.messages (id BIGINT PRIMARY KEY, room TEXT, body TEXT)`); err != nil {
		t.Fatal(err)
	}
	client, err := link.New(r.server.URL, link.HTTPClient(r.server.HTTP))
	if err != nil {
		t.Fatal(err)
	}
	if err := writeAndRead(t.Context(), client); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var seen []string
	err = follow(ctx, client, func(what string, rows []Message) error {
		seen = append(seen, fmt.Sprint(what, rows))
		if len(seen) > 3 {
			return errEnough
		}
		_, err := client.Exec(ctx, []string{
			`INSERT INTO app.messages VALUES (2, 'lobby', 'hi')`, `UPDATE app.messages SET body = 'ho' WHERE id = 2`, `DELETE FROM app.messages WHERE id = 2`,
		}[len(seen)-1])
		return err
	})
	want := []string{"add [{1 lobby }]", "add [{2 lobby hi}]", "replace [{2 lobby ho}]", "remove [{2 lobby ho}]"}
	if !errors.Is(err, errEnough) || !slices.Equal(seen, want) {
		t.Errorf("%q, %v", seen, err)
	}
}

func writeAndRead(ctx context.Context, client *link.Client) error {
	reply, err := client.Table("app.messages").Upsert(ctx, []Message{{1, "lobby", "hello"}})
	if err != nil || reply.RowCount != 1 {
		return errors.Join(err, errors.New("the row is not stored"))
	}
	results, err := client.Exec(ctx, "UPDATE app.messages SET body = '' WHERE room = $1", link.Params("lobby"))
	if err != nil || results[0].RowCount != 1 {
		return errors.Join(err, errors.New("the row is not changed"))
	}
	for m, err := range link.Each[Message](client.Query(ctx, "SELECT * FROM app.messages ORDER BY id")) {
		if err != nil || m != (Message{1, "lobby", ""}) {
			return errors.Join(err, errors.New("the row is another"))
		}
	}
	return nil
}

// follow calls told for each event until it returns an error.
func follow(ctx context.Context, client *link.Client, told func(what string, rows []Message) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	tell := func(what string, batch arrow.RecordBatch) {
		rows, err := link.Rows[Message](batch)
		if err == nil {
			err = told(what+" ", rows)
		}
		if err != nil {
			cancel(err)
		}
	}
	add := func(batch arrow.RecordBatch) { tell("add", batch) }
	remove := func(batch arrow.RecordBatch) { tell("remove", batch) }
	replace := func(_, batch arrow.RecordBatch) { tell("replace", batch) }
	start := func() { cancel(errors.New("the rows come again")) }
	for event, err := range client.Subscribe(ctx, "SELECT * FROM app.messages WHERE room = $1", link.Params("lobby")).Events() {
		if err != nil {
			return err
		}
		switch e := event.(type) {
		case *link.Initial:
			add(e.Data) // an Arrow record batch of rows that match now
		case *link.Ready:
			// that was all of them; changes follow
		case *link.Insert:
			add(e.Data)
		case *link.Update:
			replace(e.Old, e.New) // row i of one became row i of the other
		case *link.Delete:
			remove(e.Data)
		case *link.Reset:
			start() // forget the rows: they come again
		}
	}
	return nil
}
