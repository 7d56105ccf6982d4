package catalog

import (
	"errors"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// Redact removes the values of columns that the caller may not read from the error of a rejected
// batch. These are the key of the row and any values that the evaluation of a CHECK or a
// generated column quotes. It includes Disclose.
func (c *Catalog) Redact(caller identity.Caller, b *mutation.Batch, err error) error {
	err = c.Disclose(caller, err)
	refusal, ok := errors.AsType[*Refusal](err)
	if ok && refusal.Table != 0 {
		return c.WithDetail(caller, err)
	}
	p := problem.As(err)
	if !ok || p == nil || refusal.Mutation >= len(b.Mutations) {
		return err
	}
	t := c.TableByID(b.Mutations[refusal.Mutation].Partition.Table)
	if t == nil {
		return err
	}
	if t.Kind == Events && p.Code == problem.VersionConflict && b.Mutations[refusal.Mutation].Op == mutation.Insert &&
		(c.Require(caller, identity.Select, t) != nil || !c.ShowsAllRows(caller, t)) {
		return hideStreamVersion(t, refusal)
	}
	r, s := c.ColumnRights(caller, t), t.Schema()
	if r == nil && quotesStoredRow(b, refusal.Mutation, p) && c.Require(caller, identity.Select, t) != nil {
		r = c.columnRights(caller, t, nil)
	}
	if r.HasAll(identity.Select) {
		return err
	}
	q := *p
	switch p.Code {
	case problem.DuplicateKey, problem.KeyNotFound, problem.VersionConflict:
		if !slices.ContainsFunc(s.Key, func(k int) bool { return !r.Has(identity.Select, &s.Columns[k]) }) {
			return err
		}
		q.Conflict = nil
		q.Message = strings.Replace(p.Message, "key "+row.FormatKey(s, b.Mutations[refusal.Mutation].Key), "the key", 1)
		return &q
	default:
		return t.redactValues(r, err)
	}
}

// RedactDraft is Redact for the error of drafting a row that has stored values.
func (c *Catalog) RedactDraft(caller identity.Caller, t *Table, err error) error {
	r := c.ColumnRights(caller, t)
	if r == nil && c.Require(caller, identity.Select, t) != nil {
		r = c.columnRights(caller, t, nil)
	}
	return t.redactValues(r, err)
}

func (t *Table) redactValues(r *ColumnRights, err error) error {
	p := problem.As(err)
	if p == nil || p.Code != problem.InvalidValue && p.Code != problem.OutOfRange && p.Code != problem.TypeMismatch || !t.evaluatesHidden(r) {
		return err
	}
	q := *p
	q.Reason, q.Subject, q.Column = "", "", ""
	q.Message = "a value or a constraint of " + t.QualifiedName() + " cannot be evaluated for the row"
	q.Hint = "the details are shown to users who may read all columns of its constraints"
	return &q
}

// evaluatesHidden reports whether a CHECK or a generated column reads a column that r does not show.
func (t *Table) evaluatesHidden(r *ColumnRights) bool {
	s := t.Schema()
	return slices.ContainsFunc(t.Checks, func(k Constraint) bool {
		return k.NotNull == "" && r.RequireNamed(identity.Select, s, k.Columns(s)) != nil
	}) || slices.ContainsFunc(t.GeneratedColumns(), func(place int) bool {
		p, err := compileGenerated(unlimited, s, place)
		return err != nil || slices.ContainsFunc(p.Columns(), func(i int) bool { return !r.Has(identity.Select, &s.Columns[i]) })
	})
}

// WithDetail adds the values that have violated a key to err, if the caller may read their whole table.
// It includes Disclose.
func (c *Catalog) WithDetail(caller identity.Caller, err error) error {
	err = c.Disclose(caller, err)
	refusal, ok := errors.AsType[*Refusal](err)
	if !ok || refusal.Detail == "" {
		return err
	}
	if t := c.TableByID(refusal.Table); t == nil || c.Require(caller, identity.Select, t) != nil || !c.ShowsAllRows(caller, t) {
		return err
	}
	p := *problem.As(err)
	p.Message, refusal.Detail = p.Message+": "+refusal.Detail, ""
	return &p
}

// quotesStoredRow reports whether the error of mutation i may contain values that the caller did
// not send. This applies to a row that is updated, or removed and inserted under another key.
func quotesStoredRow(b *mutation.Batch, i int, p *problem.Error) bool {
	m := &b.Mutations[i]
	if m.Op == mutation.Patch {
		return p.Code != problem.KeyNotFound && p.Code != problem.VersionConflict
	}
	return m.Op == mutation.Insert && slices.ContainsFunc(b.Mutations[:i], func(other mutation.Mutation) bool {
		return other.Op == mutation.Remove && other.Partition.Table == m.Partition.Table
	})
}
