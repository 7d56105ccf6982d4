package datadir

import (
	"errors"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"kalamlog.dev/kalam/internal/system/durable"
	"kalamlog.dev/kalam/log/internal/fileio"
)

// The power fails at each file operation in turn. The node then has its old identity and repeats
// the call, or has the new one and nothing else of the old replica.
func TestReplaceDivergedSurvivesACrash(t *testing.T) {
	t.Parallel()
	old, next := JoiningIdentity(2, "cluster"), JoiningIdentity(1026, "cluster")
	old.Diverged = "it differs"
	for failAt, done := int32(0), false; !done; failAt++ {
		disk := vfs.NewCrashableMem()
		err := errors.Join(durable.MkdirAll(disk, "d", 0o700), WriteIdentity(disk, "d", old))
		for _, name := range []string{"floor", "raft", "segments", "segments.incoming", "state", "kalam.toml"} {
			err = errors.Join(err, fileio.ReplaceFile(disk, "d/"+name, nil))
		}
		if err != nil {
			t.Fatal(err)
		}
		failing := errorfs.Wrap(disk, errorfs.ErrInjected.If(errorfs.OnIndex(failAt)))
		done = ReplaceDiverged(failing, "d", old, next, []string{"state"}) == nil

		disk = disk.CrashClone(vfs.CrashCloneCfg{})
		id, err := ReadIdentity(disk, "d")
		if err == nil && id.Replica == old.Replica && !done {
			err = ReplaceDiverged(disk, "d", old, next, []string{"state"})
		}
		if err != nil {
			t.Fatalf("operation %d: %v", failAt, err)
		}
		for dir, want := range map[string][]string{
			"d":            {"diverged.2", "kalam.toml", "node"},
			"d/diverged.2": {"floor", "node", "raft", "segments", "segments.incoming", "state"},
		} {
			names, _ := disk.List(dir)
			names = slices.DeleteFunc(names, func(name string) bool { return name == "LOCK" })
			if slices.Sort(names); !slices.Equal(names, want) {
				t.Fatalf("operation %d: %s has %v", failAt, dir, names)
			}
		}
		if id, err := ReadIdentity(disk, "d"); err != nil || id.Replica != next.Replica || len(DivergedCopies(disk, "d")) != 1 {
			t.Fatalf("operation %d: the identity is %+v, %v", failAt, id, err)
		}
	}
}
