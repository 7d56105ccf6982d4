package raftstore

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/lni/dragonboat/v4/raftpb"
)

func TestExistingDirectoryKeepsItsStepWorkers(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	want := func(groups int, step, apply uint64) {
		t.Helper()
		if c := engineConfig(dir, groups); c.ExecShards != step || c.ApplyShards != apply {
			t.Errorf("%d groups get %+v", groups, c)
		}
	}
	want(1, 4, 16)
	want(64, 16, 64)
	if err := os.MkdirAll(filepath.Join(dir, "host", deploymentDir, "tandb"), 0o700); err != nil {
		t.Fatal(err)
	}
	want(8, 4, 16)
	recorded := append(make([]byte, 8), raftpb.MustMarshal(&raftpb.RaftDataStatus{StepWorkerCount: 6})...)
	if err := os.WriteFile(filepath.Join(dir, flagFile), recorded, 0o600); err != nil {
		t.Fatal(err)
	}
	want(8, 6, 16)
}
