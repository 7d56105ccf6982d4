package chat

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/link"
)

// These are the statements of examples/chat/public/app.js.
const (
	inbox = `SELECT room, name, (SELECT max(number) FROM messages WHERE room = m.room) - seen AS unread,
  (SELECT string_agg(member, ', ' ORDER BY member) FROM members WHERE room = m.room AND member <> id) AS members,
  (SELECT string_agg(author || ' is typing…', ' ' ORDER BY author) FROM typing WHERE room = m.room AND author <> id) AS typing
  FROM members m JOIN profiles ON id = member WHERE member = current_user_id() ORDER BY room`
	timeline = `SELECT number, author, name, body FROM messages LEFT JOIN profiles ON id = author
    WHERE room = $1 ORDER BY number DESC LIMIT 31`
	markRead = `UPDATE members SET seen = $2 WHERE member = current_user_id() AND room = $1 AND seen < $2`
)

// user has one room open, writes to it, and marks its messages as read.
type user struct {
	*run
	name, room      string
	client          *link.Client
	inbox, timeline *list
}

// A new message begins with the time at which it was sent.
const sentPrefix = "sent at "

func sentAt(body string) (time.Time, bool) {
	rest, _ := strings.CutPrefix(body, sentPrefix)
	digits, _, isNew := strings.Cut(rest, ":")
	micros, err := strconv.ParseInt(digits, 10, 64)
	return time.UnixMicro(micros), isNew && err == nil
}

func (u *user) open(ctx context.Context, readers *errgroup.Group) (err error) {
	if u.inbox, err = openList(ctx, readers, u.client.Subscribe(ctx, inbox), nil); err != nil {
		return err
	}
	var newest float64
	unread := make(chan float64, 1)
	u.timeline, err = openList(ctx, readers, u.client.Subscribe(ctx, timeline, link.Params(u.room)), func(rows []row) {
		seen := newest
		for _, message := range rows {
			number, _ := message["number"].(float64)
			if sent, isNew := sentAt(fmt.Sprint(message["body"])); isNew && number > seen {
				u.times.add("message to page", sent)
			}
			newest = max(newest, number)
		}
		if newest > seen {
			select {
			case <-unread: // an older number
			default:
			}
			unread <- newest
		}
	})
	readers.Go(func() error { return u.markRead(ctx, unread) })
	return err
}

func (u *user) markRead(ctx context.Context, unread <-chan float64) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case number := <-unread:
			began := time.Now()
			if _, err := u.client.Exec(ctx, markRead, link.Params(u.room, int64(number))); err != nil && ctx.Err() == nil {
				return fmt.Errorf("mark a message as read: %w", err)
			}
			u.times.add("mark as read", began)
		}
	}
}

// write sends messages until working is done. It completes the last one, whose outcome would otherwise be unknown.
func (u *user) write(ctx, working context.Context) error {
	for clock.Sleep(working, time.Duration(rand.ExpFloat64()*float64(u.Pause))) {
		if _, err := u.client.Table("keystrokes").Upsert(ctx, row{"room": u.room}); err != nil {
			return fmt.Errorf("send a keystroke: %w", err)
		}
		clock.Sleep(working, min(time.Second, u.Pause/10))
		began := time.Now()
		body := fmt.Sprintf("%s%d: this message has about the length of a sentence", sentPrefix, began.UnixMicro())
		if _, err := u.client.Table("messages").Insert(ctx, row{"room": u.room, "body": body}); err != nil {
			return fmt.Errorf("send a message: %w", err)
		}
		u.times.add("send", began)
		u.sent.Add(1)
	}
	return nil
}

// check compares the page with the results of its queries.
func (u *user) check(ctx context.Context) error {
	if err := u.inbox.compare(ctx, u.client, inbox); err != nil {
		return err
	}
	return u.timeline.compare(ctx, u.client, timeline, u.room)
}
