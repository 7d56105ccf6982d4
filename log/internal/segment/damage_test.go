package segment

import (
	"errors"
	"io/fs"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"kalamlog.dev/kalam/log/internal/fileio"
	"kalamlog.dev/kalam/log/internal/types"
)

const filledChanges = 20

func openStore(t *testing.T, files vfs.FS, dir string) *Store {
	t.Helper()
	s := New(files, dir, 1<<20, FileLimits{Idle: 3, Max: 100}, lineBatches{})
	t.Cleanup(func() { s.Close() })
	return s
}

// filled returns the first partition of a table, with one segment that has several index entries.
func filled(t *testing.T, s *Store, table types.TableID) *Partition {
	t.Helper()
	id, a := types.Partition{Table: table}, NewAppender(s)
	for i := range filledChanges {
		a.Begin(types.Index(i+1), 0, nil)
		a.Append(id, make([]byte, indexInterval/4))
		a.FinishEntry()
	}
	_, err := a.Write(map[types.Partition]types.Offset{})
	if err != nil {
		t.Fatal(err)
	}
	a.Publish(&Cleaner{})
	p, err := s.Partition(id)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// An index can have a valid checksum and still describe another version of its segment.
func TestIndexThatPointsIntoAFrameIsRebuilt(t *testing.T) {
	t.Parallel()
	files := vfs.NewMem()
	p := filled(t, openStore(t, files, "segments"), 1)
	want := p.last().index.entries
	wrong := slices.Clone(want)
	for i := 1; i < len(wrong); i++ {
		wrong[i].position++
	}
	s := newSegment(p, 0, filledChanges)
	if err := fileio.ReplaceFile(files, s.indexPath(), appendIndexChunk(nil, indexSeed(p.id, 0), wrong)); err != nil {
		t.Fatal(err)
	}
	f, err := files.Open(s.path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if got, err := s.entries(&openFile{File: f}); err != nil || len(got) < 3 || !slices.Equal(got, want) {
		t.Errorf("the index is %v, want %v: %v", got, want, err)
	}
	if got, whole := s.readIndexFile(filledChanges); !whole || !slices.Equal(got, want) {
		t.Errorf("the index file has %v, want %v", got, want)
	}
}

func TestDigestRepeatsOnlyAReadThatARewriteDisturbed(t *testing.T) {
	t.Parallel()
	var nextRead func() error
	files := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind != errorfs.OpFileReadAt || nextRead == nil {
			return nil
		}
		defer func() { nextRead = nil }()
		return nextRead()
	}))
	p := filled(t, openStore(t, files, "segments"), 1)
	want, err := p.Digest(t.Context(), 0, filledChanges)
	if err != nil {
		t.Fatal(err)
	}
	nextRead = func() error { p.generation.Add(1); return errorfs.ErrInjected }
	if got, err := p.Digest(t.Context(), 0, filledChanges); err != nil || got != want || nextRead != nil {
		t.Errorf("during a rewrite: got %v, want %v: %v", got, want, err)
	}
	nextRead = func() error { return errorfs.ErrInjected }
	if got, err := p.Digest(t.Context(), 0, filledChanges); err == nil {
		t.Errorf("after a read error: got %v", got)
	}
}

func TestDeletionBeyondTheEndFailsTheUpdate(t *testing.T) {
	t.Parallel()
	s := openStore(t, vfs.NewMem(), "segments")
	p, a := filled(t, s, 1), NewAppender(s)
	a.Begin(filledChanges+1, 0, nil)
	a.DeletePrefix(p.id, types.Start{Offset: filledChanges, Index: filledChanges})
	if err := a.Err(); err != nil {
		t.Fatalf("deleting all changes: %v", err)
	}
	a.DeletePrefix(p.id, types.Start{Offset: filledChanges + 1, Index: filledChanges})
	a.Append(p.id, []byte("later"))
	a.FinishEntry()
	if n, err := a.Write(map[types.Partition]types.Offset{}); n != 0 || err == nil || !strings.Contains(err.Error(), "which ends at 20") {
		t.Errorf("%d bytes are written: %v", n, err)
	}
}

// A table can be dropped between two attempts at a transfer.
func TestStagingRemovesPartitionsThatAreNoLongerOffered(t *testing.T) {
	t.Parallel()
	files := vfs.NewMem()
	earlier := openStore(t, files, "staging")
	kept, dropped := filled(t, earlier, 1), filled(t, earlier, 2)
	staging := NewStaging(openStore(t, files, "segments"), "staging")
	staged, err := staging.Prepare(t.Context(), []Range{{Partition: kept.id, End: 2 * filledChanges}}, nil)
	if want := []Staged{{Missing: filledChanges, Uncompared: true}}; err != nil || !slices.Equal(staged, want) {
		t.Errorf("got %+v, want %+v: %v", staged, want, err)
	}
	if _, err := files.Stat(dropped.dir); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the directory of the dropped table remains: %v", err)
	}
}
