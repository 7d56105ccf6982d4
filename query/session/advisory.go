package session

import (
	"context"
	"errors"
	"time"

	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/query/call"
)

// confirmAdvisory is Session.confirmAdvisory for a block that may have no session.
func (b *Block) confirmAdvisory(ctx context.Context) (epoch string, err error) {
	if s := Of(b.local); s != nil && b.local.Front == nil {
		return s.confirmAdvisory(ctx)
	}
	if epoch, err = b.local.Locks().Confirm(ctx); err != nil {
		return "", call.AsProblem(ctx, err)
	}
	return epoch, nil
}

// confirmAdvisory returns the epoch of the session's advisory locks. If they are lost, it aborts the
// transaction. It also ends the connection if a lock was to outlast that, because PostgreSQL's clients
// assume that they hold a lock while they are connected. The caller holds mu.
func (s *Session) confirmAdvisory(ctx context.Context) (epoch string, err error) {
	if !s.block.local.Advisory.Active() {
		return "", nil
	}
	lasting := s.block.local.Advisory.Lasting()
	if epoch, err = s.block.local.Advisory.Confirm(ctx); !errors.Is(err, lock.ErrAdvisoryLost) {
		return epoch, call.AsProblem(ctx, err)
	}
	if s.block.tx != nil {
		s.block.abort(ctx, err)
	}
	if lasting && s.interrupt != nil {
		s.interrupt(err)
	}
	return "", err
}

// watchAdvisory confirms the locks of a connection while it is idle. The caller holds mu.
func (s *Session) watchAdvisory(ctx context.Context) {
	if s.watching || s.interrupt == nil || !s.block.local.Advisory.Active() {
		return
	}
	s.watching = true
	ctx = context.WithoutCancel(ctx)
	var check func()
	check = func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.watching = !s.closed && s.block.local.Advisory.Active(); s.watching {
			_, _ = s.confirmAdvisory(ctx) // the connection or the transaction receives the error
			s.Publish()
			time.AfterFunc(time.Second, check)
		}
	}
	time.AfterFunc(time.Second, check)
}
