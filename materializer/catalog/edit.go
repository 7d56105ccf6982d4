package catalog

import (
	"cmp"
	"encoding/json"
	"fmt"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/materializer/row"
)

// Edit collects catalog mutations, each of which is planned with the effects of the earlier ones.
type Edit struct {
	Catalog   *Catalog // with Mutations applied
	Mutations []mutation.Mutation
	Now       int64
}

// Add appends the result of a DDL method, and checks it as apply will.
func (e *Edit) Add(ms []mutation.Mutation, err error) error {
	for _, m := range ms {
		if err == nil && m.Op != mutation.Patch && m.Op != mutation.Check {
			e.Catalog, _, err = e.Catalog.Apply(&row.Change{Partition: m.Partition, Key: m.Key, New: m.Row})
		}
	}
	e.Mutations = append(e.Mutations, ms...)
	return err
}

// PutSequence creates a sequence, or replaces the one with its ID. Grants follow a new name.
func (e *Edit) PutSequence(q Sequence) error {
	old := e.Catalog.SequenceByID(q.ID)
	q.Revision++
	definition, err := json.Marshal(&q)
	if err != nil {
		return fmt.Errorf("encode definition of %s: %w", q.QualifiedName(), err)
	}
	m, err := e.Catalog.TableByID(SystemSequences).RowMutation(mutation.Upsert, []expr.Value{expr.TextOf(q.Namespace), expr.TextOf(q.Name), expr.JSONOf(string(definition))})
	if err := e.Add([]mutation.Mutation{m}, err); err != nil || old == nil || old.Name == q.Name {
		return err
	}
	if err := e.copyGrants(old.Object(), q.Object()); err != nil {
		return err
	}
	return e.DropSequence(old, false)
}

// copyGrants gives an object the owner and the privileges of another.
func (e *Edit) copyGrants(from, to rights.Object) error {
	for _, g := range e.Catalog.rights.GrantsOn(from) {
		if err := e.copyGrant(g, to); err != nil {
			return err
		}
	}
	return nil
}

func (e *Edit) copyGrant(g *rights.Grant, to rights.Object) error {
	return e.Add(e.Catalog.insertGrant(rights.NewGrant(g.Role, to, g.Access, g.By, g.Created)))
}

// DropSequence drops a sequence. With cascade, it also drops the defaults that use it.
func (e *Edit) DropSequence(q *Sequence, cascade bool) error {
	if cascade {
		for _, t := range e.Catalog.usersOf(q) {
			a := t.Alter()
			a.columns = len(dropDefaults(a.schema, func(id string) bool { return id == q.ID })) > 0
			if err := e.Add(e.Catalog.ReplaceTable(a.Table(), cmp.Or(e.Now, t.Created))); err != nil {
				return err
			}
		}
	}
	d := removals{catalog: e.Catalog}
	d.rightsOn(q.Object())
	d.remove(SystemSequences, expr.TextOf(q.Namespace), expr.TextOf(q.Name))
	return e.Add(d.all, d.err)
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

// DropSequences appends the mutations that drop some sequences to those that precede them.
func (c *Catalog) DropSequences(before []mutation.Mutation, all []*Sequence, cascade bool) ([]mutation.Mutation, error) {
	if len(all) == 0 {
		return before, nil
	}
	e := Edit{Catalog: c}
	err := e.Add(before, nil)
	for i := 0; err == nil && i < len(all); i++ {
		err = e.DropSequence(all[i], cascade)
	}
	return e.Mutations, err
}
