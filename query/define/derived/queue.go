package derived

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/define/option"
	"kalamlog.dev/kalam/query/describe/dump"
	"kalamlog.dev/kalam/query/parse"
)

// withoutDumpOptions replaces the options by which pg_dump states a queue, row security and the key of a view.
func withoutDumpOptions(st parse.CreateDerived) parse.CreateDerived {
	if st.Queue {
		return st
	}
	st.Table.Options = slices.DeleteFunc(slices.Clone(st.Table.Options), func(o parse.Option) bool {
		switch {
		case o.Name == "type" && o.Value == "queue":
			st.Queue = true
		case o.Name == dump.RowSecurityOption && o.Value == "enabled":
			st.RowSecurity = true
		case o.Name == dump.KeyOption && st.Table.Key == nil:
			st.Table.Key = option.Names(o)
		default:
			return false
		}
		return true
	})
	return st
}

// shapeQueue defines the columns of a new queue.
func (d *derivation) shapeQueue() (err error) {
	t := d.table
	s := &row.Schema{Version: 1, Key: []int{len(d.columns)}, Columns: append(slices.Clip(d.columns),
		row.Column{Name: catalog.JobColumn, Type: datum.Type{Kind: datum.BigInt}, NotNull: true},
		row.Column{Name: catalog.DueColumn, Type: datum.Type{Kind: datum.TimestampTZ}, NotNull: true},
		row.Column{Name: catalog.AttemptsColumn, Type: datum.Type{Kind: datum.Integer}, NotNull: true},
	)}
	taken := slices.ContainsFunc(d.columns, func(c row.Column) bool { return strings.EqualFold(c.Name, catalog.ErrorColumn) })
	if !taken && d.Writer.Has(feature.Pipelines) {
		s.Columns = append(s.Columns, ddl.ErrorColumn())
	}
	t.Kind, t.Partitions, t.Versions = catalog.Shared, 1, []*row.Schema{s}
	d.queue.OrderedBy, err = d.places(d.orderedBy)
	return err
}

// defineQueue completes the definition of a new or replaced queue.
func (d *derivation) defineQueue(ctx context.Context) error {
	if d.Table.Key != nil {
		return problem.New(problem.InvalidDefinition, "the primary key of a queue is %s", catalog.JobColumn)
	}
	if d.queue.FromNow || d.Empty {
		d.generation.Start = catalog.FromNow
		if err := d.Writer.Require(ctx, feature.Pipelines, "start = 'now'"); err != nil {
			return err
		}
	}
	if d.old == nil {
		return d.shapeQueue()
	}
	if by, err := d.places(d.orderedBy); err != nil || by != nil && !slices.Equal(by, d.queue.OrderedBy) {
		return cmp.Or[error](err, problem.New(problem.InvalidDefinition, "option ordered_by of %s cannot be changed", d.old.QualifiedName()))
	}
	a := ddl.Alter(d.table)
	a.SetQueue(d.queue)
	a.AddErrorColumn()
	d.table = a.Table()
	return d.replaceOld(ctx)
}

// AlterQueue calls alter, which runs st on a queue, and waits until a new number of attempts applies to all jobs.
func (s *Definer) AlterQueue(ctx context.Context, id log.TableID, st parse.AlterTable, alter func() (result.Summary, error)) (sum result.Summary, err error) {
	setsAttempts := slices.ContainsFunc(st.Actions, func(a parse.Alteration) bool {
		return slices.ContainsFunc(a.Options, func(o parse.Option) bool { return o.Name == "attempts" })
	})
	if setsAttempts {
		if err := s.Writer.Require(ctx, feature.Pipelines, "a change of attempts"); err != nil {
			return sum, err
		}
	}
	if sum, err = alter(); err != nil || !setsAttempts || s.Transaction() != nil {
		return sum, err
	}
	return sum, s.awaitView(ctx, id, func(t *catalog.Table) (bool, error) {
		busy, err := s.Materializer.Readiness().IsRescheduling(t)
		status, unread := s.Materializer.Readiness().ViewStatus(t, t.Derived.Generations()[0])
		return !busy || status.Stopped, cmp.Or(err, unread)
	})
}

// AlterQueueOption sets lease or attempts. The latter also gives the queue of an earlier release _error.
func AlterQueueOption(a *ddl.Alteration, o parse.Option) error {
	q := *a.Table().Derived.Queue
	if err := option.SetQueue(&q, o); err != nil {
		return err
	}
	a.SetQueue(q)
	if o.Name == "attempts" {
		a.AddErrorColumn()
	}
	return nil
}
