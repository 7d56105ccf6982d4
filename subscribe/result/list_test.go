package result

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestListDiff(t *testing.T) {
	n := rand.New(rand.NewPCG(1, 2)).IntN
	draw := func(size int) (l List, texts []string) {
		for range size {
			text := fmt.Sprint(n(size), n(3))
			l.Rows, texts = append(l.Rows, ListRow{JSON: []byte(text), Key: []byte(text[:len(text)-2])}), append(texts, text)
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
		for _, c := range before.Diff(after) {
			if c.Old != nil && got[c.From] != string(c.Old) {
				t.Fatalf("round %d: row %d is %s, not %s", round, c.From, got[c.From], c.Old)
			} else if c.Old != nil {
				got = slices.Delete(got, c.From, c.From+1)
			}
			if c.New != nil {
				got = slices.Insert(got, c.To, string(c.New))
			}
		}
		if !slices.Equal(got, want) {
			t.Fatalf("round %d: got %v, want %v", round, got, want)
		}
	}
}
