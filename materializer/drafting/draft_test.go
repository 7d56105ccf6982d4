package drafting_test

import (
	"strings"
	"sync"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/internal/rowtest"
	"kalamlog.dev/kalam/materializer/mutation"
)

func TestDraftDefaults(t *testing.T) {
	table := rowtest.DraftTable(t, catalog.Shared)
	d := rowtest.NewDrafter(table)
	values, set := rowtest.Given(table, map[string]datum.Value{"name": str("x")})
	m, row, err := d.Put(mutation.Insert, values, set)
	if err != nil {
		t.Fatal(err)
	}
	if row[0].Int() <= 0 || row[1].Str() != "x" || row[2].Int() != 7 || row[3].Int() != 20000 || row[4].Str() != "ann" ||
		len(row[5].Str()) != 36 || len(row[6].Str()) != 26 {
		t.Errorf("row %v", row)
	}
	same, err := table.RowMutation(mutation.Insert, row)
	if err != nil || string(same.Key) != string(m.Key) || string(same.Row) != string(m.Row) || same.Partition != m.Partition {
		t.Errorf("RowMutation gives %+v %v, the drafter %+v", same, err, m)
	}
	values, set = rowtest.Given(table, map[string]datum.Value{"id": str("5"), "name": str("x"), "n": {}, "by": {}})
	if _, row, err = d.Put(mutation.Upsert, values, set); err != nil || row[0].Int() != 5 || !row[2].IsNull() || !row[4].IsNull() {
		t.Errorf("row %v %v: NULL that is given is no default, text is cast", row, err)
	}
}

func TestDraftRefusals(t *testing.T) {
	table := rowtest.DraftTable(t, catalog.Shared)
	d := rowtest.NewDrafter(table)
	for name, tt := range map[string]struct {
		by   map[string]datum.Value
		code problem.Code
		says string
	}{
		"not null":      {map[string]datum.Value{"id": big(1)}, problem.NotNull, `"name"`},
		"null given":    {map[string]datum.Value{"name": {}}, problem.NotNull, `"name"`},
		"range":         {map[string]datum.Value{"name": str("x"), "n": big(1 << 40)}, problem.OutOfRange, `"n"`},
		"invalid":       {map[string]datum.Value{"name": str("x"), "at": str("2026-13-01")}, problem.InvalidValue, `"at"`},
		"key invalid":   {map[string]datum.Value{"name": str("x"), "id": str("x")}, problem.InvalidValue, `"id"`},
		"key null":      {map[string]datum.Value{"name": str("x"), "id": {}}, problem.NotNull, `"id"`},
		"n not a digit": {map[string]datum.Value{"name": str("x"), "n": str("a")}, problem.InvalidValue, `"n"`},
	} {
		values, set := rowtest.Given(table, tt.by)
		if _, _, err := d.Put(mutation.Insert, values, set); !problem.Is(err, tt.code) || !strings.Contains(problem.As(err).Message, tt.says) {
			t.Errorf("%s: %v, want %s about %s", name, err, tt.code, tt.says)
		}
	}
	values, set := rowtest.Given(table, map[string]datum.Value{"name": str("x")})
	if _, err := d.Remove(values, set); !problem.Is(err, problem.BadRequest) {
		t.Errorf("remove without key: %v", err)
	}
	values, set = rowtest.Given(table, map[string]datum.Value{"id": big(1), "name": {}})
	if _, err := d.Patch(values, set); !problem.Is(err, problem.NotNull) {
		t.Errorf("patch to NULL: %v", err)
	}
}

func TestDraftStream(t *testing.T) {
	table := rowtest.DraftTable(t, catalog.Stream)
	d := rowtest.NewDrafter(table)
	values, set := rowtest.Given(table, map[string]datum.Value{"id": big(1), "name": str("x")})
	m, _, err := d.Put(mutation.Insert, values, set)
	if err != nil || len(m.Key) != 0 || int(m.Partition.ID) >= table.Partitions {
		t.Errorf("%+v %v", m, err)
	}
	if _, err := d.Remove(values, set); !problem.Is(err, problem.Unsupported) {
		t.Errorf("remove from a stream: %v", err)
	}
}

// TestSnowflake checks that a generator's IDs increase even if the clock stops or moves backward,
// and that IDs are unique across goroutines and nodes.
func TestSnowflake(t *testing.T) {
	a, b := drafting.NewIDs(1), drafting.NewIDs(2)
	const each = 5000
	var mu sync.Mutex
	seen := map[int64]bool{}
	var wg sync.WaitGroup
	for _, g := range []*drafting.IDs{a, a, b} {
		wg.Go(func() {
			last := int64(0)
			var ids []int64
			for i := range int64(each) {
				id := g.Snowflake(rowtest.Day20000 - i%3*1_000_000)
				if id <= last {
					t.Errorf("id %d after %d", id, last)
				}
				last = id
				ids = append(ids, id)
			}
			mu.Lock()
			defer mu.Unlock()
			for _, id := range ids {
				seen[id] = true
			}
		})
	}
	wg.Wait()
	if len(seen) != 3*each {
		t.Errorf("%d different ids of %d", len(seen), 3*each)
	}
}

func big(i int64) datum.Value  { return datum.IntOf(datum.BigInt, i) }
func str(s string) datum.Value { return datum.TextOf(s) }
