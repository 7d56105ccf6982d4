package rejection

import (
	"errors"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// Redact removes the values of columns that the caller may not read from the error of a rejected
// batch. These are the key of the row and any values that the evaluation of a CHECK or a
// generated column quotes. It includes Disclose.
func Redact(c *catalog.Catalog, caller identity.Caller, b *mutation.Batch, err error) error {
	err = Disclose(c, caller, err)
	refusal, ok := errors.AsType[*Refusal](err)
	if ok && refusal.Table != 0 {
		return WithDetail(c, caller, err)
	}
	p := problem.As(err)
	if !ok || p == nil || refusal.Mutation >= len(b.Mutations) {
		return err
	}
	t := c.TableByID(b.Mutations[refusal.Mutation].Partition.Table)
	if t == nil {
		return err
	}
	if t.Kind == catalog.Events && p.Code == problem.VersionConflict && b.Mutations[refusal.Mutation].Op == mutation.Insert &&
		(authorize.For(c, caller).Require(identity.Select, t) != nil || !authorize.For(c, caller).ShowsAllRows(t)) {
		return hideStreamVersion(t, refusal)
	}
	r, s := authorize.For(c, caller).ColumnRights(t), t.Schema()
	if r == nil && quotesStoredRow(b, refusal.Mutation, p) {
		r = authorize.For(c, caller).ReadableColumns(t)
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
		return redactValues(t, r, err)
	}
}

// RedactDraft is Redact for the error of drafting a row that has stored values.
func RedactDraft(c *catalog.Catalog, caller identity.Caller, t *catalog.Table, err error) error {
	return redactValues(t, authorize.For(c, caller).ReadableColumns(t), err)
}

func redactValues(t *catalog.Table, r *authorize.ColumnRights, err error) error {
	p := problem.As(err)
	if p == nil || p.Code != problem.InvalidValue && p.Code != problem.OutOfRange && p.Code != problem.TypeMismatch || !evaluatesHidden(t, r) {
		return err
	}
	q := *p
	q.Reason, q.Subject, q.Column = "", "", ""
	q.Message = "a value or a constraint of " + t.QualifiedName() + " cannot be evaluated for the row"
	q.Hint = "the details are shown to users who may read all columns of its constraints"
	return &q
}

// evaluatesHidden reports whether a CHECK or a generated column reads a column that r does not show.
func evaluatesHidden(t *catalog.Table, r *authorize.ColumnRights) bool {
	s := t.Schema()
	return slices.ContainsFunc(t.Checks, func(k catalog.Constraint) bool {
		return k.NotNull == "" && r.RequireNamed(identity.Select, s, k.Columns(s)) != nil
	}) || slices.ContainsFunc(t.GeneratedColumns(), func(place int) bool {
		p, err := catalog.CompileGenerated(s, place)
		return err != nil || slices.ContainsFunc(p.Columns(), func(i int) bool { return !r.Has(identity.Select, &s.Columns[i]) })
	})
}

// WithDetail adds the values that have violated a key to err, if the caller may read their whole table.
// It includes Disclose.
func WithDetail(c *catalog.Catalog, caller identity.Caller, err error) error {
	err = Disclose(c, caller, err)
	refusal, ok := errors.AsType[*Refusal](err)
	if !ok || refusal.Detail == "" {
		return err
	}
	if t := c.TableByID(refusal.Table); t == nil || authorize.For(c, caller).Require(identity.Select, t) != nil || !authorize.For(c, caller).ShowsAllRows(t) {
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

// hideStreamVersion removes the current version of a stream from the rejection of an event.
func hideStreamVersion(t *catalog.Table, r *Refusal) error {
	p := problem.New(problem.VersionConflict, "the event does not have the next version of its stream in %s", t.QualifiedName())
	return p.Because(&Refusal{Mutation: r.Mutation, Version: problem.NoVersion})
}
