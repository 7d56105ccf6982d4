package flusher

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/row"
)

// joiningRig takes over the rows of three flushes of fewer than 200 rows.
func joiningRig(t *testing.T) *rig {
	t.Helper()
	return newRig(t, vfs.NewMem(), func(o *Options) { o.CompactAfter, o.FileRows, o.FileGrace = 3, 200, -1 })
}

// TestSmallFlushesAreJoined flushes often: files stay few, with and without a shard for each, and
// every change stays in exactly one.
func TestSmallFlushesAreJoined(t *testing.T) {
	t.Parallel()
	for sharding, most := range map[string]int{"": 8, "alphabetic": 8 * 3} {
		r := joiningRig(t)
		r.letters = 3
		def := people(2)
		def.Options.Sharding = sharding
		table := r.createTable(def)
		rng := rand.New(rand.NewPCG(5, 6))
		r.withFlusher(func(f *Flusher) {
			for range 30 {
				r.scribble(rng, table, 30)
				r.flush(f, table)
				if m := r.check(table); len(m.Files) > most {
					t.Errorf("%q: %d files after flush %d", sharding, len(m.Files), m.Flush)
				}
			}
		})
		if large := flushesOf(r.manifest(table), 200); large < 2 {
			t.Errorf("%q: %d flushes hold 200 rows or more", sharding, large)
		}
	}
}

// flushesOf counts the flushes with so many rows.
func flushesOf(m *manifest.Manifest, rows int64) (n int) {
	of := map[int64]int64{}
	for i := range m.Files {
		of[m.Files[i].Flush] += m.Files[i].Rows
	}
	for _, have := range of {
		if have >= rows {
			n++
		}
	}
	return n
}

// TestOldSchemasAreNotJoined changes the table between flushes.
func TestOldSchemasAreNotJoined(t *testing.T) {
	t.Parallel()
	r := joiningRig(t)
	r.letters = 1
	table := r.createTable(people(1))
	r.withFlusher(func(f *Flusher) {
		for i := range 8 {
			if i == 3 {
				next := *r.table("people").Schema()
				next.Version = 2
				next.Columns = append(slices.Clone(next.Columns), row.Column{ID: 4, Name: "more", Type: expr.Type{Kind: expr.BigInt}})
				table = r.alter(table, &next)
			}
			r.mustWrite(person(r, table, "ada", int64(i)))
			r.flush(f, table)
		}
		schemas := map[uint32]int{}
		for _, file := range r.check(table).Files {
			schemas[file.Schema]++
		}
		if schemas[1] != 3 || schemas[2] != 2 {
			t.Errorf("files by schema version are %v", schemas)
		}
	})
}

// TestFlushWithoutOldFiles makes sure that a flush does not need those that it would join.
func TestFlushWithoutOldFiles(t *testing.T) {
	t.Parallel()
	r := joiningRig(t)
	table := r.createTable(people(1))
	r.withFlusher(func(f *Flusher) {
		for i := range 3 {
			r.mustWrite(person(r, table, "ada", int64(i)))
			r.flush(f, table)
		}
		if err := r.store().Delete(r.manifest(table).Files[1].Path); err != nil {
			t.Fatal(err)
		}
		r.mustWrite(person(r, table, "ada", 4))
		r.flush(f, table)
		if n := len(r.manifest(table).Files); n != 4 {
			t.Errorf("the manifest has %d files", n)
		}
	})
}
