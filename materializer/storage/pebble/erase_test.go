package pebble

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"
)

// The cases leave old data where a compaction of the whole store does not remove it.
func TestErase(t *testing.T) {
	for _, name := range []string{"deleted", "overwritten", "dropped"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			check := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			dir, marker := t.TempDir(), rand.Text()
			holders := func() (names []string) {
				paths, _ := filepath.Glob(filepath.Join(dir, "*"))
				for _, path := range paths {
					if raw, _ := os.ReadFile(path); bytes.Contains(raw, []byte(marker)) {
						names = append(names, filepath.Base(path))
					}
				}
				return names
			}
			b, err := Open(Options{Dir: dir})
			check(err)
			check(b.CreatePartition("kept"))
			check(b.CreatePartition("p"))
			for i := range 5000 {
				check(b.Put("kept", []byte(strconv.Itoa(i)), []byte(rand.Text())))
				check(b.Put("p", []byte(strconv.Itoa(i%300)), nil))
			}
			key := []byte("z" + marker) // the last key of its file
			if name == "overwritten" {
				key = []byte("z")
			}
			check(b.Put("p", key, []byte(marker)))
			snapshot, err := b.Snapshot()
			check(err)
			switch name {
			case "deleted":
				check(b.Delete("p", key))
			case "overwritten":
				check(b.Put("p", key, []byte("new")))
			default:
				check(b.DropPartition("p"))
			}
			b.scheduler.urgent.Add(1)
			check(b.db.Compact(t.Context(), []byte{0}, []byte{0xff}, false))
			b.scheduler.urgent.Add(-1)

			short, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
			defer cancel()
			if err := b.Erase(short); err == nil || len(holders()) == 0 {
				t.Fatalf("with an open snapshot: %v, files %v", err, holders())
			}
			check(snapshot.Close())
			check(b.Erase(t.Context()))
			if names := holders(); len(names) > 0 {
				t.Errorf("the marker is in %v", names)
			}
			check(b.Close())

			b, err = Open(Options{Dir: dir})
			check(err)
			defer b.Close()
			_, err = b.Value("kept", []byte("4999"))
			check(err)
			if value, err := b.Value("p", key); name == "overwritten" && string(value) != "new" || name != "overwritten" && err == nil {
				t.Errorf("the key has the value %q, %v", value, err)
			}
		})
	}
}

// A file of tombstones that overlaps no other is moved rather than compacted.
func TestEraseRepeatedly(t *testing.T) {
	t.Parallel()
	b, err := Open(Options{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	err = errors.Join(b.CreatePartition("p"), b.Put("p", []byte("a"), nil), b.Sync())
	for i := 0; i < 12 && err == nil; i++ {
		if i%3 == 0 {
			err = b.Sync()
		}
		if i%2 == 0 {
			err = errors.Join(err, b.Delete("p", []byte("z")))
		}
		err = errors.Join(err, b.Erase(t.Context()))
	}
	if err != nil {
		t.Fatalf("%v\n%.1000s", err, b.db.DebugString())
	}
}
