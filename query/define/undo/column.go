package undo

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/parse"
)

// droppedColumns returns the columns of t that the caller can restore, the latest first.
func (s *Undoer) droppedColumns(v *materializer.View, t *catalog.Table) ([]materializer.DroppedColumn, error) {
	if s.Period == 0 || !s.ownsAllRows(v.Catalog(), t) {
		return nil, nil
	}
	now := s.Now
	if s.ExpiryTime != nil {
		now = min(now, s.ExpiryTime())
	}
	return v.DroppedColumns(t, now-s.Period.Microseconds())
}

// Column runs UNDROP COLUMN.
func (s *Undoer) Column(ctx context.Context, st parse.UndropColumn) (none result.Summary, _ error) {
	t, err := s.lock(ctx, st.Table)
	if err != nil {
		return none, err
	}
	v, err := s.Materializer.View()
	if err != nil {
		return none, err
	}
	defer v.Close()
	all, err := s.droppedColumns(v, t)
	if err = cmp.Or(err, checkNoPurge(v, t)); err != nil {
		return none, err
	}
	i := slices.IndexFunc(all, func(c materializer.DroppedColumn) bool {
		return strings.EqualFold(c.Name, st.Name) && (st.ID == 0 || c.ID == st.ID)
	})
	if i < 0 {
		return none, problem.New(problem.UnknownColumn, "%s has no dropped column %q", t.QualifiedName(), st.Name).WithHint(listHint)
	}
	st.Target = cmp.Or(st.Target, all[i].Name)
	if !st.Into {
		if err := s.addColumn(ctx, t, st, &all[i].Column); err != nil {
			return none, err
		}
	}
	var rows int64
	err = s.withoutUnprovenChecks(ctx, t.ID, st, func() (err error) {
		rows, err = s.fill(ctx, v, s.Transaction().Catalog().TableByID(t.ID), &all[i], st)
		return rejection.WithDetail(s.Transaction().Catalog(), s.Caller, err)
	})
	return result.Summary{RowCount: rows, Warnings: s.warnings}, err
}

// withoutUnprovenChecks calls fill while a table lacks the NOT VALID checks that do not use its new
// column. All rows are written, including those that already violate such a check.
func (s *Undoer) withoutUnprovenChecks(ctx context.Context, id log.TableID, st parse.UndropColumn, fill func() error) error {
	t := s.Transaction().Catalog().TableByID(id)
	kept := slices.DeleteFunc(slices.Clone(t.Checks), func(k catalog.Constraint) bool {
		return k.Unproven && k.Guard == nil && k.NotNull == "" && !slices.Contains(k.Columns(t.Schema()), st.Target)
	})
	if st.Into || len(kept) == len(t.Checks) {
		return fill()
	}
	setChecks := func(checks []catalog.Constraint) error {
		return proposal.AddTo(ctx, s.Transaction(), proposal.Edited(func(d *ddl.Editor) error {
			next := d.Catalog.TableByID(id).Copy()
			next.Checks = checks
			return d.ReplaceTable(next, s.Now).Err()
		}))
	}
	if err := setChecks(kept); err != nil {
		return err
	}
	if err := fill(); err != nil {
		return err
	}
	return setChecks(t.Checks)
}

// addColumn adds a column with the type and default of old, which is NULL in the existing rows.
func (s *Undoer) addColumn(ctx context.Context, t *catalog.Table, st parse.UndropColumn, old *row.Column) error {
	if _, exists := t.Schema().Column(st.Target); exists {
		return problem.New(problem.DuplicateColumn, "column %q of %s already exists", st.Target, t.QualifiedName()).
			WithHint("add AS name for a new column, or INTO name to overwrite an existing one")
	}
	x := s.Transaction()
	add := parse.Alteration{Kind: parse.AddColumn, Name: st.Target, Column: parse.ColumnDef{Name: st.Target, Type: old.Type}}
	if add.Column.Type.Contains(x.Catalog().Types().Lacks) {
		add.Column.Type = old.Type.Plain()
	}
	if e := old.Type.BaseEnum(); e != nil { // it may have gained labels
		if err := proposal.AddTo(ctx, x, proposal.Edited(func(d *ddl.Editor) error { return s.restoreEnum(d, e) })); err != nil {
			return err
		}
		add.Column.Type = old.Type.WithEnum(&datum.Enum{Namespace: e.Namespace, Name: e.Name})
	}
	if _, err := s.AlterTable(ctx, s.Text, parse.AlterTable{Table: st.Table, Actions: []parse.Alteration{add}}); err != nil {
		return err
	}
	return proposal.AddTo(ctx, x, proposal.Edited(func(d *ddl.Editor) (err error) {
		a := ddl.Alter(d.Catalog.TableByID(t.ID))
		a.SetSpelling(st.Target, old.Spelling, old.Trimmed)
		if s.Writer.Has(feature.Conversions) {
			a.SetRestores(st.Target, old.ID)
		}
		if old.Default != nil && old.Sequence() == "" {
			err = a.SetDefault(st.Target, relabeledDefault(old.Default, s.renamedLabels(old.Type.BaseEnum())))
		}
		return cmp.Or(err, d.ReplaceTable(a.Table(), s.Now).Err())
	}))
}

