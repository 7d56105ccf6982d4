package result

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/seed"
)

// applyChanges applies changes to a list in order, as a client does.
func applyChanges(list []string, changes []Change) ([]string, error) {
	list = slices.Clone(list)
	for _, c := range changes {
		if c.Old != nil {
			if string(c.Old) != list[c.From] {
				return nil, fmt.Errorf("%s at %d of %v", c.Old, c.From, list)
			}
			list = slices.Delete(list, c.From, c.From+1)
		}
		if c.New != nil {
			list = slices.Insert(list, c.To, string(c.New))
		}
	}
	return list, nil
}

// randomRows returns a random subset of ten rows in random order. Each row has one of two values.
func randomRows(rnd *rand.Rand) (rows []*row, shown []string) {
	for _, id := range rnd.Perm(10)[:rnd.IntN(11)] {
		json := fmt.Sprint(id, "/", rnd.IntN(2))
		rows = append(rows, &row{id: strconv.Itoa(id), json: []byte(json)})
		shown = append(shown, json)
	}
	return rows, shown
}

func TestDiffLists(t *testing.T) {
	t.Parallel()
	rnd := seed.Rand(t)
	for range 20_000 {
		before, held := randomRows(rnd)
		after, want := randomRows(rnd)
		changes := diffLists(before, after)
		got, err := applyChanges(held, changes)
		if err != nil || !slices.Equal(got, want) {
			t.Fatalf("from %v to %v: %+v give %v, %v", held, want, changes, got, err)
		}
	}
}

func TestDiffListsIsShort(t *testing.T) {
	t.Parallel()
	list := func(ids string) []*row {
		var rows []*row
		for _, id := range ids {
			rows = append(rows, &row{id: string(id), json: []byte(string(id))})
		}
		return rows
	}
	for _, c := range []struct {
		before, after string
		want          int
	}{{"abcdef", "abcdef", 0}, {"abcdef", "bcdefa", 1}, {"abcdef", "fabcde", 1}, {"abcdef", "xabcde", 2}, {"abcdef", "abdcef", 1}, {"", "abc", 3}, {"abc", "", 3}} {
		if got := diffLists(list(c.before), list(c.after)); len(got) != c.want {
			t.Errorf("from %s to %s: %d changes, want %d", c.before, c.after, len(got), c.want)
		}
	}
}
