package schemaregistry

import (
	"cmp"
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
)

// deleteSubject deletes all versions of a subject, so that they are not listed any more, or, for
// good, those that were deleted so.
func (r *Registry) deleteSubject(ctx context.Context, s subject, permanent bool) (numbers []int32, err error) {
	err = r.change(ctx, func(e *edit) error {
		numbers = nil
		p := e.access.restricted(e.registryView, s)
		all := p.subjects[s.name]
		switch active := p.active(s.name); {
		case len(all) == 0:
			return noSubject(s.name)
		case permanent && len(active) > 0:
			return refuse(codeSubjectNotDeleted, "Subject '%s' was not deleted first before being permanently deleted", s.name)
		case !permanent && len(active) == 0:
			return refuse(codeDeletedSubject, "Subject '%s' was soft deleted. Set permanent=true to delete permanently", s.name)
		case !permanent:
			all = active
		}
		for _, v := range all {
			if err := e.deleteVersion(s, v, permanent, all); err != nil {
				return err
			}
			numbers = append(numbers, v.number)
		}
		if _, own := e.settings[s.name]; own && permanent && s.name != "" {
			e.remove(catalog.SystemSchemaSettings, datum.TextOf(s.name))
		}
		return nil
	})
	return numbers, err
}

// deleteOne deletes a version of a subject, for good if it was deleted before.
func (r *Registry) deleteOne(ctx context.Context, s subject, number int32, permanent bool) (deleted int32, err error) {
	err = r.change(ctx, func(e *edit) error {
		v, err := e.access.restricted(e.registryView, s).toDelete(s, number, permanent)
		if err != nil {
			return err
		}
		deleted = v.number
		if permanent && !v.deleted {
			return refuse(codeVersionNotDeleted, "Subject '%s' Version %d was not deleted first before being permanently deleted", s.name, v.number)
		}
		return e.deleteVersion(s, v, permanent, nil)
	})
	return deleted, err
}

// toDelete returns the version that a request to delete one names.
func (p *registryView) toDelete(s subject, number int32, permanent bool) (*version, error) {
	v, err := p.wanted(s, number, permanent || number != latest || len(p.active(s.name)) == 0)
	if err == nil && v.deleted && !permanent {
		return nil, refuse(codeDeletedVersion, "Subject '%s' Version %d was soft deleted. Set permanent=true to delete permanently", s.name, v.number)
	}
	return v, err
}

// deleteVersion deletes v unless a version refers to it that is not among those deleted with it. A
// soft-deleted schema can still be read by its id, so its references prevent a permanent deletion.
func (e *edit) deleteVersion(s subject, v *version, permanent bool, with []*version) error {
	if err := e.mayWrite(s.name); err != nil {
		return err
	}
	if err := e.access.mayDelete(s, v); err != nil {
		return err
	}
	if s.table != nil && v.table == s.table.ID {
		return refuse(codeNotPermitted, "Version %d of subject '%s' is the schema of the table %s", v.number, s.name, s.table.QualifiedName())
	}
	if ids := e.referencesTo(v, permanent, with); len(ids) > 0 {
		return refuse(codeReferenced, "One or more references exist to the schema {subject=%s,version=%d}: ids %v", s.name, v.number, ids)
	}
	if !permanent {
		n := *v
		n.deleted = true
		e.write(catalog.SystemSchemaVersions, mutation.Upsert, n.row())
		return nil
	}
	e.remove(catalog.SystemSchemaVersions, datum.TextOf(v.subject), datum.IntOf(datum.Integer, int64(v.number)))
	e.forget(v)
	return nil
}

// forget takes out a version. A schema that no version has any more goes with it, and leaves its id.
func (e *edit) forget(gone *version) {
	e.subjects[gone.subject] = slices.DeleteFunc(slices.Clone(e.subjects[gone.subject]), func(v *version) bool { return v == gone })
	if len(e.versionsOf(gone.schema, true)) > 0 {
		return
	}
	empty := entry{id: gone.schema, kind: e.entries[gone.schema].kind, created: e.entries[gone.schema].created}
	delete(e.entries, gone.schema)
	e.rewrite(&empty)
}

// versionsOf returns the versions that have a schema, ordered by subject and number.
func (p *registryView) versionsOf(id int32, deleted bool) (all []*version) {
	for _, versions := range p.subjects {
		for _, v := range versions {
			if v.schema == id && (deleted || !v.deleted) {
				all = append(all, v)
			}
		}
	}
	slices.SortStableFunc(all, func(a, b *version) int { return cmp.Compare(a.subject, b.subject) })
	return all
}

// referencesTo returns, in order, the ids of the schemas that refer to v and have a version other
// than the ignored ones.
func (p *registryView) referencesTo(v *version, deleted bool, ignored []*version) (ids []int32) {
	refers := func(ref Reference) bool { return ref.Subject == v.subject && ref.Version == v.number }
	counts := func(user *version) bool { return !slices.Contains(ignored, user) }
	for id, e := range p.entries {
		if slices.ContainsFunc(e.references, refers) && slices.ContainsFunc(p.versionsOf(id, deleted), counts) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}
