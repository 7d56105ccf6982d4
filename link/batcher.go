package link

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/tidwall/gjson"
)

// Limits of a batch. The server stores up to 1,000 rows and 1 MiB atomically.
const (
	maxBatchRows  = 1000
	maxBatchBytes = 256 << 10
)

// batcher sends the rows of all writers of one table and user. A batch is a single insert, because
// the server's cost is mostly for each commit and idempotency key. One batch is sent at a time.
//
// A refused batch stores nothing. It is bisected until the refused row is sent alone, so that the
// rows before it and those of other writers are stored.
type batcher struct {
	client   *Client
	settings settings
	path     string

	mu       sync.Mutex
	queue    []queuedRow
	due      time.Time   // when the queue is sent; zero while it is empty
	timer    *time.Timer // fires at due unless running is set
	running  bool        // a goroutine is in run
	batch    []queuedRow // being sent
	cancel   func()      // ends the request of batch
	suspects int         // a refused row is among this many at the start of the queue
	// key is the next idempotency key. It outlasts a refusal, so that a delayed attempt of the refused
	// batch cannot be applied in addition to its parts.
	key string
}

type queuedRow struct {
	writer *Writer
	text   []byte
}

func newBatcher(c *Client, s *settings, path string) *batcher {
	return &batcher{client: c, settings: *s, path: path, key: s.key}
}

func (b *batcher) addLocked(w *Writer, text []byte) {
	b.queue = append(b.queue, queuedRow{w, text})
	if len(b.queue) >= maxBatchRows {
		b.sendByLocked(now())
	} else {
		b.sendByLocked(now().Add(w.linger))
	}
}

// sendByLocked has the queue sent at the time due, or sooner.
func (b *batcher) sendByLocked(due time.Time) {
	if b.due.IsZero() || due.Before(b.due) {
		b.due = due
		b.scheduleLocked()
	}
}

func (b *batcher) scheduleLocked() {
	if b.timer != nil {
		b.timer.Stop()
	}
	if len(b.queue) == 0 {
		b.due = time.Time{}
	} else if !b.running {
		b.timer = time.AfterFunc(b.due.Sub(now()), b.run)
	}
}

// run sends batches for as long as rows are due.
func (b *batcher) run() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.running {
		return
	}
	b.running = true
	for len(b.queue) > 0 && !b.due.After(now()) {
		ctx, cancel := context.WithCancel(context.Background())
		b.cancel = cancel
		body, key := b.takeLocked(), b.key
		b.mu.Unlock()
		var sent delivery
		position, err := b.send(ctx, key, body, &sent)
		expired := err != nil && ctx.Err() == nil && (mayPass(err) || b.settings.tokens.areLate(err))
		cancel()
		b.mu.Lock()
		b.settleLocked(position, err, sent.possible, expired)
	}
	b.running = false
	b.scheduleLocked()
}

// takeLocked moves the first rows of the queue to the batch, and returns them as a JSON array.
func (b *batcher) takeLocked() []byte {
	limit := min(len(b.queue), cmp.Or((b.suspects+1)/2, maxBatchRows))
	var body []byte
	n := 0
	for ; n < limit && (n == 0 || len(body)+len(b.queue[n].text) <= maxBatchBytes); n++ {
		body = append(append(body, ','), b.queue[n].text...)
		b.queue[n].writer.sent++
	}
	b.batch, b.queue = b.queue[:n], b.queue[n:]
	if len(b.queue) == 0 {
		b.queue, b.due = nil, time.Time{}
	}
	body[0] = '['
	return append(body, ']')
}

func (b *batcher) send(ctx context.Context, key string, body []byte, sent *delivery) (position string, err error) {
	s := b.settings
	s.key = key
	r := &request{method: http.MethodPost, path: b.path, key: key, body: body, delivery: sent}
	err = b.client.again(ctx, &s, r, func(ctx context.Context) error {
		reply, err := b.client.ask(ctx, &s, *r)
		// Decoding the whole reply would include the generated values of each row.
		if position = gjson.GetBytes(reply, "position").Str; err == nil && position == "" {
			return errForeign
		}
		return err
	})
	b.client.seen.add(position)
	return position, err
}

// settleLocked passes the outcome of the batch to its writers. If patience has expired, it also stops
// those of the queue, which have waited through the same outage.
func (b *batcher) settleLocked(position string, err error, delivered, expired bool) {
	batch := b.batch
	b.batch = nil
	refusal, _ := errors.AsType[*Error](err)
	if isConclusive(refusal) {
		b.refuseLocked(batch, err)
		return
	}
	b.key, b.suspects = rand.Text(), max(b.suspects-len(batch), 0)
	if err == nil || refusal != nil && refusal.Code == "already_applied" {
		for _, row := range batch {
			w := row.writer
			w.sent--
			w.stored++
			w.buffered -= len(row.text)
			w.position = cmp.Or(position, w.position)
			w.notifyLocked()
		}
		return
	}
	if !delivered {
		for _, row := range batch {
			row.writer.sent--
		}
	}
	mismatch := refusal != nil && refusal.Code == "idempotency_mismatch" // a refused batch was applied after all
	if mismatch {
		for _, row := range b.queue {
			row.writer.sent++
		}
	}
	if mismatch || expired {
		batch = slices.Concat(batch, b.queue)
	}
	for _, row := range batch {
		b.stopLocked(row.writer, err)
	}
}

// refuseLocked returns a refused batch to the queue, or stops the writer of its only row.
func (b *batcher) refuseLocked(batch []queuedRow, err error) {
	for _, row := range batch {
		row.writer.sent--
	}
	// After a single row, the next is also sent alone, because a missing table refuses them all.
	if b.suspects = len(batch); len(batch) == 1 {
		b.stopLocked(batch[0].writer, err)
		return
	}
	b.queue = slices.DeleteFunc(slices.Concat(batch, b.queue), queuedRow.isStopped)
	b.due = now()
}

// stopLocked ends w with a cause and discards its queued rows, unless it has ended already.
func (b *batcher) stopLocked(w *Writer, cause error) {
	if w.err != nil || w.closed && w.stored == w.appended {
		return
	}
	w.err = &WriterError{Stored: w.stored, Uncertain: w.sent, Err: cause}
	w.notifyLocked()
	b.queue = slices.DeleteFunc(b.queue, queuedRow.isStopped)
	b.scheduleLocked()
	if len(b.batch) > 0 && !slices.ContainsFunc(b.batch, func(r queuedRow) bool { return !r.isStopped() }) {
		b.cancel()
	}
}

func (r queuedRow) isStopped() bool { return r.writer.err != nil }

// isConclusive reports whether a refusal proves that no attempt has stored the batch.
func isConclusive(refusal *Error) bool {
	if refusal == nil || mayPass(refusal) {
		return false
	}
	switch refusal.Code {
	case "already_applied", "idempotency_mismatch", "unauthorized":
		return false
	case "http_status":
		return refusal.Status == http.StatusRequestEntityTooLarge
	}
	return refusal.Status < http.StatusInternalServerError
}
