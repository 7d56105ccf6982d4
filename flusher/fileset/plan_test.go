package fileset

import (
	"strings"
	"testing"
)

func TestDivideRows(t *testing.T) {
	t.Parallel()
	even := map[string]int{}
	for _, letter := range "abcdefghijklmnopqrstuvwxyz" {
		even[string(letter)] = 10
	}
	for _, c := range []struct {
		rows  map[string]int
		files int
		want  string
	}{
		{even, 1, ""},
		{even, 4, "h n u"},
		{map[string]int{"a": 90, "b": 5, "c": 5}, 2, "b"},
		{map[string]int{"a": 5, "b": 90, "c": 5}, 4, "c"},
		{map[string]int{"a": 1}, 8, ""},
		{nil, 3, ""},
	} {
		if d := groupByRows(c.rows, c.files); strings.Join(d.first, " ") != c.want {
			t.Errorf("%v in %d files: files begin with %v, want %s", c.rows, c.files, d.first, c.want)
		}
	}
	d := shardGroups{first: []string{"h", "n"}}
	for shard, want := range map[string]int{"": 0, "a": 0, "gz": 0, "h": 1, "m": 1, "n": 2, "z": 2} {
		if got := d.file(shard); got != want {
			t.Errorf("shard %q is in file %d, want %d", shard, got, want)
		}
	}
}
