package ddl

import (
	"cmp"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// PutSequence creates a sequence, or replaces the one with its ID. Grants follow a new name.
func (e *Editor) PutSequence(q catalog.Sequence) error {
	q.Revision++
	e.put(mutation.Upsert, catalog.SystemSequences, datum.TextOf(q.Namespace), datum.TextOf(q.Name), e.encode(&q))
	if old := e.Catalog.SequenceByID(q.ID); old != nil && old.Object() != q.Object() {
		return e.copyGrants(e.Catalog.Rights().GrantsOn(old.Object()), q.Object()).DropSequence(old, false, 0)
	}
	return e.Apply()
}

func (e *Editor) changeSequencesOf(t *catalog.Table, change func(*catalog.Sequence)) error {
	for _, old := range e.Catalog.SequencesOf(t) {
		q := *old
		change(&q)
		e.check(e.PutSequence(q))
	}
	return e.Apply()
}

// DropSequence drops a sequence. With cascade, it also drops the defaults that use it. If now is 0,
// each new schema version has the creation time of its table.
func (e *Editor) DropSequence(q *catalog.Sequence, cascade bool, now int64) error {
	if err := e.Apply(); err != nil {
		return err
	}
	if cascade {
		for _, t := range e.Catalog.TablesUsing(q) {
			a := Alter(t)
			a.columns = len(dropDefaults(a.schema, func(id string) bool { return id == q.ID })) > 0
			e.ReplaceTable(a.Table(), cmp.Or(now, t.Created))
		}
	}
	return e.removeRightsOn(q.Object()).remove(catalog.SystemSequences, datum.TextOf(q.Namespace), datum.TextOf(q.Name)).Apply()
}

// DropSequences drops sequences after the pending mutations, without advancing Catalog.
func (e *Editor) DropSequences(all []*catalog.Sequence, cascade bool) *Editor {
	ahead := *e
	for _, q := range all {
		e.check(ahead.DropSequence(q, cascade, 0))
	}
	e.mutations = ahead.mutations
	return e
}

// dropDefaults removes the defaults whose sequences are gone, and returns the names of their columns.
func dropDefaults(s *row.Schema, gone func(id string) bool) (names []string) {
	for i := range s.Columns {
		if c := &s.Columns[i]; c.Sequence() != "" && gone(c.Sequence()) {
			c.Default, names = nil, append(names, c.Name)
		}
	}
	return names
}
