package flusher

import (
	"context"
	"slices"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
)

// fileOfFlush returns the path of a data file.
func fileOfFlush(flush int64, t *catalog.Table) string {
	return manifest.Folder(t, flush, "019b6f3a-7c00-7abc-8def-0123456789ab") + "/a.parquet"
}

func (r *rig) commitFlush(flush int64, t *catalog.Table) {
	r.t.Helper()
	commit := manifest.Commit{Table: t, Flush: flush, Files: []manifest.File{{Path: fileOfFlush(flush, t)}}}
	batches, err := commit.Batches(r.view(), manifest.DefaultBatchBytes)
	if err != nil {
		r.t.Fatal(err)
	}
	r.mustWrite(batches[0].Mutations...)
}

func (r *rig) createFiles(paths ...string) {
	r.t.Helper()
	for _, path := range paths {
		o, err := r.store().Create(path)
		if err == nil {
			err = o.Commit()
		}
		if err != nil {
			r.t.Error(err)
		}
	}
}

func (r *rig) wantFilesAfterRecovery(want ...string) {
	r.t.Helper()
	r.withFlusher(func(f *Flusher) { <-f.recovered })
	if paths, err := r.store().List("data"); err != nil || !slices.Equal(paths, want) {
		r.t.Errorf("the remaining files are %q, want %q (%v)", paths, want, err)
	}
}

func TestStartRemovesOnlyFilesOfFlushes(t *testing.T) {
	t.Parallel()
	r := newRig(t, vfs.NewMem(), nil)
	table := r.createTable(people(1))
	r.drop(table)
	foreign := []string{"data/monday/backup.json", "data/monday/data/default.t-9/1-a/a.parquet", "data/notes.txt"}
	r.createFiles(foreign...)
	r.createFiles(fileOfFlush(1, table))
	r.wantFilesAfterRecovery(foreign...)
}

// A node can receive a table's files, and another Raft group its manifest, before the catalog has
// the table.
func TestRecoveryKeepsTablesAheadOfTheCatalog(t *testing.T) {
	t.Parallel()
	r := newRig(t, vfs.NewMem(), nil)
	flushed := &catalog.Table{ID: catalog.FirstUserTable, Partitions: 1}
	committed, received := fileOfFlush(1, flushed), fileOfFlush(1, &catalog.Table{ID: flushed.ID + 1})
	r.createFiles(committed, received)
	r.commitFlush(1, flushed)
	r.wantFilesAfterRecovery(committed, received)
	if files, err := manifest.Files(r.view(), flushed.ID); err != nil || len(files) != 1 {
		t.Errorf("the manifest has the files %v (%v)", files, err)
	}
}

// hookedWriter calls before ahead of each write.
type hookedWriter struct {
	host.Writer
	before func()
}

func (w hookedWriter) Write(ctx context.Context, b *mutation.Batch) (materializer.WriteReceipt, error) {
	w.before()
	return w.Writer.Write(ctx, b)
}

func TestRecoveryKeepsFilesThatArriveMeanwhile(t *testing.T) {
	t.Parallel()
	r := newRig(t, vfs.NewMem(), nil)
	r.createFiles(fileOfFlush(1, r.createTable(people(1))))
	other := people(1)
	other.Name = "other"
	unfenced := fileOfFlush(1, r.createTable(other))
	r.change = func(o *Options) { o.Writer = hookedWriter{o.Writer, func() { r.createFiles(unfenced) }} }
	r.wantFilesAfterRecovery(unfenced)
}

// A former leader can commit a flush during or after the cleanup that follows DROP TABLE.
func TestCommitAfterADropIsForgotten(t *testing.T) {
	t.Parallel()
	r := newRig(t, vfs.NewMem(), nil)
	table := r.createTable(people(1))
	r.drop(table)
	r.change = func(o *Options) { o.Writer = hookedWriter{o.Writer, sync.OnceFunc(func() { r.commitFlush(2, table) })} }
	r.withFlusher(func(f *Flusher) {
		<-f.recovered
		s := newScheduler(f)
		s.tick(t.Context())
		r.commitFlush(1, table)
		s.tick(t.Context()) // races with the second commit
		s.tick(t.Context())
	})
	if paths, err := manifest.ServedPaths(r.view()); err != nil || len(paths) > 0 {
		t.Errorf("the files %v are still listed (%v)", paths, err)
	}
}
