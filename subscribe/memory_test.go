package subscribe

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/subscribe/event"
)

// openOrRefuse returns a subscription that is ready, or nil if it is refused for lack of memory.
func openOrRefuse(ctx context.Context, t *testing.T, r *rig, sql string) *Subscription {
	t.Helper()
	s, err := r.registry.Subscribe(ctx, Request{SQL: sql, Snapshot: true})
	if problem.Is(err, problem.Overloaded) {
		return nil
	} else if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	events := until(t, s, func(e received) bool { return isReady(e) || e.Type == event.Failed })
	last := events[len(events)-1]
	if last.Type != event.Failed {
		return s
	}
	if !strings.Contains(last.Data, `"overloaded"`) {
		t.Fatalf("%s: %s", sql, last.Data)
	}
	return nil
}

func TestResultsBeyondTheBudgetAreRefused(t *testing.T) {
	t.Parallel()
	const limit = 4 << 20
	for name, format := range map[string]string{
		"aggregate": "SELECT id, count(*) FROM big WHERE id > -%d GROUP BY id",
		"ordered":   "SELECT id, s FROM big WHERE id > -%d ORDER BY s, id LIMIT 1000",
		"join":      "SELECT b.id, b.s FROM big b JOIN people p ON p.id = b.id %% 4 WHERE b.id > -%d",
	} {
		t.Run(name, func(t *testing.T) {
			b := admission.NewMemoryBudget(nil, limit)
			r := newSQLRig(t, Options{Memory: b})
			r.sql(`CREATE TABLE big (id INT PRIMARY KEY, s TEXT); INSERT INTO big SELECT i, repeat('x', 200) FROM range(1, 801) r(i)`)
			root := identity.NewContext(testContext(t), identity.Root)
			var open []*Subscription
			for len(open) < 100 {
				s := openOrRefuse(root, t, r.rig, fmt.Sprintf(format, len(open)))
				if s == nil {
					break
				}
				open = append(open, s)
			}
			if _, results := b.Used(); len(open) < 3 || results < limit/4 || results > limit*3/4 {
				t.Fatalf("%d results hold %d bytes", len(open), results)
			}
			refused := fmt.Sprintf(format, len(open))
			for who, s := range map[string]*Subscription{
				"a subscriber of an existing result": openOrRefuse(root, t, r.rig, fmt.Sprintf(format, 0)),
				"a small result":                     openOrRefuse(root, t, r.rig, "SELECT count(*) FROM big"),
				"another user":                       openOrRefuse(as(testContext(t), "ann"), t, r.rig, fmt.Sprintf(format, 1000)),
			} {
				if s == nil {
					t.Fatalf("%s is refused", who)
				}
				s.Close()
			}
			r.sql(`INSERT INTO big VALUES (5000, 'a')`)
			until(t, open[0], func(e received) bool { return e.Type == event.Inserted })

			open[1].Close()
			open[2].Close()
			if open[1] = openOrRefuse(root, t, r.rig, refused); open[1] == nil {
				t.Fatal("the memory of closed results is not available")
			}
			for _, s := range open {
				s.Close()
			}
			r.registry.reruns.Close() // waits for executions
			if _, results := b.Used(); results != 0 {
				t.Errorf("without subscribers, the results hold %d bytes", results)
			}
		})
	}
}

func TestSlowReadersKeepNoSlot(t *testing.T) {
	r := newSQLRig(t, Options{BufferBytes: 4096})
	r.sql(`CREATE TABLE big (id INT PRIMARY KEY); INSERT INTO big SELECT i FROM range(2000) r(i)`)
	s := r.subscribe(identity.NewContext(testContext(t), identity.Root), Request{SQL: "SELECT * FROM big", Snapshot: true})
	rows := 0
	count := func(events []received) {
		for _, e := range events {
			if e.Type == event.InitialRow {
				rows++
			}
		}
	}
	count(until(t, s, func(e received) bool { return e.Type == event.InitialRow }))
	slots := r.registry.scanner.Slots
	if slots.Held() != 0 {
		t.Error("a subscriber that does not read holds a slot")
	}

	slots.Take(1000)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if d, err := s.Next(ended); err == nil {
		t.Errorf("without a slot, the scan has read %d rows", len(d.Events))
	}
	until(t, r.subscribe(identity.NewContext(testContext(t), identity.Root), Request{SQL: "SELECT * FROM big WHERE id = 7", Snapshot: true}), isReady)
	slots.Release(1000)
	if count(until(t, s, isReady)); rows != 2000 {
		t.Errorf("got %d initial rows, want 2000", rows)
	}
}
