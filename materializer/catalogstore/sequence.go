package catalogstore

import (
	"cmp"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/validate"
)

// applySequence stores the sequence in a change of system.sequences, or drops it.
func applySequence(b catalog.Builder, key []datum.Value, raw []byte) error {
	c := b.Catalog()
	named := c.Sequence(key[0].Str(), key[1].Str())
	if raw == nil {
		return removeSequence(b, named)
	}
	q, _, err := decodeJSON[catalog.Sequence](c.TableByID(catalog.SystemSequences), raw)
	if err != nil || q.Namespace != key[0].Str() || q.Name != key[1].Str() || q.Counter.Increment == 0 {
		return problem.New(problem.InvalidDefinition, "a definition that does not decode").Because(err)
	}
	if old := c.SequenceByID(q.ID); old == nil && q.Revision != 1 || old != nil && q.Revision != old.Revision+1 {
		return validate.ConcurrentChange("sequence %s was changed at the same time", q.QualifiedName())
	}
	if c.HasName(q.Namespace, q.Name) && (named == nil || named.ID != q.ID) {
		return problem.New(problem.DuplicateTable, "%s already exists", q.QualifiedName())
	}
	if q.Namespace == catalog.SystemNamespace || q.Namespace == catalog.TopicNamespace {
		return problem.New(problem.Forbidden, "the schema %q belongs to the server", q.Namespace)
	}
	b.PutSequence(q)
	return cmp.Or(c.CheckNamespace(q.Namespace), validate.Name("sequence", q.Name))
}

// removeSequence removes the name of q, and q itself unless it has been renamed.
func removeSequence(b catalog.Builder, q *catalog.Sequence) error {
	c := b.Catalog()
	if q == nil {
		return nil
	}
	b.RemoveSequence(q)
	if c.SequenceByID(q.ID) == nil {
		if users := c.TablesUsing(q); len(users) > 0 {
			return problem.New(problem.DependentObjects, "a default of %s uses sequence %s", users[0].QualifiedName(), q.QualifiedName()).
				WithHint("drop the default first, or use CASCADE")
		}
	}
	return checkNoGrants(c, q.Object())
}

// checkSequencesOf verifies that the sequences of t's defaults exist, and that none has t's name.
func checkSequencesOf(c *catalog.Catalog, t *catalog.Table) error {
	for _, column := range t.Schema().Columns {
		if id := column.Sequence(); id != "" && c.SequenceByID(id) == nil {
			return validate.ConcurrentChange("the sequence of column %q was dropped at the same time", column.Name)
		}
	}
	return validate.NoSequence(c, t.Namespace, t.Name)
}
