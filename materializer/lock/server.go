package lock

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"kalamlog.dev/kalam/internal/concurrent/longlock"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
)

// server keeps the locks of a Raft group during one term of this node's leadership.
type server struct {
	manager *Manager
	*Options
	group  log.GroupID
	leader log.Leader
	table  *table
	stop   context.CancelFunc
	done   <-chan struct{}

	epochMu longlock.Mutex // held while the epoch is written
	epoch   string

	excluded atomic.Uint64 // the groups in which witnesses of earlier epochs may remain

	mu       sync.Mutex
	guarded  map[log.TableID]*guardedTable
	position log.Position // includes the writes of all former holders
}

// guardedTable is a table whose writers take locks.
type guardedTable struct {
	announce longlock.Once
	related  longlock.Once // announces it again if it gets a foreign key
	used     time.Time
}

func (s *server) serve(ctx context.Context, r *Request) (reply Reply, err error) {
	if r.Fresh {
		if err := s.manager.barrier(ctx, s.group); err != nil {
			return reply, err
		}
	}
	if r.Central && s.Spread() {
		return reply, ErrLost
	}
	switch r.Op {
	case opAcquire, opTry, opAwait:
		reply, err = s.acquire(ctx, r)
	case opCompact: // the locks of its tables have prepared them
		reply, err = s.table.acquireCompact(r)
		reply.At.Position = s.include(s.Log.Position())
	case opRelease:
		s.include(r.At.Position)
		s.table.release(r.Owner.ID, r.Mark)
	case opUnlock:
		s.include(r.At.Position)
		err = s.table.unlock(r)
	case opConfirm:
		reply.Epoch, err = s.confirm(r.Owner.ID)
	default:
		err = problem.New(problem.Unsupported, "unknown lock operation %q", r.Op)
	}
	return reply, err
}

func (s *server) acquire(ctx context.Context, r *Request) (reply Reply, err error) {
	if err := s.prepare(ctx, r); err != nil {
		return reply, err
	}
	if (r.Op == opTry || r.Timeout > 0) && s.Spread() {
		s.releaseEnded(ctx, s.table.conflicting(r))
	}
	reply.Busy, err = s.table.acquire(ctx, r)
	reply.At.Position = s.include(s.Log.Position())
	if err != nil || r.Owner.Kind != Transaction || r.Owner.Node == s.Log.Node() || !s.Spread() {
		return reply, err
	}
	if reply.Epoch, err = s.confirm(r.Owner.ID); err != nil {
		return reply, errNotLeader // the repeated request tells whether the owner has lost anything
	}
	return reply, nil
}

// epochGroups returns the groups that store the epoch of s.
func (s *server) epochGroups() log.GroupSet {
	if s.Spread() {
		return log.GroupSet(0).With(s.group)
	}
	return log.AllGroups
}

// include adds p to the position of future grants, and returns that position.
func (s *server) include(p log.Position) log.Position {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.position = s.position.Max(p)
	return s.position
}

// prepare excludes the writers that hold no locks of this server from the tables of a request.
func (s *server) prepare(ctx context.Context, r *Request) error {
	if r.Owner.Kind == Write {
		return nil
	}
	for i, c := range r.Claims {
		if t := c.Partition.Table; c.Partition.ID != advisoryPartition && (i == 0 || t != r.Claims[i-1].Partition.Table) {
			g := s.use(t)
			once := &g.announce
			if s.Related(t) {
				once = &g.related
			}
			once.Do(func() { s.guard(context.WithoutCancel(ctx), []log.TableID{t}, nil) })
		}
	}
	s.epochMu.Lock()
	defer s.epochMu.Unlock()
	switch {
	case r.Owner.Kind != Transaction:
		return nil
	case s.epoch == "":
		return s.newEpoch(ctx)
	case s.Spread():
		return nil
	}
	if err := s.Epochs.Extend(ctx, s.epoch); err != nil {
		return errNotLeader.Because(err)
	}
	return nil
}

func (s *server) use(t log.TableID) *guardedTable {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.guarded[t] == nil {
		s.guarded[t] = new(guardedTable)
	}
	s.guarded[t].used = now()
	return s.guarded[t]
}

// newEpoch invalidates all confirmed commits that are not applied yet. The caller holds epochMu.
func (s *server) newEpoch(ctx context.Context) error {
	if s.Peers == nil {
		return nil
	}
	epoch, err := s.storeEpoch(ctx)
	if err == nil && s.Spread() {
		var silent log.GroupSet
		if silent, err = s.removeWitnesses(ctx, log.AllGroups); silent != 0 && err == nil {
			s.excluded.Or(uint64(silent))
			epoch, err = s.storeEpoch(ctx)
		}
	}
	if err != nil {
		return errNotLeader.Because(err)
	}
	s.epoch = epoch
	return nil
}

func (s *server) storeEpoch(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	epoch := newEpochExcluding(log.GroupSet(s.excluded.Load()))
	return epoch, s.Epochs.Store(ctx, s.epochGroups(), epoch)
}

// confirm returns the epoch if an owner still has its locks.
func (s *server) confirm(id int64) (string, error) {
	s.epochMu.Lock()
	defer s.epochMu.Unlock()
	if s.epoch != "" && !s.Epochs.Is(s.epochGroups(), s.epoch) { // another leader has written one
		s.stop()
		return "", ErrLost
	}
	if !s.table.has(id) {
		return "", ErrLost
	}
	return s.epoch, nil
}
