package result

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
)

func TestListDiff(t *testing.T) {
	n := rand.New(rand.NewPCG(1, 2)).IntN
	draw := func(size int) (l List, texts []string) {
		for range size {
			text := fmt.Sprint(n(size), n(3))
			l.Rows, texts = append(l.Rows, &ListRow{JSON: []byte(text), Key: []byte(text[:len(text)-2])}), append(texts, text)
		}
		l.Ordered = true
		return l, texts
	}
	for round := range 2000 {
		least := 0
		if round == 0 {
			least = 10_000 // beyond maxShifts
		}
		before, got := draw(least + n(8))
		after, want := draw(least + n(8))
		checkDiff(t, before.Diff(after), got, want)
	}
}

func checkDiff(t *testing.T, changes []Change, got, want []string) {
	t.Helper()
	for _, c := range changes {
		if c.Old != nil && got[c.From] != string(c.Old) {
			t.Fatalf("row %d is %s, not %s", c.From, got[c.From], c.Old)
		} else if c.Old != nil {
			got = slices.Delete(got, c.From, c.From+1)
		}
		if c.New != nil {
			got = slices.Insert(got, c.To, string(c.New))
		}
	}
	if !slices.Equal(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
}

// Each edit inserts, deletes, changes or moves one row. The other rows must cause few changes.
func TestDiffOfListsThatShareRows(t *testing.T) {
	n := rand.New(rand.NewPCG(1, 2)).IntN
	texts := func(l List) (all []string) {
		for _, r := range l.Rows {
			all = append(all, string(r.JSON))
		}
		return all
	}
	before, keys := List{Ordered: true}, 0
	for round := range 5000 {
		after, edits := List{Rows: slices.Clone(before.Rows), Ordered: true, Serial: before.Serial + 1}, 1+n(5)
		for range edits {
			key, at := strconv.Itoa(keys), n(len(after.Rows)+1)
			if keys++; at < len(after.Rows) && n(30) < len(after.Rows) {
				key = string(after.Rows[at].Key)
				after.Rows = slices.Delete(after.Rows, at, at+1)
				if at = []int{at, n(len(after.Rows) + 1), -1}[n(3)]; at < 0 {
					continue
				}
			}
			after.Rows = slices.Insert(after.Rows, at, &ListRow{JSON: fmt.Append(nil, key, ":", round), Key: []byte(key), Serial: after.Serial})
		}
		changes := before.Diff(after)
		if checkDiff(t, changes, texts(before), texts(after)); len(changes) > 2*edits {
			t.Fatalf("%d edits have %d changes", edits, len(changes))
		}
		before = after
	}
}
