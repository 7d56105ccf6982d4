package schemaregistry

import (
	"context"
	"fmt"
)

// makeVersions registers those versions of a table's columns that its subjects lack. Nobody needs
// them before they are asked for, so this is done then, by the node that is asked: a table costs
// nothing that no client of the registry uses.
func (r *Registry) makeVersions(ctx context.Context, subjects ...subject) error {
	for _, s := range subjects {
		if s.table == nil {
			continue
		}
		if made, ok := r.made.Load(s.name); ok && made == s.table {
			continue
		}
		if err := r.change(ctx, func(e *edit) error { return e.missingVersions(s) }); err != nil {
			return fmt.Errorf("register the schemas of %s: %w", s.table.QualifiedName(), err)
		}
		r.made.Store(s.name, s.table)
	}
	return nil
}

func (e *edit) missingVersions(s subject) error {
	newest := e.made(s.name, s.table.ID, s.table.Schema().Version)
	var last *entry
	if newest != nil {
		last = e.entries[newest.schema]
	}
	for _, columns := range s.table.Versions {
		if newest != nil && columns.Version <= newest.columns {
			continue
		}
		encoder := s.encoder(columns)
		if encoder == nil {
			return noSubject(s.name)
		}
		c, err := e.parse(s.name, &definition{Schema: encoder.Text, SchemaType: string(encoder.Type)})
		if err != nil {
			return err
		}
		kept, err := e.keep(c.entry)
		if err != nil {
			return err
		}
		if last != nil && kept.key == last.key {
			continue // the change of the table does not show here
		}
		e.addVersion(s, &version{subject: s.name, number: e.nextVersion(s.name), schema: kept.id, table: s.table.ID, columns: columns.Version})
		last = kept
	}
	return nil
}
