package subscribe

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/subscribe/event"
)

// from starts a live query at a position that a user writes.
func (r *rig) from(text string) *Subscription {
	r.t.Helper()
	q := Request{SQL: "SELECT * FROM t", Snapshot: true}
	if err := q.StartAt(text); err != nil {
		r.t.Fatal(err)
	}
	return r.subscribe(testContext(r.t), q)
}

func TestStartAt(t *testing.T) {
	t.Parallel()
	for _, kind := range []catalog.TableKind{catalog.Shared, catalog.Stream} {
		t.Run(fmt.Sprint(kind), func(t *testing.T) {
			t.Parallel()
			r := newRig(t, Options{Progress: time.Hour})
			table := r.create("t", kind, 2, 1, "id BIGINT", "v BIGINT")
			r.write(r.put(table, 1, 1))
			second := r.write(r.put(table, 2, 2))
			r.write(r.put(table, 3, 3))
			p := log.Partition{Table: table.ID, ID: second.Applied[0].Partition.ID}
			record, err := r.log.Read(p, second.Applied[0].Offset, 1)
			if err != nil {
				t.Fatal(err)
			}
			at := datum.IntOf(datum.TimestampTZ, record[0].Timestamp).String()

			latest := r.from("latest")
			until(t, latest, isReady)
			for text, want := range map[string]int{"earliest": 3, at: 2, second.Position.String(): 1, "0": 3} {
				s := r.from(text)
				until(t, s, isReady)
				if got := exactly(t, s, want); got[0].Type != event.Inserted || !strings.Contains(got[want-1].Data, `"id":3`) {
					t.Errorf("from %s: %v", text, got)
				}
			}
			r.retain(table)
			r.write(r.put(table, 4, 4))
			if got := exactly(t, latest, 1); !strings.Contains(got[0].Data, `"id":4`) {
				t.Errorf("from latest: %v", got)
			}
			s := r.from("earliest")
			if got := exactly(t, s, 3); got[1].Type != event.Ready || !strings.Contains(got[2].Data, `"id":4`) {
				t.Errorf("from what is left: %v", got)
			}
			if got := until(t, r.from(at), isReady); got[1].Type != event.Reset {
				t.Errorf("from a time that is gone: %v", got)
			}
		})
	}
}

func TestStartAtAnOffset(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{Progress: time.Hour})
	table := r.create("t", catalog.Shared, 1, 1, "id BIGINT")
	r.write(r.put(table, 0))
	r.write(r.put(table, 1), r.put(table, 2), r.put(table, 3))
	var all []*Subscription
	for offset := range 5 {
		all = append(all, r.from(fmt.Sprint("offset:", offset)))
		until(t, all[offset], isReady)
	}
	r.write(r.put(table, 4))
	for offset, s := range all {
		if got := exactly(t, s, 5-offset); !strings.Contains(got[0].Data, fmt.Sprint(`"id":`, offset)) {
			t.Errorf("from offset %d: %v", offset, got)
		}
	}
}

func TestInvalidStarts(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{Progress: time.Hour})
	r.create("t", catalog.Shared, 1, 1, "id BIGINT")
	for _, text := range []string{"yesterday", "1:", "1:0", "", "offset:-1"} {
		if err := new(Request).StartAt(text); !problem.Is(err, problem.PositionInvalid) {
			t.Errorf("%q: %v", text, err)
		}
	}
	q := Request{SQL: "SELECT * FROM t"}
	if err := q.StartAt("2999-01-01 00:00:00Z"); err != nil {
		t.Fatal(err)
	}
	if _, err := r.registry.Subscribe(testContext(t), q); !problem.Is(err, problem.PositionInvalid) {
		t.Errorf("the future: %v", err)
	}
}
