package log

import (
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/log/datadir"
)

// While a replica is sent, the others go on writing. What they write stays in their Raft logs until
// the node has it, or it would need another replica, and so on.
func TestWritesDuringAReplicaAreSentFromTheLog(t *testing.T) {
	t.Parallel()
	w := newNetwork(t, 3)
	dirs := []string{t.TempDir(), t.TempDir(), t.TempDir()}
	sending, send := make(chan struct{}, 10), make(chan struct{})
	options := func(node int) Options {
		o := w.options(dirs[node-1], datadir.FirstIdentity(NodeID(node), 1, 2, 3))
		o.Fold.(*mapFold).onSave = func() { sending <- struct{}{}; <-send }
		return o
	}
	logs := openNodes(t, options(1), options(2), options(3))
	closeNodes(t, logs[2])
	if _, err := logs[0].Barrier(testContext(t)); err != nil {
		t.Fatal(err)
	}
	writeTo(t, logs[0], 50)
	for _, l := range logs[:2] {
		snapshotAndForget(t, l)
	}
	opened := make(chan *Log)
	go func() { opened <- openNodes(t, options(3))[0] }()
	<-sending
	writeTo(t, logs[0], 100)
	for _, l := range logs[:2] { // which waits for nothing
		if err := l.Checkpoint(testContext(t)); err != nil {
			t.Error(err)
		}
	}
	close(send)
	for logs[2] = nil; logs[2] == nil; {
		writeTo(t, logs[0], 5)
		for _, l := range logs[:2] {
			if err := l.groups()[0].requestSnapshot(l.groups()[0].compactTo(1)); err != nil {
				t.Error(err)
			}
		}
		select {
		case logs[2] = <-opened:
		default:
		}
	}
	catchUp(t, logs...)
	if n := installed(logs[2]); n != 1 {
		t.Errorf("the node was sent %d replicas, want 1", n)
	}
	compareNodes(t, logs)
	closeNodes(t, logs...)
}

// The others go on writing while a node installs a replica, however long it takes, and the node does
// not need another one.
func TestWritesGoOnWhileAReplicaIsInstalled(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	w := newNetwork(t, 3)
	dirs := []string{t.TempDir(), t.TempDir(), t.TempDir()}
	installing, install := make(chan struct{}, 10), make(chan struct{})
	options := func(node int) Options {
		o := w.options(dirs[node-1], datadir.FirstIdentity(NodeID(node), 1, 2, 3))
		o.MaxBatchBytes, o.MaxEntryBytes = 16<<10, 16<<10
		o.Fold.(*mapFold).onRestore = func() error { installing <- struct{}{}; <-install; return nil }
		return o
	}
	logs := openNodes(t, options(1), options(2), options(3))
	closeNodes(t, logs[2])
	if _, err := logs[0].Barrier(testContext(t)); err != nil {
		t.Fatal(err)
	}
	writeTo(t, logs[0], 50)
	for _, l := range logs[:2] {
		snapshotAndForget(t, l)
	}
	opened := make(chan *Log)
	go func() { opened <- openNodes(t, options(3))[0] }()
	<-installing
	large := batchOf(write{Partition{Table: 1, ID: 0}, strings.Repeat("x", 15<<10)})
	for begin, n := time.Now(), 0; n < 200 || time.Since(begin) < 3*time.Second; n++ {
		if err := proposeSurely(t, logs[0], large); err != nil {
			t.Fatalf("write %d: %v", n, err)
		}
		if n%20 > 0 {
			continue
		}
		for _, l := range logs[:2] {
			if err := l.groups()[0].requestSnapshot(l.groups()[0].compactTo(1)); err != nil {
				t.Error(err)
			}
		}
	}
	close(install)
	logs[2] = <-opened
	catchUp(t, logs...)
	if n := installed(logs[2]); n != 1 {
		t.Errorf("the node was sent %d replicas, want 1", n)
	}
	compareNodes(t, logs)
	closeNodes(t, logs...)
}

// A node that was sent a replica makes a snapshot of its own and is restarted. The file of the replica
// is gone then, and must not be missed.
func TestRestartAfterAReplica(t *testing.T) {
	t.Parallel()
	w := newNetwork(t, 3)
	dirs := []string{t.TempDir(), t.TempDir(), t.TempDir()}
	options := func(node int) Options {
		return w.options(dirs[node-1], datadir.FirstIdentity(NodeID(node), 1, 2, 3))
	}
	logs := openNodes(t, options(1), options(2), options(3))
	closeNodes(t, logs[2])
	writeTo(t, logs[0], 50)
	for _, l := range logs[:2] {
		snapshotAndForget(t, l)
	}
	logs[2] = openNodes(t, options(3))[0]
	catchUp(t, logs...)
	if n := installed(logs[2]); n != 1 {
		t.Fatalf("the node was sent %d replicas, want 1", n)
	}
	for range 3 {
		snapshotAndForget(t, logs[2])
		closeNodes(t, logs[2])
		logs[2] = openNodes(t, options(3))[0]
		writeTo(t, logs[0], 5)
		catchUp(t, logs...)
	}
	compareNodes(t, logs)
	closeNodes(t, logs...)
}
