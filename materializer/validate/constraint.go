package validate

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// unlimited is the budget for expressions that are already stored. They must keep their meaning,
// even if an earlier release accepted them without a limit.
var unlimited *meter.Budget

// checkConditions verifies that the constraints can be evaluated against the newest schema.
func checkConditions(t *catalog.Table) error {
	names := map[string]bool{}
	for _, c := range t.Checks {
		if err := Identifier("constraint", c.Name); err != nil {
			return err
		}
		if names[c.Name] {
			return invalid("constraint %q of %s appears twice", c.Name, t.Name)
		}
		names[c.Name] = true
		n, err := c.Node()
		if err != nil {
			return invalid("constraint %q of %s does not decode", c.Name, t.Name).Because(err)
		}
		if _, err := expr.CompileFilterWithin(unlimited, n, t.Schema().Fields()); err != nil {
			return err
		}
	}
	return nil
}

// CostOfChecks rejects new constraints if compiling all constraints of t is too expensive.
// Apply compiles them without a budget whenever the definition changes.
func CostOfChecks(t *catalog.Table) error {
	budget := meter.DefaultBudget()
	for _, c := range t.Checks {
		if n, err := c.Node(); err == nil && len(t.Versions) > 0 {
			if _, err := expr.CompileFilterWithin(budget, n, t.Schema().Fields()); problem.Is(err, problem.TooExpensive) {
				return err
			}
		}
	}
	return nil // Table reports other errors
}

// checkIndexes verifies that every index can be maintained.
func checkIndexes(t *catalog.Table) error {
	if len(t.Indexes) > catalog.MaxIndexes {
		return invalid("%s would have more than %d indexes", t.QualifiedName(), catalog.MaxIndexes)
	}
	for i, ix := range t.Indexes {
		if err := Name("index", ix.Name); err != nil {
			return err
		}
		if ix.ID == 0 || ix.ID > t.LastIndex || slices.ContainsFunc(t.Indexes[:i], func(o *catalog.Index) bool { return o.ID == ix.ID || o.Name == ix.Name }) {
			return invalid("index %q of %s appears twice", ix.Name, t.QualifiedName())
		}
		if err := checkIndexed(t, ix); err != nil {
			return err
		}
	}
	return nil
}

func checkIndexed(t *catalog.Table, ix *catalog.Index) error {
	if t.Kind == catalog.Stream {
		return problem.New(problem.Unsupported, "%s is a stream: it has no current rows that an index could find", t.QualifiedName())
	}
	if !ix.IsConsistent() {
		return invalid("index %q computes what it does not declare", ix.Name)
	}
	if ix.Declared != nil {
		if err := checkParts(t, ix.Declared); err != nil || len(ix.Columns) == 0 {
			return err
		}
	}
	if len(ix.Columns) == 0 || len(ix.Columns) > catalog.MaxIndexedColumns {
		return invalid("an index has 1 to %d columns", catalog.MaxIndexedColumns)
	}
	for i, place := range t.IndexedColumns(ix) {
		switch {
		case place < 0:
			return invalid("index %q of %s needs a column that would not exist any more", ix.Name, t.QualifiedName()).WithHint("drop the index first")
		case slices.Contains(ix.Columns[:i], ix.Columns[i]):
			return invalid("column %q appears twice in index %q", t.Schema().Columns[place].Name, ix.Name)
		case !row.CanBeIndexed(t.Schema().Columns[place].Type.Kind):
			return problem.New(problem.Unsupported, "column %q cannot be indexed: values of type %s have no order", t.Schema().Columns[place].Name,
				t.Schema().Columns[place].Type)
		}
	}
	return nil
}

// DuplicateIndex returns the error for an index name that t already uses.
func DuplicateIndex(t *catalog.Table, name string) *problem.Error {
	return problem.New(problem.DuplicateTable, "index %q already exists, on %s", name, t.QualifiedName())
}

// Limits of keys.
const (
	maxKeys     = 128
	maxKeyParts = 32
)