// fill sets a column to the value of old in each row that has existed since old was dropped, and returns
// the number of these rows. It sets a new column to NULL in the others, where it would else be unknown.
func (s *Undoer) fill(ctx context.Context, v *materializer.View, t *catalog.Table, old *materializer.DroppedColumn, st parse.UndropColumn) (int64, error) {
	schema := t.Schema()
	place, ok := schema.Column(st.Target)
	if !ok || schema.IsKey(place) || schema.Columns[place].Generated != nil {
		return 0, problem.New(problem.UnknownColumn, "%s has no column %q that is neither generated nor part of its key", t.QualifiedName(), st.Target)
	}
	former := &catalog.Table{Versions: old.Table.Versions[:old.Version]}
	decoder, from := row.NewDecoder(former.Versions), former.Schema().ColumnByID(old.ID)
	names := s.renamedLabels(old.Type.BaseEnum())
	valueIn := func(raw []byte) (null datum.Value, _ error) {
		if raw == nil {
			return null, nil
		}
		r, err := decoder.Decode(former, bytes.Clone(raw))
		if err != nil {
			return null, err
		}
		return drafting.AssignColumn(schema.Columns[place], catalog.Relabeled(r.Column(from), names))
	}
	var restored int64
	_, err := s.Transaction().Stream(ctx, func(emit func(mutation.Mutation) error) (err error) {
		m := mutation.Mutation{Op: mutation.Patch, Schema: schema.Version, Version: mutation.AnyVersion}
		patch := func(key, raw []byte) error {
			if raw != nil {
				restored++
			} else {
				s.warnf("rows that were inserted after the drop got no value")
			}
			if raw == nil && st.Into {
				return nil
			}
			value, err := valueIn(raw)
			if err != nil {
				return err
			}
			m.Key, m.Set = bytes.Clone(key), []mutation.Assignment{{Column: place, Expr: expr.Literal{Value: value}}}
			return emit(m)
		}
		for p := 0; err == nil && p < t.Partitions; p++ {
			m.Partition = log.Partition{Table: t.ID, ID: log.PartitionID(p)}
			if old.Table.ID == t.ID {
				err = s.formerRows(ctx, v, t, m.Partition, old, patch)
			} else {
				err = s.originalRows(ctx, v, t, m.Partition.ID, old, patch)
			}
		}
		if problem.Is(err, problem.Trimmed) {
			return errErased
		}
		return err
	})
	return restored, err
}

// renamedLabels is renamedSince with a warning. old may be nil.
func (s *Undoer) renamedLabels(old *datum.Enum) map[string]string {
	names, known := renamedSince(s.Transaction().Catalog(), old)
	if !known {
		s.warnf("the labels of %s have changed since the drop, and the values keep their earlier texts", old)
	}
	return names
}

// relabeledDefault is like catalog.Relabeled for a default that may be a constant.
func relabeledDefault(d *row.Default, names map[string]string) *row.Default {
	v, _, err := datum.DecodeValue(d.Literal)
	if err != nil || len(names) == 0 {
		return d
	}
	return &row.Default{Literal: datum.AppendValue(nil, catalog.Relabeled(v, names))}
}

var errErased = problem.New(problem.Trimmed, "the values of the column have been deleted by a purge, or to free a full disk").
	WithHint("restore a backup")
