package log

import (
	"context"
	"log/slog"
	"time"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/statemachine"

	"kalamlog.dev/kalam/log/raftstore"
)

// Host runs the Raft replicas of a node. It lists all that this package asks of dragonboat, so
// that package simraft can take its place. dragonboat.NodeHost documents the methods and their
// errors; a shard is a group.
type Host interface {
	StartOnDiskReplica(
		members map[uint64]string, join bool, create statemachine.CreateOnDiskStateMachineFunc, c config.Config,
	) error
	StopReplica(group, replica uint64) error
	SyncRemoveData(ctx context.Context, group, replica uint64) error
	Close()

	// Submit proposes a command. It does not retain command.
	Submit(group GroupID, command []byte) (Pending, error)
	SyncRead(ctx context.Context, group uint64, query any) (any, error)
	ReadIndex(group uint64, timeout time.Duration) (*dragonboat.RequestState, error)
	SyncRequestSnapshot(ctx context.Context, group uint64, o dragonboat.SnapshotOption) (uint64, error)

	SyncGetShardMembership(ctx context.Context, group uint64) (*dragonboat.Membership, error)
	SyncRequestAddNonVoting(ctx context.Context, group, replica uint64, target string, version uint64) error
	SyncRequestAddReplica(ctx context.Context, group, replica uint64, target string, version uint64) error
	SyncRequestDeleteReplica(ctx context.Context, group, replica, version uint64) error
	RequestLeaderTransfer(group, replica uint64) error
	GetNodeHostInfo(dragonboat.NodeHostInfoOption) *dragonboat.NodeHostInfo
}

// Pending is a command that was submitted to a Host.
type Pending interface {
	// Ended delivers one value when the proposal ends. A lost proposal may never end.
	Ended() <-chan dragonboat.RequestResult
	// Outcome is called once, with that value. The error is dragonboat.ErrShardNotReady if the
	// group did not take the command. After any other error, the outcome is unknown.
	Outcome(dragonboat.RequestResult) (statemachine.Result, error)
}

// RaftStore has the Raft logs of a node, and creates the Host that writes them. raftstore.Store
// documents the methods.
type RaftStore interface {
	NewHost(config.NodeHostConfig) (Host, error)
	SetGroup(group uint64, g raftstore.Group, r raftstore.Replica)
	RemoveLog(group, replica uint64) error
	StartsNonVoting(group uint64) (bool, error)
	PanicError(recovered any) error
	FinishStartup() map[uint64]raftstore.LogSize
	Commands(group, low, high uint64) ([]Entry, uint64, error)
	Rotate() (Rotation, error)
}

// Rotation describes the older files of a RaftStore. raftstore.Rotation documents the methods.
type Rotation interface {
	Next(group uint64) uint64
	Passed(group uint64) bool
	Erase() error
}

// dragonboatStore is the RaftStore of a server.
type dragonboatStore struct{ *raftstore.Store }

func openDragonboatStore(o raftstore.Options, logger *slog.Logger) (RaftStore, error) {
	if err := raftstore.Prepare(o.Dir, o.Replica.Target, logger); err != nil {
		return nil, err
	}
	return dragonboatStore{raftstore.New(o)}, raftstore.RemoveFormer(o.Dir, o.Replica)
}

// NewHost implements RaftStore.
func (s dragonboatStore) NewHost(c config.NodeHostConfig) (Host, error) {
	host, err := s.Store.NewHost(c)
	if err != nil {
		return nil, err
	}
	return dragonboatHost{host}, nil
}

// Rotate implements RaftStore.
func (s dragonboatStore) Rotate() (Rotation, error) { return s.Store.Rotate() }

// dragonboatHost is the Host of a server.
type dragonboatHost struct{ *dragonboat.NodeHost }

// proposalTimeout is when dragonboat itself gives up an entry.
const proposalTimeout = time.Hour

// Submit implements Host.
func (h dragonboatHost) Submit(group GroupID, command []byte) (Pending, error) {
	state, err := h.Propose(h.GetNoOPSession(uint64(group)), command, proposalTimeout)
	return dragonboatPending{state}, err
}

type dragonboatPending struct{ state *dragonboat.RequestState }

// Ended implements Pending.
func (p dragonboatPending) Ended() <-chan dragonboat.RequestResult { return p.state.ResultC() }

// Outcome implements Pending.
func (p dragonboatPending) Outcome(r dragonboat.RequestResult) (statemachine.Result, error) {
	switch {
	case r.Completed():
		p.state.Release()
		return r.GetResult(), nil
	case r.Dropped():
		p.state.Release()
		return statemachine.Result{}, dragonboat.ErrShardNotReady
	case r.Timeout():
		return statemachine.Result{}, dragonboat.ErrTimeout
	case r.Terminated():
		return statemachine.Result{}, dragonboat.ErrShardClosed
	}
	return statemachine.Result{}, dragonboat.ErrAborted
}
