package log

import (
	"context"
	"errors"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/lni/dragonboat/v4/raftpb"

	"kalamlog.dev/kalam/log/datadir"
)

// A replica whose committed entry the leader lacks stops, and never opens again. It still votes,
// because the other of two voters could not remove it otherwise.
func TestDivergedReplicaOnlyVotesForItsRemoval(t *testing.T) {
	t.Parallel()
	w, dir := newNetwork(t, 2), t.TempDir()
	logs := openNodes(t, w.options(t.TempDir(), datadir.FirstIdentity(1, 1, 2)), w.options(dir, datadir.FirstIdentity(2, 1, 2)))
	healthy, diverged := logs[0], logs[1]
	writeTo(t, healthy, 1)
	catchUp(t, logs...)

	replica := diverged.growth.identity().Replica
	conflicting := &raftpb.Message{Type: raftpb.Replicate, ShardID: 1, To: uint64(replica), Term: math.MaxInt64, LogIndex: 1, LogTerm: math.MaxInt64}
	eventually(t, "the last entry is saved as committed", func() bool { return !diverged.groups()[0].admits(conflicting) })
	if _, err := diverged.Propose(testContext(t), batchOf(write{Partition{Table: 1}, "x"})); err == nil || !errors.Is(diverged.Err(), ErrDiverged) {
		t.Fatalf("a write returns %v, and the log has failed with %v", err, diverged.Err())
	}
	diverged.MarkDiverged("a later reason")
	_ = diverged.Close() // it repeats the failure
	id, err := datadir.ReadIdentity(vfs.Default, dir)
	if err != nil || !strings.Contains(id.Diverged, "which the leader does not have") {
		t.Fatalf("the recorded reason is %q: %v", id.Diverged, err)
	}

	errStopped := errors.New("stopped")
	ctx, stop := context.WithCancelCause(t.Context())
	opened := make(chan struct{})
	go func() {
		defer close(opened)
		l, err := Open(ctx, w.options(dir, id))
		if err == nil {
			_ = l.Close() // the test fails anyway
		}
		if !errors.Is(err, ErrRemoved) && !errors.Is(err, errStopped) { // a replica need not learn of its removal
			t.Errorf("opening the diverged replica returns %v", err)
		}
	}()
	defer func() { stop(errStopped); <-opened }()
	eventually(t, "the replica is removed", func() bool {
		members, err := healthy.Members(testContext(t))
		return err == nil && healthy.Membership().RemoveMember(testContext(t), members, replica) == nil
	})
	stop(errStopped)
	<-opened
	writeTo(t, healthy, 1)
}

// ErrDiverged promises that the next start replaces the replica, which requires the record.
func TestDivergenceThatCannotBeRecordedStopsTheLog(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	l := openNodes(t, testOptions(dir))[0]
	if err := os.WriteFile(filepath.Join(dir, datadir.IdentityFile), []byte("damaged"), 0o600); err != nil {
		t.Fatal(err)
	}
	l.MarkDiverged("the digests differ")
	if err := l.Err(); err == nil || errors.Is(err, ErrDiverged) || !strings.Contains(err.Error(), "the digests differ") {
		t.Errorf("the log has failed with %v", err)
	}
}
