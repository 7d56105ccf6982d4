package raftstore

import (
	"math"
	"os"
	"path/filepath"
	"testing"

	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"
)

// openTanIn opens tan as a node does.
func openTanIn(t *testing.T, dir string) raftio.ILogDB {
	t.Helper()
	if _, err := dropTornTails(filepath.Dir(filepath.Dir(dir))); err != nil {
		t.Fatal(err)
	}
	store := New(Options{Dir: dir})
	c := config.NodeHostConfig{NodeHostDir: dir, Expert: config.ExpertConfig{FS: store.fs, LogDB: config.GetTinyMemLogDBConfig()}}
	db, err := logDBFactory{store}.Create(c, nil, []string{dir}, []string{dir})
	if err != nil {
		t.Fatal(err)
	}
	return db
}

// Zeros written in advance are neither read nor left behind, for any entry size and after both a
// shutdown and a kill.
func TestZerosAheadOfRaftLogs(t *testing.T) {
	t.Parallel()
	for name, size := range map[string]int{"small": 1500, "large": 100_000} {
		entries := uint64(900_000 / size)
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := filepath.Join(t.TempDir(), "host", "1")
			db := openTanIn(t, dir)
			state := raftpb.State{Term: 3, Vote: 2}
			logged, grown := 0, 0
			last := int64(0)
			for i := uint64(1); i <= entries; i++ {
				state.Commit = i
				saveRaft(t, db, raftpb.Update{EntriesToSave: []raftpb.Entry{{Index: i, Term: 3, Cmd: make([]byte, size)}}, State: state})
				logged += size
				if now := fileSizes(t, dir); now != last {
					last = now
					grown++
				}
				checkEntries(t, db, i, min(i, 3))
			}
			if size < 10_000 && (grown == 0 || grown > 10) {
				t.Errorf("the log became longer %d times in %d writes", grown, entries)
			}
			if size > 10_000 && last > int64(logged)*11/10 {
				t.Errorf("%d bytes for %d", last, logged)
			}
			killed := filepath.Join(t.TempDir(), "host", "1")
			copyTree(t, dir, killed)
			if err := db.Close(); err != nil {
				t.Fatal(err)
			}
			for _, dir := range []string{dir, killed} {
				db := openTanIn(t, dir)
				got, err := db.ReadRaftState(1, 1, 0)
				if err != nil || got.State != state || got.EntryCount != entries {
					t.Errorf("%+v, %v; want %+v with %d entries", got, err, state, entries)
				}
				checkEntries(t, db, entries, entries)
				if err := db.Close(); err != nil {
					t.Error(err)
				}
			}
		})
	}
}

// checkEntries reads the last count entries up to last.
func checkEntries(t *testing.T, db raftio.ILogDB, last, count uint64) {
	t.Helper()
	got, _, err := db.IterateEntries(nil, 0, 1, 1, last+1-count, last+1, math.MaxUint64)
	if err != nil || len(got) != int(count) || got[count-1].Index != last {
		t.Fatalf("%d entries up to %d: %d, %v", count, last, len(got), err)
	}
}

// fileSizes returns the length of all logs in dir.
func fileSizes(t *testing.T, dir string) int64 {
	t.Helper()
	logs, err := filepath.Glob(filepath.Join(dir, "tandb", "node-*", "*"+raftLogSuffix))
	if err != nil {
		t.Fatal(err)
	}
	sum := int64(0)
	for _, name := range logs {
		info, err := os.Stat(name)
		if err != nil {
			t.Fatal(err)
		}
		sum += info.Size()
	}
	return sum
}

func copyTree(t *testing.T, from, to string) {
	t.Helper()
	if err := os.CopyFS(to, os.DirFS(from)); err != nil {
		t.Fatal(err)
	}
}
