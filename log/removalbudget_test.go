package log

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log/internal/fileio"
)

// withLargeSegments returns a log without maintenance, in which p has many full segments. Removing
// one of them advances the clock by removal.
func withLargeSegments(t *testing.T, dir string, p Partition, removal time.Duration) *Log {
	t.Helper()
	o, now := smallSegments(dir), clock.NewManual(time.Unix(1_700_000_000, 0))
	o.Clock, o.FS = now, errorfs.Wrap(vfs.Default, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpRemove && strings.HasSuffix(op.Path, ".log") {
			now.Move(removal)
		}
		return nil
	}))
	l := openTestLog(t, o)
	l.maintenance.stop()
	fill(t, l, p, 400)
	for _, name := range segmentFiles(t, l, p) {
		if err := os.Truncate(name, fileio.MinRemovalBytes); err != nil {
			t.Fatal(err)
		}
	}
	return l
}

func TestSegmentRemovalRespectsTimeBudget(t *testing.T) {
	t.Parallel()
	p := Partition{Table: 5, ID: 0}
	for name, remove := range map[string]func(*testing.T, *Log){
		"old ones": func(t *testing.T, l *Log) { t.Helper(); deleteBefore(t, l, p, 399) },
		"of a dropped table": func(t *testing.T, l *Log) {
			t.Helper()
			if err := l.Drop(p.Table); err != nil {
				t.Fatal(err)
			}
		},
	} {
		for removal, want := range map[time.Duration]int{fileio.RemovalTime / 4: 4, time.Minute: 1} {
			t.Run(name+", "+removal.String(), func(t *testing.T) {
				t.Parallel()
				l := withLargeSegments(t, t.TempDir(), p, removal)
				remove(t, l)
				if err := l.Checkpoint(testContext(t)); err != nil {
					t.Fatal(err)
				}
				before := len(segmentFiles(t, l, p))
				l.maintenance.removeFiles()
				if after := len(segmentFiles(t, l, p)); before-after != want {
					t.Errorf("%d of %d segments were removed at once, want %d", before-after, before, want)
				}
			})
		}
	}
}

func TestRemovalOfATableGoesOnAfterARestart(t *testing.T) {
	t.Parallel()
	p, dir := Partition{Table: 5, ID: 0}, t.TempDir()
	l := withLargeSegments(t, dir, p, time.Minute)
	before := len(segmentFiles(t, l, p))
	if err := l.Drop(p.Table); err != nil {
		t.Fatal(err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if left := len(segmentFiles(t, l, p)); left == 0 || left == before {
		t.Fatalf("the last checkpoint has left %d of %d segments", left, before)
	}
	l = openTestLog(t, testOptions(dir))
	if tables, err := l.Tables(); err != nil || len(tables) > 0 {
		t.Errorf("tables %v, %v", tables, err)
	}
	eventually(t, "the table and its mark are removed", func() bool {
		left, err := os.ReadDir(filepath.Join(dir, "segments"))
		return err == nil && len(left) == 0
	})
}

func TestCheckpointsSaveNoIndexOfATableThatIsBeingRemoved(t *testing.T) {
	t.Parallel()
	small, large := Partition{Table: 5, ID: 0}, Partition{Table: 5, ID: 1}
	l := withLargeSegments(t, t.TempDir(), large, time.Minute)
	fill(t, l, small, 1)
	if err := errors.Join(l.Drop(large.Table), l.Checkpoint(testContext(t))); err != nil {
		t.Fatal(err)
	}
	if len(segmentFiles(t, l, small)) > 0 || len(segmentFiles(t, l, large)) == 0 {
		t.Fatal("the first budget does not end within the second partition")
	}
	if err := l.groups()[0].store.SaveIndexes(); err != nil {
		t.Error(err)
	}
}
