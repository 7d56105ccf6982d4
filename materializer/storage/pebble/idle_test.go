package pebble

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pebbledb "github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestIdleCompactionIsDue(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		sublevels      int32
		l0, below      int64
		written, reads int64 // in each interval
		want           int   // the first interval after which it is due; 0: none of 100
	}{
		"after a load":               {sublevels: 7, l0: 40 << 20, below: 100 << 30, want: 3},
		"during a load":              {sublevels: 7, l0: 40 << 20, written: 1 << 20, reads: 1 << 20},
		"no overlapping files":       {sublevels: 1, l0: 40 << 20, reads: 1 << 20},
		"few writes":                 {sublevels: 7, l0: 1 << 20, below: 1 << 30, written: 1000, reads: 1000},
		"few writes, many reads":     {sublevels: 7, l0: 1 << 20, below: 1 << 30, written: 1000, reads: 1 << 20, want: 16},
		"tiny store":                 {sublevels: 7, l0: 10_000, reads: 1000},
		"too large to be waited for": {sublevels: 7, l0: 1 << 30},
	} {
		var idle idleCompactor
		var m pebbledb.Metrics
		m.Levels[0].Sublevels, m.Levels[0].TablesSize, m.Levels[6].TablesSize = c.sublevels, c.l0, c.below
		got := 0
		for i := 1; i <= 100 && got == 0; i++ {
			idle.written.Add(c.written)
			m.BlockCache.Hits += c.reads
			if idle.due(&m) {
				got = i
			}
		}
		if got != c.want {
			t.Errorf("%s: due after %d intervals, want %d", name, got, c.want)
		}
	}
}

// flushRandom writes a file with the given number of random keys, whose values have 64 KiB each.
func flushRandom(t *testing.T, b *Backend, random *rand.ChaCha8, keys int) {
	t.Helper()
	batch, value := b.NewBatch(), make([]byte, 64<<10)
	batch.CreatePartition("p")
	for range keys {
		random.Read(value)
		batch.Put("p", value[:8], value)
	}
	if err := errors.Join(batch.Commit(), b.Sync()); err != nil {
		t.Fatal(err)
	}
}

func TestIdleCompactionLeavesLowerLevels(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, err := Open(Options{Dir: t.TempDir()})
		if err != nil {
			t.Fatal(err)
		}
		defer b.Close()
		random := rand.NewChaCha8([32]byte{})
		load := func(files int) *pebbledb.Metrics {
			before := b.db.Metrics().Compact.Count
			for range files {
				flushRandom(t, b, random, 200)
				time.Sleep(idleInterval)
			}
			if b.db.Metrics().Compact.Count != before {
				t.Error("a compaction has run during the load")
			}
			time.Sleep(time.Minute)
			m := b.db.Metrics()
			if m.Levels[0].TablesCount != 0 {
				t.Errorf("L0 of an idle store has files:\n%s", m)
			}
			return m
		}
		first, second := load(5), load(2)
		if second.Levels[6].TableBytesCompacted != first.Levels[6].TableBytesCompacted {
			t.Errorf("the lowest level was rewritten:\n%s", second)
		}
	})
}

// fillingFS is a file system that can report a full disk.
type fillingFS struct {
	vfs.FS
	free atomic.Uint64
}

func (fs *fillingFS) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: fs.free.Load()}, nil
}

func TestCancelWaitingCompaction(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		fs := &fillingFS{FS: vfs.NewMem()}
		b, err := Open(Options{Dir: "state", FS: fs, MinFreeBytes: 1 << 20})
		if err != nil {
			t.Fatal(err)
		}
		defer b.Close()
		flushRandom(t, b, rand.NewChaCha8([32]byte{}), 1)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := b.Erase(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("Erase on a full disk: %v", err)
		}
		fs.free.Store(1 << 30)
		time.Sleep(time.Minute)
		if err := b.Erase(t.Context()); err != nil {
			t.Error(err)
		}
	})
}
