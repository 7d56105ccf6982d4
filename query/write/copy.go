package write

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/triggerdef"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/restart"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
)

// A step of COPY ends at the first of these limits.
const (
	copyStepRows  = 10_000
	copyStepBytes = 2 << 20
)

// EndsCopyBatch reports whether COPY commits the rows that it has collected, or without steps moves them to disk.
func EndsCopyBatch(rows, bytes int, steps bool) bool {
	if steps {
		return rows == copyStepRows || bytes > copyStepBytes
	}
	return rows > maxInteractiveRows || bytes+rows*mutationOverhead > maxInteractiveBytes
}

// Source returns the next row of COPY FROM and its line, or io.EOF. The row is valid until the next call.
type Source func() (values []datum.Value, line int64, err error)

// CopyError is an error of a COPY that has begun to read its rows, and so cannot be run again.
type CopyError struct {
	Err  error
	Line int64 // 0 if no single row is the cause
	Kept int64 // the rows of the steps that were committed
}

func (e *CopyError) Error() string { return e.Err.Error() }
func (e *CopyError) Unwrap() error { return e.Err }

// copier inserts the rows of a Source.
type copier struct {
	*inserter
	written *writing
	line    int64 // of the row that has failed

	sending   sync.WaitGroup // the step that is being committed, which owns written and failure
	sentLines []int64
	failure   error
}

// Copy is Insert for the rows of a Source, which it opens after it has checked the privileges.
func (e *Engine) Copy(ctx context.Context, st call.Statement, terms Terms, insert parse.Insert, open func() (Source, error), out result.Sink) error {
	s := e.start(st, terms, out)
	defer s.close(ctx)
	t, _, err := s.writable(insert.Table, insert)
	if err == nil {
		err = s.arm(t, triggerdef.Insert, nil)
	}
	if err != nil {
		return err
	}
	in, err := newInserter(s, t, insert)
	if err != nil {
		return err
	}
	for _, place := range in.places {
		in.set[place] = true
	}
	source, err := open()
	if err != nil {
		return err
	}
	c := &copier{inserter: in, written: &writing{statement: s, table: t}}
	if err := c.load(ctx, source); err != nil {
		return c.explain(call.AsProblem(ctx, cmp.Or(c.wait(), err)))
	}
	return nil
}

func (c *copier) load(ctx context.Context, source Source) error {
	for rows := 1; ; rows++ {
		if rows%rowsPerYield == 0 {
			_ = admission.Yield(ctx) // the source or the next write reports the end of ctx
		}
		values, line, err := source()
		if err == nil {
			err = c.add(values)
		} else if errors.Is(err, io.EOF) {
			return c.finish(ctx)
		}
		if err != nil {
			c.line = line
			return err
		}
		c.batch.lines = append(c.batch.lines, line)
		if full := EndsCopyBatch(len(c.batch.lines), c.bytes, c.Steps); !c.Steps {
			err = c.makeRoom(full)
		} else if full {
			err = c.flush(ctx)
		}
		if err != nil {
			return err
		}
	}
}

// flush begins to commit a step once the previous one has succeeded. The next is read meanwhile.
func (c *copier) flush(ctx context.Context) error {
	if err := c.wait(); err != nil || len(c.batch.lines) == 0 {
		return err
	}
	c.endRecords()
	b := c.batch
	c.sending.Go(func() {
		defer func() {
			if value := recover(); value != nil {
				c.failure = fmt.Errorf("write a step of COPY: %v", value)
			}
		}()
		c.failure = c.written.write(ctx, b)
	})
	c.batch, c.bytes, c.sentLines = c.statement.batch(), 0, b.lines
	c.batch.Mutations = make([]mutation.Mutation, 0, len(c.sentLines)+1)
	return nil
}

// wait returns the error of the last step, whose rows precede those of any other error.
func (c *copier) wait() error {
	if c.sending.Wait(); c.failure != nil {
		c.batch.lines, c.line = c.sentLines, 0
	}
	return c.failure
}

func (c *copier) finish(ctx context.Context) error {
	if !c.Steps {
		c.endRecords()
		return c.propose(ctx, c.table, c.batch, nil)
	}
	if err := cmp.Or(c.flush(ctx), c.wait()); err != nil {
		return err
	}
	return c.written.end(ctx)
}

func (c *copier) explain(err error) error {
	switch refusal, ok := errors.AsType[*rejection.Refusal](err); {
	case errors.Is(err, restart.ErrCatalogChanged):
		err = problem.New(problem.Serialization, "the privileges, policies or definition of the table changed during COPY").WithHint("run it again")
	case problem.HasReason(err, problem.Oversized) && !c.Steps:
		err = problem.As(err).WithHint("outside a transaction, COPY ... WITH (ATOMIC false) commits any number of rows in steps")
	case c.fires.hasBegun():
		c.line = int64(c.fires.run.Failed)
	case ok && c.records == nil && refusal.Mutation >= 0 && refusal.Mutation < len(c.batch.lines):
		c.line = c.batch.lines[refusal.Mutation]
	}
	return &CopyError{Err: err, Line: c.line, Kept: c.written.sum.RowCount}
}
