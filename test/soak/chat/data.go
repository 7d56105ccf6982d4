package chat

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/link"
)

// Room r has the users 2r to 2r+9, so each user is in five rooms.
const (
	roomSize     = 10
	usersPerRoom = 2
)

const (
	activity = `CREATE MATERIALIZED VIEW activity AS
		SELECT room, count(*) AS messages, sum(length(body)) AS characters FROM messages GROUP BY room`
	// people takes the numbers of users and rooms.
	people = `INSERT INTO profiles SELECT 'u' || i, 'User ' || i FROM range(%[1]d) r(i);
		INSERT INTO rooms SELECT 'room ' || i, 'u' || 2 * i FROM range(%[2]d) r(i);
		INSERT INTO members (member, room) SELECT 'u' || (2 * i + j) %% %[1]d, 'room ' || i FROM range(%[2]d) r(i), range(10) m(j)`
	// history takes the same, and a range of messages. Their bodies have 32 to 96 characters.
	history = `INSERT INTO messages (room, author, body)
		SELECT 'room ' || i %% %[2]d, 'u' || (2 * (i %% %[2]d) + i // %[2]d %% 10) %% %[1]d, repeat(md5(i::TEXT), 1 + (i %% 3)::INTEGER)
		FROM range(%[3]d, %[4]d) r(i)`
	historyBatch = 20_000
)

func (r *run) load(ctx context.Context) error {
	schema, err := os.ReadFile(r.Schema)
	if err != nil {
		return err
	}
	rooms := r.Users / usersPerRoom
	statements := []string{string(schema), activity, fmt.Sprintf(people, r.Users, rooms)}
	for first := 0; first < r.Messages; first += historyBatch {
		statements = append(statements, fmt.Sprintf(history, r.Users, rooms, first, min(first+historyBatch, r.Messages)))
	}
	for _, sql := range statements {
		if err := r.exec(ctx, sql); err != nil {
			return err
		}
	}
	for i := range r.Users {
		results, err := r.admin.Exec(ctx, fmt.Sprintf("CREATE USER u%[1]d IN ROLE member; CREATE TOKEN 'page' FOR u%[1]d", i))
		if err != nil {
			return err
		}
		var token string
		if err := json.Unmarshal(results[1].Rows[0][0], &token); err != nil {
			return err
		}
		// All members of every fifth room have it open.
		u := &user{run: r, name: fmt.Sprint("u", i), room: fmt.Sprint("room ", i/roomSize*roomSize/usersPerRoom)}
		if u.client, err = link.New(r.URLs[i%len(r.URLs)], link.Token(token), link.Patience(patience), link.OnRetry(func(error) {})); err != nil {
			return err
		}
		r.users = append(r.users, u)
	}
	return nil
}

// comparisons return true on a node whose table and views have $1 messages.
var comparisons = []string{
	`SELECT count(*) = $1 FROM messages`,
	`SELECT sum(last) = $1 FROM (SELECT max(number) AS last FROM messages GROUP BY room)`,
	`SELECT sum(messages) = $1 AND sum(characters) = (SELECT sum(length(body)) FROM messages) FROM activity`,
	`SELECT sum(messages) = $1 FROM authors JOIN (SELECT author, count(*) AS messages FROM messages GROUP BY author) USING (author, messages)`,
}

// check compares the nodes, the consumer and the pages with the acknowledged messages.
func (r *run) check(ctx context.Context) error {
	total := int64(r.Messages) + r.sent.Load()
	if r.sent.Load() == 0 {
		return errors.New("no message was sent")
	}
	for _, address := range r.URLs {
		client, err := link.New(address, link.Timeout(patience))
		if err != nil {
			return err
		}
		for _, sql := range comparisons {
			results, err := client.Exec(ctx, sql, link.Params(total), link.AtLeast("latest"))
			if err != nil {
				return err
			} else if string(results[0].Rows[0][0]) != "true" {
				return fmt.Errorf("%s is false for %d messages at %s", sql, total, address)
			}
		}
	}
	if err := r.consumer.await(ctx, total); err != nil {
		return err
	}
	for _, u := range r.users {
		if err := eventually(ctx, func() error { return u.check(ctx) }); err != nil {
			return fmt.Errorf("the page of %s: %w", u.name, err)
		}
	}
	fmt.Fprintf(r.Out, "%d messages were sent. The table, the views, the topic and %d pages have them all.\n", r.sent.Load(), len(r.users))
	return nil
}

// eventually repeats f until it succeeds, or returns its last error.
func eventually(ctx context.Context, f func() error) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for {
		if err := f(); err == nil || !clock.Sleep(ctx, 100*time.Millisecond) {
			return err
		}
	}
}
