package schemaregistry

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/api/schemaregistry/schema"
)

// latest stands for the newest version.
const latest = -1

// maxImportedVersion leaves numbers for the versions that follow an imported one.
const maxImportedVersion = 1_000_000_000

// register makes a schema a version of a subject, unless it is one, and returns that version.
func (r *Registry) register(ctx context.Context, s subject, d *definition) (v *version, kept *entry, err error) {
	err = r.change(ctx, func(e *edit) error {
		c, err := e.parse(s.name, d)
		if err != nil {
			return err
		}
		if v, err = e.access.restricted(e.registryView, s).match(s.name, c, false); err != nil {
			return err
		}
		if imported := e.version(s.name, d.Version); v != nil && imported != nil && imported.schema == v.schema && !imported.deleted {
			v = imported // the schema may have several versions
		}
		if v != nil && (d.Version <= 0 || d.Version == v.number || e.modeOf(s.name) != Import) {
			kept = e.entries[v.schema]
			return nil
		}
		if err := c.prepare(); err != nil {
			return err
		}
		if err := e.mayFollow(s, c.schema, d); err != nil {
			return err
		}
		if kept, err = e.keep(c.entry); err != nil {
			return err
		}
		v = &version{subject: s.name, number: d.Version, schema: kept.id}
		if v.number <= 0 {
			v.number = e.nextVersion(s.name)
		} else if e.version(s.name, v.number) != nil {
			return refuse(codeNotPermitted, "Version %d of subject %s exists already", v.number, s.name)
		}
		e.addVersion(s, v)
		return nil
	})
	return v, kept, err
}

// mayFollow returns the refusal of a new version, nil if it may be registered.
func (e *edit) mayFollow(s subject, next *schema.Schema, d *definition) error {
	if err := e.mayWrite(s.name); err != nil {
		return err
	}
	if e.modeOf(s.name) == Import {
		if d.Version > maxImportedVersion {
			return refuse(codeInvalidVersion, "An imported version is at most %d, not %d", maxImportedVersion, d.Version)
		}
		return nil
	}
	for _, ref := range d.References {
		if v := e.version(ref.Subject, ref.Version); v != nil && v.deleted {
			return noReference(ref)
		}
	}
	if d.ID > 0 {
		return refuse(codeNotPermitted, "Subject %s is not in import mode", s.name)
	}
	if next := e.nextVersion(s.name); d.Version > 0 && d.Version != next {
		return refuse(codeInvalidSchema, "The next version of subject %s is %d, not %d", s.name, next, d.Version)
	}
	return e.access.restricted(e.registryView, s).checkFollows(s, next)
}

// nextVersion returns the number after those that the subject has or had.
func (p *registryView) nextVersion(subject string) int32 {
	if all := p.subjects[subject]; len(all) > 0 {
		return all[len(all)-1].number + 1
	}
	return 1
}

// checkFollows returns the refusal of a schema that does not go together with the subject: with what
// the table takes, or with earlier versions.
func (p *registryView) checkFollows(s subject, next *schema.Schema) error {
	if s.table != nil {
		if fault := s.misfit(next); fault != "" {
			return refuse(codeIncompatible, "Schema being registered does not fit the table %s: %s", s.table.QualifiedName(), fault)
		}
		return nil
	}
	level := p.levelOf(s.name)
	faults, against, err := p.checkVersions(level, next, p.active(s.name))
	if err != nil || len(faults) == 0 {
		return err
	}
	return refuse(codeIncompatible, "Schema being registered is incompatible with an earlier schema for subject %q: %s (version %d, compatibility %s)",
		s.name, strings.Join(faults, "; "), against, level)
}

// levelOf returns the compatibility that applies to a subject.
func (p *registryView) levelOf(subject string) schema.Compatibility {
	return cmp.Or(p.settings[subject].compatibility, p.settings[""].compatibility, schema.Backward)
}

// normalizes reports whether the schemas of a subject are normalized by default.
func (p *registryView) normalizes(subject string) bool {
	return cmp.Or(p.settings[subject].normalize, p.settings[""].normalize).V
}

// active returns the versions of a subject that are not deleted.
func (p *registryView) active(subject string) (all []*version) {
	for _, v := range p.subjects[subject] {
		if !v.deleted {
			all = append(all, v)
		}
	}
	return all
}

// checkVersions compares a schema with those earlier versions that a level is about, the newest
// first, and stops at the first that it does not go together with.
func (p *registryView) checkVersions(level schema.Compatibility, next *schema.Schema, earlier []*version) (faults []string, against int32, err error) {
	if level == schema.None || len(earlier) == 0 {
		return nil, 0, nil
	}
	if !level.IsTransitive() {
		earlier = earlier[len(earlier)-1:]
	}
	for _, v := range slices.Backward(earlier) {
		before, err := p.compiled(p.entries[v.schema])
		if err != nil {
			return nil, 0, fmt.Errorf("schema %d: %w", v.schema, err)
		}
		if faults := level.Check(next, before); len(faults) > 0 {
			return faults, v.number, nil
		}
	}
	return nil, 0, nil
}
