package flusher

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/materializer/manifest"
)

// TestShardsShareFiles flushes few rows, more, and then so many that each shard has enough for a
// file.
func TestShardsShareFiles(t *testing.T) {
	t.Parallel()
	r := newRig(t, vfs.NewMem(), func(o *Options) { o.FileRows = 50 })
	r.letters = 26
	table := r.createTable(people(2))
	random := rand.New(rand.NewPCG(3, 1))
	r.withFlusher(func(f *Flusher) {
		for i, c := range []struct{ changes, least, most int }{{60, 1, 1}, {400, 4, 8}, {2000, 20, 26}} {
			r.scribble(random, table, c.changes)
			r.flush(f, table)
			var files []manifest.File
			for _, file := range r.check(table).Files {
				if file.Flush == int64(i+1) {
					files = append(files, file)
				}
			}
			if len(files) < c.least || len(files) > c.most {
				t.Errorf("%d changes are in %d files, want %d to %d", c.changes, len(files), c.least, c.most)
			}
			checkRanges(t, files)
		}
	})
}

// checkRanges makes sure that the shards of the files do not lie among each other.
func checkRanges(t *testing.T, files []manifest.File) {
	t.Helper()
	slices.SortFunc(files, func(a, b manifest.File) int { return strings.Compare(a.Shard, b.Shard) })
	last := ""
	for _, f := range files {
		from, to, several := strings.Cut(f.Shard, "..")
		if !several {
			to = from
		}
		if from <= last || to < from {
			t.Errorf("a file holds the shards %s, the one before ends with %q", f.Shard, last)
		}
		last = to
	}
}
