package log

import (
	"io"

	"github.com/lni/dragonboat/v4/statemachine"

	"kalamlog.dev/kalam/log/internal/entry"
	"kalamlog.dev/kalam/log/internal/replica"
)

// machine hands what dragonboat's on-disk state machine gets to a replica. The replica was opened
// before the group started.
//
// dragonboat ends the process on almost any error of a state machine. None is returned for that:
// the replica tells the owner of the Log, which ends in its own order. DESIGN.md has the table.
type machine struct {
	replica *replica.Replica
	group   *group
	opened  Index
}

var _ statemachine.IOnDiskStateMachine = (*machine)(nil)

// Open returns the index of the durable checkpoint.
func (m *machine) Open(<-chan struct{}) (uint64, error) { return uint64(m.opened), nil }

// Update applies entries. After a failure of storage it swallows them: nothing is acknowledged, and
// the next start applies them again.
func (m *machine) Update(entries []statemachine.Entry) ([]statemachine.Entry, error) {
	start := m.group.log.options.Clock.Now()
	batch := make([]entry.Committed, len(entries))
	for i, e := range entries {
		batch[i] = entry.Committed{Index: Index(e.Index), Data: e.Cmd}
	}
	results, err := m.replica.Apply(batch)
	if err != nil {
		return entries, nil //nolint:nilerr // the replica has told its owner; the proposer does not acknowledge
	}
	for i := range entries {
		entries[i].Result = statemachine.Result{Value: entries[i].Index, Data: results[i]}
	}
	m.group.log.metrics.Apply.Observe(m.group.log.options.Clock.Now().Sub(start).Seconds())
	return entries, nil
}

// Lookup returns the applied index. Behind a ReadIndex it covers everything acknowledged before.
func (m *machine) Lookup(any) (any, error) { return m.replica.Store.Applied(), nil }

// Sync makes everything applied durable. dragonboat calls it before it notes a snapshot, which must
// not claim more than is durable. It also calls it after a snapshot was installed and every few
// minutes, when nothing depends on it.
func (m *machine) Sync() error {
	if err := m.replica.Sync(); err != nil && m.group.snapshotting.Load() {
		return errSnapshotSkipped{err}
	}
	return nil
}

// errSnapshotSkipped makes dragonboat abandon a snapshot, as it does when a newer snapshot has
// arrived. It is the only error after which dragonboat continues.
type errSnapshotSkipped struct{ why error }

func (e errSnapshotSkipped) Error() string { return "the state is not durable: " + e.why.Error() }

// Is matches dragonboat's unexported error for an outdated snapshot.
func (e errSnapshotSkipped) Is(target error) bool { return target.Error() == "snapshot out of date" }

// PrepareSnapshot implements statemachine.IOnDiskStateMachine. What fails is told by SaveSnapshot:
// the follower would wait for ever for a snapshot that was not even prepared.
func (m *machine) PrepareSnapshot() (any, error) {
	if m.group.log.hasDiverged() {
		return ErrDiverged, nil
	}
	v, err := m.replica.NewView()
	if err != nil {
		return err, nil //nolint:nilerr // it is the view
	}
	m.group.followers.sending(v.Index)
	return v, nil
}

// SaveSnapshot implements statemachine.IOnDiskStateMachine. It writes only a reference to the view,
// which a replicaLink transfers before it passes the reference on.
func (m *machine) SaveSnapshot(view any, w io.Writer, _ <-chan struct{}) error {
	v, ok := view.(*replica.View)
	if !ok {
		err, _ := view.(error)
		m.group.cannotSend(err)
		return statemachine.ErrSnapshotAborted
	}
	return m.group.outgoing.Add(v, w) // dragonboat buffers it
}

// RecoverFromSnapshot implements statemachine.IOnDiskStateMachine. After a failure it keeps
// dragonboat waiting until the Log closes: the entries that follow the snapshot cannot be applied
// without it.
func (m *machine) RecoverFromSnapshot(r io.Reader, stop <-chan struct{}) error {
	m.group.installLimiter.begin()
	defer m.group.installLimiter.end()
	if err := m.group.incoming.Install(r, stop); err != nil {
		<-stop
		return statemachine.ErrSnapshotStopped
	}
	m.group.incoming.Sweep(m.replica.Store.Applied())
	return nil
}

// Close does nothing: the Log owns the replica and closes it after the group.
func (m *machine) Close() error { return nil }
