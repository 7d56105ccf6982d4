package session

import (
	"context"
	"errors"

	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/session/setting"
	"kalamlog.dev/kalam/query/write"
)

// Remote is a transaction that has moved to another node. Its Block keeps an empty transaction in its
// place, which has its status and its idle timeout.
type Remote interface {
	// Fail records an error, and updates the Block.
	Fail(ctx context.Context)
	// Rollback ends the transaction.
	Rollback(ctx context.Context)
	// FetchCursor moves the cursor of a routine to this node, if there is one with the name.
	FetchCursor(ctx context.Context, name string) error
}

// Handover is a transaction without changes, locks and snapshot, in a form that can be sent to another
// node.
type Handover struct {
	User        string
	Now         int64
	Failed      bool
	Transaction write.Handover
	Savepoints  []HandedSavepoint
}

// HandedSavepoint is a savepoint of a Handover.
type HandedSavepoint struct {
	Name            string
	Stage           write.Stage
	Settings        setting.Portable
	Advisory, Bytes int
}

// OpenGuest makes local the state of a session that belongs to local.Front, and returns its block. The
// session appears in no list and counts toward no limit of this node.
func (m *Manager) OpenGuest(local *call.Local, address string) *Block {
	s := &Session{manager: m, block: Block{manager: m, local: local, brief: true}}
	s.pid, s.address, local.Session = local.ProcessID, address, s
	s.rows = func(relation string) []map[string]string { return local.Front.Rows(&s.caller, relation) }
	s.visible.Store(new(visibleSettings))
	return &s.block
}

// Transaction returns the open transaction, or nil. b may be nil.
func (b *Block) Transaction() *write.Interactive {
	if b == nil {
		return nil
	}
	return b.tx
}

// Remote returns the transaction if it has moved, and otherwise nil. b may be nil.
func (b *Block) Remote() Remote {
	if b == nil {
		return nil
	}
	return b.remote
}

// Began returns the start time of the open transaction in microseconds.
func (b *Block) Began() int64 { return b.now }

// Handover returns the state of a transaction for which write.Interactive.IsMovable holds.
func (b *Block) Handover() *Handover {
	h := &Handover{User: b.user, Now: b.now, Failed: b.failed != nil, Transaction: b.tx.Handover()}
	for i := range b.savepoints {
		s := &b.savepoints[i]
		h.Savepoints = append(h.Savepoints, HandedSavepoint{s.name, s.Stage(), s.settings.Portable(), s.advisory, s.bytes})
	}
	return h
}

// TakeOver replaces the transaction of b, which must be movable if there is one. The settings of the
// session are not part of h.
func (b *Block) TakeOver(ctx context.Context, c *call.Call, h *Handover) error {
	uncount, brief, settings := b.uncount, b.brief, b.local.Settings
	b.release(ctx)
	b.brief = true // the first Begin has counted it
	err := b.Begin(ctx, c, settings.Modes())
	if b.brief, b.local.Settings = brief, settings; !brief {
		b.uncount = uncount
	}
	if err != nil {
		b.uncount()
		b.local.Settings.End(false)
		b.failed = errFailed
		return err
	}
	tx := b.tx
	b.user, b.now = h.User, h.Now
	b.began.Store(h.Now)
	b.SetRemote(nil, h.Failed)
	err = tx.TakeOver(h.Transaction, b.local)
	for i := 0; i < len(h.Savepoints) && err == nil; i++ {
		from := &h.Savepoints[i]
		s := savepoint{Savepoint: tx.SavepointAt(from.Stage), name: from.Name, cursors: b.local.Cursors.Mark(), advisory: from.Advisory, bytes: from.Bytes}
		s.settings, err = from.Settings.State()
		b.savepoints = append(b.savepoints, s)
	}
	return err
}

// SetRemote records where the open transaction is, and whether it has failed. r is nil for this node.
func (b *Block) SetRemote(r Remote, failed bool) {
	if b.remote, b.failed = r, nil; failed {
		b.failed = errFailed
	}
}

// Conclude records that the transaction has ended on another node. If it has failed, the client must
// still end it.
func (b *Block) Conclude(ctx context.Context, failed bool) {
	b.SetRemote(nil, failed)
	b.abort(ctx, b.failed)
}

// Fail records the error of a statement, as Session.Do does.
func (b *Block) Fail(ctx context.Context) { b.fail(ctx) }

// Discard frees the transaction of a guest, which continues on another node. Unlike End, it keeps the
// settings and the advisory locks.
func (b *Block) Discard(ctx context.Context) {
	b.release(ctx)
	b.local.Cursors.CloseFrom(0)
}

// release ends the transaction of this node, without any effect on the session and its count.
func (b *Block) release(ctx context.Context) {
	local := b.local
	b.local, b.remote, b.uncount = new(call.Local), nil, func() {}
	b.End(ctx)
	b.local = local
}

// Checkpoint returns a function that undoes the statements which follow in a movable transaction,
// including the snapshot that they take.
func (b *Block) Checkpoint() (undo func(context.Context) error) {
	l, tx := b.local, b.tx
	at, settings, advisory, cursors := tx.Savepoint(), l.Settings, l.Locks().Mark(), l.Cursors.Mark()
	return func(ctx context.Context) error {
		if b.tx != tx {
			return errFailed
		}
		l.Settings.RollbackTo(settings)
		l.Locks().ReleaseFrom(ctx, advisory)
		l.Cursors.CloseFrom(cursors)
		tx.Isolation.Close()
		tx.Isolation, l.DropAtCommit = nil, nil
		return tx.RollbackTo(ctx, at)
	}
}

// ConfirmAdvisory confirms the advisory locks of a session for its statement on another node, which fails
// if they are lost. It ends the connection as Session.Do would.
func ConfirmAdvisory(ctx context.Context, local *call.Local) (epoch string, err error) {
	lasting := local.Advisory.Lasting()
	epoch, err = local.Locks().Confirm(ctx)
	if s := Of(local); errors.Is(err, lock.ErrAdvisoryLost) && lasting && s != nil && s.interrupt != nil {
		s.interrupt(err)
	}
	return epoch, err
}
