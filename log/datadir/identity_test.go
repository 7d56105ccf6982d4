package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/system/durable"
	"kalamlog.dev/kalam/log/internal/fileio"
	"kalamlog.dev/kalam/log/internal/types"
)

func TestIdentityRoundTrip(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if _, err := ReadIdentity(vfs.Default, dir); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("of an empty directory: %v", err)
	}
	joined := JoiningIdentity(3+2*(types.MaxNodeID+1), "some cluster")
	for _, id := range []Identity{FirstIdentity(2, 1, 2, 3), joined} {
		if err := WriteIdentity(vfs.Default, dir, id); err != nil {
			t.Fatal(err)
		}
		got, err := ReadIdentity(vfs.Default, dir)
		if err != nil {
			t.Fatal(err)
		}
		if !reflect.DeepEqual(got, id) {
			t.Errorf("have %+v, want %+v", got, id)
		}
	}
	if joined.Node != 3 || joined.Replica.Node() != 3 {
		t.Errorf("the replica of node 3 is one of node %d", joined.Replica.Node())
	}
}

func TestIdentityOfTheFirstRelease(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "floor"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	id, err := ReadIdentity(vfs.Default, dir)
	if err != nil || id.Node != 1 || id.Target != soloTarget || id.Members[1] != soloTarget {
		t.Errorf("have %+v, %v", id, err)
	}
}

// A flipped bit never makes another identity.
func TestDamagedIdentity(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	id := FirstIdentity(2, 1, 2, 3)
	if err := WriteIdentity(vfs.Default, dir, id); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, IdentityFile)
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for bit := range 8 * len(whole) {
		damaged := append([]byte(nil), whole...)
		damaged[bit/8] ^= 1 << (bit % 8)
		if err := os.WriteFile(path, damaged, 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := ReadIdentity(vfs.Default, dir)
		var c *fileio.CorruptionError
		if err == nil && !reflect.DeepEqual(got, id) || err != nil && !errors.As(err, &c) {
			t.Fatalf("bit %d: %+v, %v", bit, got, err)
		}
	}
}

func TestIdentitiesThatCannotBe(t *testing.T) {
	t.Parallel()
	for name, id := range map[string]Identity{
		"no node":             {},
		"replica of another":  {Node: 1, Replica: 2, Target: TargetOf(1)},
		"unknown target":      {Node: 1, Replica: 1, Target: "localhost:1"},
		"not among the first": {Node: 1, Replica: 1, Target: TargetOf(1), Members: map[types.ReplicaID]string{2: TargetOf(2)}},
		"node out of range":   FirstIdentity(types.MaxNodeID+1, types.MaxNodeID+1),
	} {
		if err := WriteIdentity(vfs.Default, t.TempDir(), id); err == nil {
			t.Errorf("%s: written", name)
		}
	}
}

func FuzzDecodeIdentity(f *testing.F) {
	alone, err := encodeIdentity(FirstIdentity(1, 1))
	if err != nil {
		f.Fatal(err)
	}
	f.Add(alone, false)
	f.Add([]byte(`{"node":2}`), true)
	f.Add([]byte(identityHeading), false)
	f.Fuzz(func(t *testing.T, data []byte, seal bool) {
		if seal { // get past the checksum
			data = fmt.Appendf(nil, "%s%08x\n%s", identityHeading, fileio.Checksum(0, data), data)
		}
		id, err := decodeIdentity(data)
		if err != nil {
			return
		}
		raw, err := encodeIdentity(id)
		if err != nil {
			t.Fatal(err)
		}
		if again, err := decodeIdentity(raw); err != nil || !reflect.DeepEqual(again, id) {
			t.Fatalf("%+v became %+v, %v", id, again, err)
		}
	})
}

func TestFoldersOfGroupsSurviveALossOfPower(t *testing.T) {
	t.Parallel()
	disk := vfs.NewCrashableMem()
	if err := durable.MkdirAll(disk, "/data", 0o700); err != nil {
		t.Fatal(err)
	}
	// The state makes the directory first, and an earlier release did not sync its name.
	if err := errors.Join(disk.MkdirAll("/data/groups/2/state", 0o700), MakeGroupDir(disk, "/data", 2)); err != nil {
		t.Fatal(err)
	}
	if _, err := disk.CrashClone(vfs.CrashCloneCfg{}).Stat("/data/groups/2"); err != nil {
		t.Error(err)
	}
}

func TestRestoreInterruptedBeforeItsMarkIsRepeated(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, RestoreFile+".new"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := PrepareRestore(dir); err != nil {
		t.Error(err)
	}
}
