package load

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/tmaxmax/go-sse"

	"kalamlog.dev/kalam/test/chaos/history"
)

// reader follows a live query. Its connection is closed every few seconds, and it resumes on
// another node.
type reader struct {
	load   *Load
	trail  *history.Trail
	rnd    *rand.Rand
	node   int
	start  string // cursor of the first connection
	cutMax time.Duration

	mu      sync.Mutex
	session int
	cursor  string          // ID of the last event
	next    map[int32]int64 // offset after the last one received, by partition
	ready   bool            // all initial rows were received
}

// startReaders starts all readers.
func (l *Load) startReaders(ctx context.Context) {
	tail := l.newReader("tail", history.Tail, history.Events)
	tail.start = "0"
	l.follow(ctx, tail)
	l.follow(ctx, l.newReader("folded", history.Folded, history.Registers))
	l.follow(ctx, l.newReader("counters", history.Folded, history.Counters))
	l.follow(ctx, l.newReader("snapshot", history.Snapshot, history.Events))
	for i, t := range l.targets {
		r := l.newTopicReader(fmt.Sprintf("topic%d", t.ID), i, []string{history.Events, history.Registers, history.Counters}[i%3])
		l.topics = append(l.topics, r)
		l.reading.Go(func() { r.run(ctx) })
	}
	for i, topic := range Topics() {
		r := l.newCommittedReader(i, topic)
		l.committed = append(l.committed, r)
		l.reading.Go(func() { r.run(ctx) })
	}
	l.reading.Go(func() { l.branches(ctx, tail) })
}

func (l *Load) newReader(name string, how history.Reader, table string) *reader {
	r := &reader{load: l, rnd: l.random(name), next: map[int32]int64{}, cutMax: 6 * time.Second}
	r.trail = &history.Trail{Name: name, How: how, Table: table}
	r.node = r.rnd.IntN(len(l.targets))
	return r
}

func (l *Load) follow(ctx context.Context, r *reader) {
	l.options.Recorder.Start(r.trail)
	l.board.mu.Lock()
	l.readers = append(l.readers, r)
	l.board.mu.Unlock()
	l.reading.Go(func() { r.run(ctx) })
}

// maxBranches is the maximum number of readers that start at another reader's cursor.
const maxBranches = 3

// branches starts readers at random cursors of the tail reader.
func (l *Load) branches(ctx context.Context, tail *reader) {
	rnd := l.random("branches")
	for i := range maxBranches {
		pause(ctx, time.Duration(2000+rnd.IntN(4000))*time.Millisecond)
		select {
		case <-ctx.Done():
			return
		case <-l.calm:
			return
		default:
		}
		r := l.newReader(fmt.Sprintf("branch%d", i+1), history.Branch, tail.trail.Table)
		tail.mu.Lock()
		r.start, r.trail.Starts = tail.cursor, maps.Clone(tail.next)
		tail.mu.Unlock()
		if r.start != "" {
			l.follow(ctx, r)
		}
	}
}

// run reconnects repeatedly until ctx is done.
func (r *reader) run(ctx context.Context) {
	for ctx.Err() == nil {
		if err := r.connection(ctx); err != nil && ctx.Err() == nil {
			pause(ctx, 100*time.Millisecond)
		}
		r.node = (r.node + 1 + r.rnd.IntN(2)) % len(r.load.targets)
	}
}

// connection reads events from one connection until it closes.
func (r *reader) connection(ctx context.Context) error {
	ctx, cancel := r.cutter(ctx)
	defer cancel()
	t := r.load.targets[r.node]
	req, resume, err := r.request(ctx, t)
	if err != nil {
		return err
	}
	res, err := t.client.HTTP.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return fmt.Errorf("subscribe: %s", res.Status)
	}
	r.open(t.ID, resume)
	for e, err := range sse.Read(res.Body, nil) {
		if err == nil {
			err = r.take(t.ID, &e)
		}
		if err != nil {
			r.see(history.Seen{Node: t.ID, Kind: history.Broken, Error: err.Error()})
			return err
		}
	}
	r.see(history.Seen{Node: t.ID, Kind: history.Broken})
	return nil
}

// cutter returns a context that is cancelled at a random time, unless readers are no longer being
// disconnected.
func (r *reader) cutter(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	after := time.Duration(r.rnd.Int64N(int64(r.cutMax))) + 200*time.Millisecond
	go func() {
		select {
		case <-ctx.Done():
		case <-r.load.calm:
		case <-time.After(after):
			cancel()
		}
	}()
	return ctx, cancel
}

