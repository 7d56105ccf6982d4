package datadir

import (
	"errors"
	"slices"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"kalamlog.dev/kalam/internal/system/durable"
	"kalamlog.dev/kalam/log/internal/fileio"
)

// mountedState is a file system on which d/state is a mount point.
type mountedState struct{ vfs.FS }

func (m mountedState) Rename(from, to string) error {
	if from == "d/state" {
		return syscall.EBUSY
	}
	return m.FS.Rename(from, to)
}

func (mountedState) Link(string, string) error { return syscall.EXDEV }

// The power fails at each file operation in turn. The node then has its old identity and repeats
// the call, or has the new one and nothing else of the old replica.
func TestReplaceDivergedSurvivesACrash(t *testing.T) {
	t.Parallel()
	old, next := JoiningIdentity(2, "cluster"), JoiningIdentity(1026, "cluster")
	old.Diverged = "it differs"
	for failAt, done := int32(0), false; !done; failAt++ {
		disk := vfs.NewCrashableMem()
		err := errors.Join(durable.MkdirAll(disk, "d/state/b", 0o700), durable.MkdirAll(disk, "d/state/"+LostAndFound, 0o700), WriteIdentity(disk, "d", old))
		for _, name := range []string{"floor", "raft", "segments", "segments.incoming", "state/a", "state/b/c", "kalam.toml"} {
			err = errors.Join(err, fileio.ReplaceFile(disk, "d/"+name, []byte(name)))
		}
		if err != nil {
			t.Fatal(err)
		}
		failing := errorfs.Wrap(mountedState{disk}, errorfs.ErrInjected.If(errorfs.OnIndex(failAt)))
		done = ReplaceDiverged(failing, "d", old, next, []string{"state"}) == nil

		disk = disk.CrashClone(vfs.CrashCloneCfg{})
		id, err := ReadIdentity(disk, "d")
		if err == nil && id.Replica == old.Replica && !done {
			err = ReplaceDiverged(mountedState{disk}, "d", old, next, []string{"state"})
		}
		if err != nil {
			t.Fatalf("operation %d: %v", failAt, err)
		}
		for dir, want := range map[string][]string{
			"d":                  {"diverged.2", "kalam.toml", "node", "state"},
			"d/state":            {LostAndFound},
			"d/diverged.2/state": {"a", "b"},
			"d/diverged.2":       {"floor", "node", "raft", "segments", "segments.incoming", "state"},
		} {
			names, _ := disk.List(dir)
			names = slices.DeleteFunc(names, func(name string) bool { return name == "LOCK" })
			if slices.Sort(names); !slices.Equal(names, want) {
				t.Fatalf("operation %d: %s has %v", failAt, dir, names)
			}
		}
		if info, err := disk.Stat("d/diverged.2/state/b/c"); err != nil || info.Size() != int64(len("state/b/c")) {
			t.Fatalf("operation %d: the copy is incomplete: %v", failAt, err)
		}
		if id, err := ReadIdentity(disk, "d"); err != nil || id.Replica != next.Replica || len(DivergedCopies(disk, "d")) != 1 {
			t.Fatalf("operation %d: the identity is %+v, %v", failAt, id, err)
		}
	}
}
