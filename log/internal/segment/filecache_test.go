package segment

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/log/internal/types"
)

// Files with unsynced writes stay open, however many they are, and cost the use of others nothing.
// Once they are synced, no more are open than allowed.
func TestFilesWithUnsyncedWritesStayOpen(t *testing.T) {
	t.Parallel()
	const limit, written = 4, 1000
	s := New(vfs.NewMem(), "segments", 1<<20, FileLimits{Idle: limit, Max: 2 * written}, noBounds{})
	defer s.Close()
	for i := range written {
		p, err := s.Partition(types.Partition{Table: types.TableID(i), ID: 0})
		if err != nil {
			t.Fatal(err)
		}
		seg, err := p.appendable()
		if err != nil {
			t.Fatal(err)
		}
		f, err := s.files.acquire(seg)
		if err != nil {
			t.Fatal(err)
		}
		s.markDirty(seg)
		s.files.release(f)
	}
	s.files.mu.Lock()
	open, looked := len(s.files.open), s.files.evictLocked()
	s.files.mu.Unlock()
	if open != written || looked > evictLooks {
		t.Errorf("%d of %d files are open, and %d were looked at to find one to close", open, written, looked)
	}
	if err := s.Sync(); err != nil {
		t.Fatal(err)
	}
	if open := len(s.files.open); open > limit {
		t.Errorf("%d files are open after a sync, want at most %d", open, limit)
	}
}

// Writes to more partitions than files may be open sync the earlier ones.
func TestWritesStayWithinTheLimitOfOpenFiles(t *testing.T) {
	t.Parallel()
	const most = 20
	s := New(vfs.NewMem(), "segments", 1<<20, FileLimits{Idle: most / 2, Max: most}, noBounds{})
	defer s.Close()
	for i := range 1024 {
		p, err := s.Partition(types.Partition{Table: 1, ID: types.PartitionID(i)})
		if err == nil {
			err = p.append([]byte("x"), []frame{{count: 1, size: 1}})
		}
		if open := len(s.files.open); err != nil || open > most {
			t.Fatalf("%d files are open after partition %d: %v", open, i, err)
		}
	}
}
