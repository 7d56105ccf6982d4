package durable

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestDirectoriesSurviveALossOfPower(t *testing.T) {
	for _, dir := range []string{"/a", "/a/b/c", "/a/b/", "a/b"} {
		disk := vfs.NewCrashableMem()
		if err := MkdirAll(disk, dir, 0o700); err != nil {
			t.Fatal(err)
		}
		if _, err := disk.CrashClone(vfs.CrashCloneCfg{}).Stat(disk.PathJoin(dir)); err != nil {
			t.Errorf("%s: %v", dir, err)
		}
	}
}
