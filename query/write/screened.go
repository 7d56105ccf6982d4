package write

import (
	"context"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/constraint"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/read/access"
)

// Screened is a transaction on disk whose caller omits the rows that are refused; see
// constraint.Screening. It checks no privileges and fires no triggers. It is not safe for concurrent use.
type Screened struct {
	x     *Interactive
	empty access.Mark
}

// BeginScreened locks some tables of one Raft group for a transaction, which must be closed.
func (e *Engine) BeginScreened(ctx context.Context, c *call.Call, tables []log.TableID) (*Screened, error) {
	x, err := e.Begin(ctx, c)
	if err != nil {
		return nil, err
	}
	x.account.Exempt = true
	if err := x.spillAlone(ctx, tables...); err != nil {
		x.Rollback(ctx)
		return nil, err
	}
	return &Screened{x: x, empty: x.tx.changes.Mark()}, nil
}

// Restart discards all changes, but keeps the locks. It must precede the first Add.
func (s *Screened) Restart(screening *constraint.Screening) error {
	if err := s.x.tx.changes.Truncate(s.empty); err != nil {
		return err
	}
	p, err := s.x.tx.changes.Preview()
	p.Screening = screening
	return err
}

// Add evaluates a statement, or changes nothing if it fails.
func (s *Screened) Add(ctx context.Context, mutations []mutation.Mutation) error {
	return s.x.writeOnDisk(ctx, mutations)
}

// Check runs the postponed checks.
func (s *Screened) Check(ctx context.Context) error {
	_, err := s.x.finish(ctx)
	return err
}

// Commit writes the changes, provided that the mutations of header succeed.
func (s *Screened) Commit(ctx context.Context, header *mutation.Batch) (err error) {
	if s.x.tx.changes.IsEmpty() {
		_, err = s.x.engine.Writer.Write(lock.Exempt(ctx), header)
	} else {
		_, err = s.x.writeStaged(ctx, *header)
	}
	return err
}

// Blocked returns a context for other writes that the transaction waits for, so that a deadlock is
// detected.
func (s *Screened) Blocked(ctx context.Context) context.Context { return s.x.Locks.Blocked(ctx) }

// Close releases the locks and the disk space.
func (s *Screened) Close(ctx context.Context) { s.x.Rollback(ctx) }
