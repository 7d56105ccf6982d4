package subscribe

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/subscribe/event"
)

// TestStreamWithoutGaps subscribes to a stream to which one writer appends consecutive numbers. No
// subscriber may miss one, whenever it starts.
func TestStreamWithoutGaps(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	r := newRig(t, Options{Progress: time.Hour, BufferBytes: 400})
	table := r.create("s", catalog.Stream, 3, 1, "id BIGINT")
	ctx, stop := context.WithCancel(testContext(t))
	var writer, readers sync.WaitGroup
	writer.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			r.write(r.put(table, i))
		}
	})
	for range 6 {
		readers.Go(func() {
			for round := range 60 {
				q := Request{SQL: "SELECT id FROM s", Snapshot: true, LastRows: 1 + round%4*3}
				if err := countUp(ctx, r, q, 20); err != nil {
					t.Errorf("last %d: %v", q.LastRows, err)
				}
			}
		})
	}
	readers.Wait()
	stop()
	writer.Wait()
}

// countUp receives n rows, which must be consecutive numbers.
func countUp(ctx context.Context, r *rig, q Request, n int) error {
	s, err := r.registry.Subscribe(ctx, q)
	if err != nil {
		return err
	}
	defer s.Close()
	for last := -1; n > 0; {
		d, err := s.Next(ctx)
		if err != nil {
			return err
		}
		for _, e := range d.Events {
			if e.Type == event.Failed {
				return fmt.Errorf("%s", e.Data)
			}
			if e.Type != event.InitialRow && e.Type != event.Inserted {
				continue
			}
			var p struct{ Row struct{ ID int } }
			if err := json.Unmarshal(e.Data, &p); err != nil {
				return err
			}
			if last >= 0 && p.Row.ID != last+1 {
				return fmt.Errorf("%s %d follows %d", e.Type, p.Row.ID, last)
			}
			last = p.Row.ID
			n--
		}
	}
	return nil
}

// TestTableWithoutGaps subscribes at random moments under load. Initial rows and the changes after
// them must fit without a gap or an overlap.
func TestTableWithoutGaps(t *testing.T) {
	t.Parallel()
	rnd := seed.Rand(t)
	r := newRig(t, Options{Progress: 5 * time.Millisecond, BufferBytes: 2000})
	table := r.create("t", catalog.Shared, 3, 1, "id BIGINT", "a BIGINT", "b TEXT", "c DOUBLE")
	const keys = 300 // some hundred calls of Next for the initial rows
	var rows []mutation.Mutation
	for id := range keys {
		rows = append(rows, r.put(table, id, id%10, "5", 0.5))
	}
	r.write(rows...)
	writers := startLoad(r, table, rnd, 3, keys)
	ctx := testContext(t)
	var clients []*testClient
	var wg sync.WaitGroup
	for range 8 {
		own := rand.New(rand.NewPCG(rnd.Uint64(), 4))
		for range 25 {
			clients = append(clients, &testClient{query: randomQuery(t, rnd, table), lag: true})
		}
		mine := clients[len(clients)-25:]
		wg.Go(func() {
			for _, c := range mine {
				if c.err = c.connect(ctx, r, own, 5, nil); c.err == nil {
					c.recordState()
				}
			}
		})
	}
	wg.Wait()
	writers.end()
	history := readChanges(t, r, table)
	for _, c := range clients {
		c.check(t, history)
	}
	t.Logf("%d changes, %d subscriptions", len(history.all), len(clients))
}