func (r *reader) request(ctx context.Context, t *target) (req *http.Request, resume string, err error) {
	column := "v"
	if r.trail.Table == history.Counters {
		column = "n"
	}
	query := url.Values{"sql": {fmt.Sprintf("SELECT id, %s FROM %s", column, r.load.table(r.trail.Table))}}
	switch r.trail.How {
	case history.Tail, history.Branch:
		query.Set("from", r.start)
		query.Set("snapshot", "false")
	case history.Folded, history.Snapshot, history.Topic, history.Committed:
		query.Set("at_least", r.load.board.read())
	}
	if req, err = http.NewRequestWithContext(ctx, http.MethodGet, t.URL+"/v1/subscribe?"+query.Encode(), nil); err != nil {
		return nil, "", err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.cursor != "" && r.trail.How != history.Snapshot {
		req.Header.Set("Last-Event-ID", r.cursor)
		return req, r.cursor, nil
	}
	return req, "", nil
}

// open records a new connection. Without a cursor, the reader starts from the beginning.
func (r *reader) open(node int, resume string) {
	r.mu.Lock()
	r.session++
	if resume == "" {
		r.ready = false
		clear(r.next)
		maps.Copy(r.next, r.trail.Starts) // earlier offsets are not sent
	}
	r.mu.Unlock()
	r.see(history.Seen{Node: node, Kind: history.Opened, Cursor: resume})
}

func (r *reader) see(s history.Seen) {
	s.Session = r.session
	r.load.options.Recorder.See(r.trail, s)
}

// event is the payload of every event.
type event struct {
	Row, New, Old map[string]any
	Partition     int32
	Offset        int64
	Position      string
	Reason        string
	Error         struct{ Code, Message string }
}

// take records an event. For an error event, it returns the error.
func (r *reader) take(node int, e *sse.Event) error {
	var p event
	if err := json.Unmarshal([]byte(e.Data), &p); err != nil {
		return fmt.Errorf("event %s %q: %w", e.Type, e.Data, err)
	}
	s := history.Seen{Node: node, Partition: p.Partition, Offset: p.Offset, Cursor: e.LastEventID}
	switch e.Type {
	case "row":
		s.Kind = history.Row
		s.Key, s.Value = cells(p.Row)
	case "insert":
		s.Kind = history.Changed
		s.Key, s.Value = cells(p.Row)
	case "update":
		s.Kind = history.Changed
		s.Key, s.Value = cells(p.New)
	case "delete":
		s.Kind = history.Deleted
		s.Key, _ = cells(p.Row)
	case "ready":
		s.Kind, s.Cursor = history.Ready, p.Position
	case "progress":
		s.Kind, s.Cursor = history.Progress, p.Position
	case "reset":
		s.Kind, s.Error = history.Reset, p.Reason
	case "error":
		return fmt.Errorf("%s: %s", p.Error.Code, p.Error.Message)
	default:
		return nil
	}
	r.see(s)
	r.mu.Lock()
	defer r.mu.Unlock()
	if e.LastEventID != "" {
		r.cursor = e.LastEventID
	}
	r.ready = r.ready || s.Kind == history.Ready
	if s.Kind == history.Row || s.Kind == history.Changed || s.Kind == history.Deleted {
		r.next[s.Partition] = max(r.next[s.Partition], s.Offset+1)
	}
	return nil
}

// cells returns the key of a row, and its other column as text.
func cells(row map[string]any) (key, value string) {
	for name, v := range row {
		switch text := fmt.Sprint(v); name {
		case "id":
			key = text
		default:
			value = text
		}
	}
	return key, value
}

// reached reports whether the reader has received its initial rows and all changes before the end
// offsets.
func (r *reader) reached(ends map[int32]int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.ready {
		return false
	}
	for p, end := range ends {
		if r.next[p] < end {
			return false
		}
	}
	return true
}

func (l *Load) caughtUp(ends map[string]map[int32]int64) bool {
	l.board.mu.Lock()
	defer l.board.mu.Unlock()
	for _, r := range l.readers {
		if !r.reached(ends[r.trail.Table]) {
			return false
		}
	}
	for _, t := range l.topics {
		if !t.reached(ends[t.trail.Table]) {
			return false
		}
	}
	for _, r := range l.committed {
		if !r.counted(l.made[r.trail.Table]) {
			return false
		}
	}
	return true
}
