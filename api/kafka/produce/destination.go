package produce

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/constraint"
	"kalamlog.dev/kalam/materializer/mutation"
)

// Destination evaluates the rows of a commit, and then writes them atomically. *write.Screened is the
// implementation for any number of rows, and documents the methods.
type Destination interface {
	Restart(*constraint.Screening) error
	Add(context.Context, []mutation.Mutation) error
	Check(context.Context) error
	Commit(ctx context.Context, header *mutation.Batch) error
	Blocked(context.Context) context.Context
	Close(context.Context)
}

// The most that a commit writes in one log entry, which has up to 16 MiB.
const (
	maxEntryRows  = 100_000
	maxEntryBytes = 15 << 20
)

// entry is the Destination for rows that fit into one log entry. It takes no locks, so Commit fails if
// another writer has made a row invalid since Add.
type entry struct {
	s     *Service
	table log.TableID // any table of the commit

	preview *materializer.Preview
	rows    []mutation.Mutation
	bytes   int
}

func (e *entry) Restart(screening *constraint.Screening) error {
	e.preview, e.rows, e.bytes = e.s.o.Materializer.NewPreview(clock.Micros(e.s.o.Clock)), nil, 0
	e.preview.Screening, e.preview.Limit = screening, maxEntryRows
	return nil
}

func (e *entry) Add(_ context.Context, rows []mutation.Mutation) error {
	const framing = 8 // bytes of a mutation in addition to its key and row
	bytes := e.bytes
	for i := range rows {
		bytes += framing + rows[i].Size()
	}
	if bytes > maxEntryBytes {
		return materializer.ErrOutgrown
	}
	if err := e.preview.Add(&mutation.Batch{Mutations: rows}); err != nil {
		return err
	}
	e.rows, e.bytes = append(e.rows, rows...), bytes
	return nil
}

func (e *entry) Check(context.Context) error {
	e.preview.Commits = true
	return e.preview.Add(&mutation.Batch{Mutations: []mutation.Mutation{constraint.End{}.Mutation(e.table)}})
}

func (e *entry) Commit(ctx context.Context, header *mutation.Batch) error {
	b := *header
	b.Mutations = slices.Concat(header.Mutations, e.rows)
	_, err := e.s.o.Node.Write(ctx, &b)
	return err
}

func (*entry) Blocked(ctx context.Context) context.Context { return ctx }

func (*entry) Close(context.Context) {}
