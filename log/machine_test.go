package log

import (
	"context"
	"errors"
	"os"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/log/datadir"
)

// A leader whose replica is damaged goes on, and another one sends the copy that a new node needs.
func TestDamagedLeaderHasAnotherSendTheReplica(t *testing.T) {
	t.Parallel()
	w := newNetwork(t, 3)
	dirs := []string{t.TempDir(), t.TempDir(), t.TempDir()}
	counted := prometheus.NewRegistry()
	first := w.options(dirs[0], datadir.FirstIdentity(1, 1, 2))
	first.Registerer = counted
	logs := openNodes(t, first, w.options(dirs[1], datadir.FirstIdentity(2, 1, 2)))
	writeTo(t, logs[0], 400)
	catchUp(t, logs...)
	if err := logs[0].Membership().TransferLeader(testContext(t), firstGroup, 1); err != nil {
		t.Fatal(err)
	}
	for _, l := range logs {
		snapshotAndForget(t, l)
	}
	flipBitOf(t, segmentPath(dirs[0], Partition{Table: 1, ID: 0}, 0), 200)
	m, err := logs[0].Members(testContext(t))
	if err != nil {
		t.Fatal(err)
	}
	r := m.NextReplica(3)
	if err := logs[0].Membership().AddMember(testContext(t), m, r); err != nil {
		t.Fatal(err)
	}
	logs = append(logs, openNodes(t, w.options(dirs[2], datadir.JoiningIdentity(r, "")))...)
	if valueOf(t, counted, "kalam_log_replicas_unsent_total") == 0 {
		t.Error("the copy did not fail at first, or is not counted")
	}
	writeTo(t, logs[0], 10)
	catchUp(t, logs...)
	compareNodes(t, logs[1:])
	if err := logs[0].Err(); err != nil {
		t.Errorf("the damaged node: %v", err)
	}
	closeNodes(t, logs...)
}

func flipBitOf(t *testing.T, path string, at int64) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	b := make([]byte, 1)
	if _, err := f.ReadAt(b, at); err != nil {
		t.Fatal(err)
	}
	b[0] ^= 4
	if _, err := f.WriteAt(b, at); err != nil {
		t.Fatal(err)
	}
}

// A node that cannot install a snapshot says so and closes; dragonboat would end the process.
func TestFailureToTakeUpASnapshot(t *testing.T) {
	t.Parallel()
	w := newNetwork(t, 2)
	l := openNodes(t, w.options(t.TempDir(), datadir.FirstIdentity(1, 1)))[0]
	writeTo(t, l, 20)
	snapshotAndForget(t, l)
	m, err := l.Members(testContext(t))
	if err != nil {
		t.Fatal(err)
	}
	r := m.NextReplica(2)
	if err := l.Membership().AddMember(testContext(t), m, r); err != nil {
		t.Fatal(err)
	}
	o := w.options(t.TempDir(), datadir.JoiningIdentity(r, ""))
	o.Fold.(*mapFold).onRestore = func() error { return errInjected }
	if _, err := Open(testContext(t), o); !errors.Is(err, errInjected) {
		t.Errorf("open: %v", err)
	}
	closeNodes(t, l)
}

// unsyncedFold cannot become durable.
type unsyncedFold struct{ Fold }

func (unsyncedFold) Sync() error { return errInjected }

// A snapshot that would claim more than is durable is not noted, and the process lives to say why.
func TestFailedSyncBeforeASnapshotIsNoted(t *testing.T) {
	t.Parallel()
	o := testOptions(t.TempDir())
	o.Fold, o.CheckpointInterval = unsyncedFold{o.Fold}, time.Hour
	l := openNodes(t, o)[0]
	writeTo(t, l, 5)
	g := l.groups()[0]
	if err := g.compactRaftLog(); !errors.Is(err, errInjected) {
		t.Errorf("note a snapshot: %v", err)
	}
	if !errors.Is(l.Err(), errInjected) {
		t.Errorf("the log goes on: %v", l.Err())
	}
	closeNodes(t, l)
	l = openNodes(t, testOptions(o.Dir))[0]
	if got := len(readAll(t, l, Partition{Table: 2, ID: 0})); got != 5 {
		t.Errorf("%d changes are left of 5", got)
	}
	closeNodes(t, l)
}

// valueOf returns what a counter says.
func valueOf(t *testing.T, from prometheus.Gatherer, name string) float64 {
	t.Helper()
	families, err := from.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		if f.GetName() == name {
			return f.GetMetric()[0].GetCounter().GetValue()
		}
	}
	t.Fatalf("there is no metric %s", name)
	return 0
}

func TestDamagedLeaderWithoutASuccessorAsksNoNode(t *testing.T) {
	t.Parallel()
	w := newNetwork(t, 2)
	logs := openNodes(t, w.options(t.TempDir(), datadir.FirstIdentity(1, 1, 2)), w.options(t.TempDir(), datadir.FirstIdentity(2, 1, 2)))
	g, other := logs[0].groups()[0], logs[1].growth.identity().Replica
	g.handOver(testContext(t), failedSend{to: other, err: errInjected})
	if asked := g.lastAsked.Load(); asked != 0 {
		t.Errorf("replica %d is asked to lead, although it lacks the data", asked)
	}
	closeNodes(t, logs[1])
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	const previous = 7
	g.lastAsked.Store(previous)
	g.handOver(ended, failedSend{to: 3, err: errInjected})
	if asked := g.lastAsked.Load(); asked != previous {
		t.Errorf("replica %d is asked to lead, although the members are unknown", asked)
	}
}
