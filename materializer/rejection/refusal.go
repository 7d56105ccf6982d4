// Package rejection builds the errors of rejected writes, and limits the values in them to those that
// the caller may read.
package rejection

import (
	"fmt"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/validate"
)

// Refusal describes why a batch was rejected. It is wrapped in the *problem.Error from
// Writer.Write, and can be extracted with errors.As.
type Refusal struct {
	Mutation int    // position in the batch
	Key      string // JSON object of the key columns; "" if there is no key or it is too long
	Version  int64  // current version of the key's row, problem.NoVersion if it does not exist

	// These are set instead of Key and Version if a unique constraint or a foreign key is the cause.
	// Detail quotes values of Table; see WithDetail.
	Table  log.TableID
	Detail string

	Evidence *Evidence // nil unless a constraint is violated
	Parent   *Parent   // nil unless a foreign key lacks it; not encoded
}

// Parent is a value of a referenced key.
type Parent struct {
	Of    catalog.TableKey
	Value catalog.KeyValue
}

func (r *Refusal) Error() string { return fmt.Sprintf("mutation %d, key %s", r.Mutation, r.Key) }

func (r *Refusal) Unwrap() error {
	if r.Evidence == nil {
		return nil
	}
	return r.Evidence
}

// AsIfAbsent converts the error p of a rejected mutation of t to the error for a row that does not
// exist. It still reveals that the key is unavailable for a new row.
func (r *Refusal) AsIfAbsent(t *catalog.Table, m *mutation.Mutation, p *problem.Error) error {
	if p.Code == problem.DuplicateKey {
		p = &problem.Error{Code: p.Code, Message: p.Message, Object: p.Object, Reason: p.Reason}
	} else {
		p = InTable(DescribeMismatch(KeyAbsent, t, row.Stored{}, &mutation.Raw{Key: m.Key, Version: m.Version}), t)
	}
	return WithRefusal(p, &Refusal{Mutation: r.Mutation, Key: r.Key, Version: problem.NoVersion})
}

// WithRefusal attaches r to p as its cause. For errors on which a program can act, the result also
// identifies the row.
func WithRefusal(p *problem.Error, r *Refusal) *problem.Error {
	switch p.Code {
	case problem.DuplicateKey, problem.KeyNotFound, problem.VersionConflict:
		if r.Key != "" {
			p = p.Meeting(problem.Conflict{Key: r.Key, Version: r.Version})
		}
	default:
	}
	return p.Because(r)
}

// InTable makes p name the table t, unless p names a table or a constraint, or t is nil or part of the catalog.
func InTable(p *problem.Error, t *catalog.Table) *problem.Error {
	if t == nil || t.ID < catalog.FirstUserTable || p.Table != "" || p.Constraint != "" {
		return p
	}
	return p.On(ColumnObject(t, p.Column))
}

// Mismatch is the reason why the preconditions of a mutation do not hold.
type Mismatch uint8

// The results of checking the preconditions of a mutation.
const (
	NoMismatch Mismatch = iota
	KeyExists
	KeyAbsent
	VersionDiffers
	ConditionFalse
)

// DescribeMismatch returns the error that tells the user why the preconditions of m do not hold.
func DescribeMismatch(why Mismatch, t *catalog.Table, cur row.Stored, m *mutation.Raw) *problem.Error {
	key, name := row.FormatKey(t.Schema(), m.Key), t.QualifiedName()
	if catalog.IsCatalogTable(t.ID) {
		return describeCatalog(why, t.ID, key)
	}
	if t.IsQueue() && m.Version >= 0 && why != ConditionFalse {
		return problem.New(problem.VersionConflict, "the lease on job %s of %s is lost", key, name).
			WithHint("the job was taken again, changed or acknowledged; do not repeat the write")
	}
	switch why {
	case KeyExists:
		p := duplicateKey(t, m.Key)
		if len(t.SequenceKeyColumns()) > 0 {
			return p.WithHint("if the key was generated, advance its sequence with setval; only an upsert that specifies the key replaces the row")
		}
		return p.WithHint("use upsert to replace the row")
	case VersionDiffers:
		return problem.New(problem.VersionConflict, "key %s of %s has version %d, not %d", key, name, cur.Version, m.Version).
			WithHint("read the row again and repeat the write with its version")
	case ConditionFalse:
		return problem.New(problem.VersionConflict, "the condition does not hold for key %s of %s", key, name)
	default:
		if m.Version >= 0 {
			return problem.New(problem.VersionConflict, "key %s does not exist in %s, version %d was expected", key, name, m.Version)
		}
		return problem.New(problem.KeyNotFound, "key %s does not exist in %s", key, name)
	}
}

// describeCatalog is like DescribeMismatch for the catalog's tables. It names tables and schemas
// instead of keys.
func describeCatalog(why Mismatch, table log.TableID, key string) *problem.Error {
	switch {
	case table == catalog.SystemTables && why == KeyExists:
		return problem.New(problem.DuplicateTable, "table %s already exists", key)
	case table == catalog.SystemTables && why == KeyAbsent:
		return problem.New(problem.UnknownTable, "table %s does not exist", key)
	case table == catalog.SystemTypes:
		return validate.ConcurrentChange("the type was changed at the same time")
	case table == catalog.SystemViews && why == KeyExists:
		return problem.New(problem.DuplicateTable, "view %s already exists", key)
	case table == catalog.SystemViews && why == KeyAbsent:
		return problem.New(problem.UnknownTable, "view %s does not exist", key)
	case table == catalog.SystemNamespaces && why == KeyExists:
		return problem.New(problem.DuplicateNamespace, "schema %s already exists", key)
	case table == catalog.SystemNamespaces && why == KeyAbsent:
		return problem.New(problem.UnknownNamespace, "schema %s does not exist", key)
	}
	return validate.ConcurrentChange("the catalog was changed at the same time")
}