// checkKeys verifies that the keys can be computed from the newest schema.
func checkKeys(t *catalog.Table) error {
	if len(t.Keys) > maxKeys {
		return invalid("%s would have more than %d unique constraints and foreign keys", t.QualifiedName(), maxKeys)
	}
	for i, k := range t.Keys {
		if k.ID == 0 || k.ID > t.LastIndex || slices.ContainsFunc(t.Keys[:i], func(o *catalog.Key) bool { return o.ID == k.ID || o.Name == k.Name }) {
			return invalid("constraint %q of %s appears twice", k.Name, t.QualifiedName())
		}
		if err := cmp.Or(KeyKind(t, k.IsUnique()), Identifier("constraint", k.Name), checkParts(t, k)); err != nil {
			return err
		}
	}
	return nil
}

func checkParts(t *catalog.Table, k *catalog.Key) error {
	if len(k.Parts) == 0 || len(k.Parts) > maxKeyParts {
		return invalid("a key has 1 to %d columns", maxKeyParts)
	}
	parts := k.Parts
	if k.Where != nil {
		parts = append(slices.Clip(parts), catalog.KeyPart{Expr: k.Where})
	}
	for _, p := range parts {
		if p.Expr == nil && t.Schema().ColumnByID(p.Column) < 0 || t.PartNode(p) == nil {
			return invalid("constraint %q of %s needs a column that does not exist", k.Label(), t.QualifiedName())
		}
		program, err := expr.CompileStoredWithin(unlimited, t.PartNode(p), t.Schema().Fields())
		if err != nil {
			return err
		}
		if k.ID != 0 && !row.CanBeIndexed(program.Type().Kind) { // Index.Declared has no ID
			return problem.New(problem.Unsupported, "a value of type %s cannot be part of a key", program.Type())
		}
	}
	return nil
}

// References verifies the foreign keys from and to a table that was created, altered or dropped.
// Apply calls it at the end of a batch, so the order of the batch's definitions does not matter.
func References(c *catalog.Catalog, id log.TableID) *problem.Error {
	if c.HoldsCopies() {
		return nil
	}
	all := c.Referrers(id)
	if t := c.TableByID(id); t != nil {
		for _, k := range t.Keys {
			if !k.IsUnique() {
				all = append(all, catalog.TableKey{Table: t, Key: k})
			}
		}
	}
	for _, from := range all {
		to := c.Target(from.Table, from.Key)
		if to.Key == nil || len(to.Key.Parts) != len(from.Key.Parts) {
			return StillReferenced(from)
		}
		if c.GroupOf(log.Partition{Table: from.Table.ID}) != c.GroupOf(log.Partition{Table: to.Table.ID}) {
			return problem.New(problem.Unsupported, "%s cannot reference %s, which is in another Raft group", from.Table.QualifiedName(), to.Table.QualifiedName()).
				WithHint("create both tables in one schema")
		}
	}
	return nil
}

// StillReferenced returns the error for dropping the target of a foreign key.
func StillReferenced(by catalog.TableKey) *problem.Error {
	return problem.New(problem.DependentObjects, "foreign key %q of %s depends on what would be dropped", by.Key.Label(), by.Table.QualifiedName()).
		WithHint("drop the foreign key first, or use CASCADE")
}

// Keyable returns an error unless t can take part in both unique constraints and foreign keys.
func Keyable(t *catalog.Table) error {
	if t.Kind == catalog.Events {
		return problem.New(problem.Unsupported, "the event table %s cannot take part in a foreign key", t.QualifiedName()).
			WithHint("use a table of the type shared or user")
	}
	if t.Kind != catalog.Shared && t.Kind != catalog.User || t.Derived != nil || t.Topic != nil || t.Namespace == catalog.SystemNamespace {
		return problem.New(problem.Unsupported, "%s cannot take part in a unique constraint or a foreign key", t.QualifiedName()).
			WithHint("use a table of the type shared or user; event tables can have only unique constraints")
	}
	return nil
}

// KeyKind returns an error if t cannot have a unique constraint, or else a foreign key. A unique
// constraint of an event table requires feature.Safeguards.
func KeyKind(t *catalog.Table, unique bool) error {
	if unique && t.Kind == catalog.Events {
		return nil
	}
	return Keyable(t)
}
