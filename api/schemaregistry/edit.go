package schemaregistry

import (
	"context"
	"fmt"
	"math"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
)

// edit is a pending change to the registry: a view that includes the change, and the mutations that
// make it.
type edit struct {
	*registryView
	r         *Registry
	access    access
	now       int64
	mutations []mutation.Mutation
	changed   bool  // the global settings have changed, even if there are no mutations
	err       error // the first error from building a mutation
}

// change makes a change and returns when it is durable. If another change intervenes on any node,
// it is retried on a newer view. Each change writes the row of the global settings, on the
// condition that the row still has the version that it read.
func (r *Registry) change(ctx context.Context, edited func(*edit) error) error {
	caller, _ := identity.FromContext(ctx)
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	p, err := r.view()
	for current := false; ; current = true {
		if err != nil {
			return err
		}
		e := &edit{registryView: p.clone(), r: r, access: access{caller, r.o.Materializer.Catalog()}, now: clock.Micros(r.o.Clock)}
		if err = edited(e); err != nil && !current {
			p, err = r.catchUp(ctx) // the refusal may be due to a change that this node has not applied
			continue
		}
		if err != nil || len(e.mutations) == 0 && !e.changed {
			return err
		}
		e.storePinned()
		e.requireUnchanged()
		if e.err != nil {
			return e.err
		}
		_, err = r.o.Writer.Write(ctx, &mutation.Batch{Caller: caller.Name, Mutations: e.mutations})
		if !problem.Is(err, problem.DuplicateKey) && !problem.Is(err, problem.VersionConflict) && !problem.Is(err, problem.KeyNotFound) {
			return err
		}
		p, err = r.catchUp(ctx)
	}
}

// storePinned stores the references that pinStored has resolved, so that they never change again.
func (e *edit) storePinned() {
	for _, known := range e.entries {
		if known.floating {
			e.rewrite(known)
		}
	}
}

// rewrite replaces the stored row of an entry.
func (e *edit) rewrite(changed *entry) {
	row, err := changed.row()
	if err != nil {
		e.err = err
		return
	}
	e.write(catalog.SystemSchemas, mutation.Upsert, row)
}

// requireUnchanged adds a mutation that fails if another change was made since the view was read.
func (e *edit) requireUnchanged() {
	op := mutation.Upsert
	if e.revision < 0 {
		op = mutation.Insert
	}
	e.write(catalog.SystemSchemaSettings, op, e.settings[""].row("", e.now))
	if e.revision >= 0 {
		e.mutations[len(e.mutations)-1].Version = e.revision
	}
}

func (e *edit) write(table log.TableID, op mutation.Op, row []datum.Value) {
	t := e.r.o.Materializer.Catalog().TableByID(table)
	m, err := t.RowMutation(op, row)
	e.add(t, m, err)
}

func (e *edit) remove(table log.TableID, key ...datum.Value) {
	t := e.r.o.Materializer.Catalog().TableByID(table)
	m, err := t.KeyMutation(mutation.Remove, key)
	e.add(t, m, err)
}

func (e *edit) add(t *catalog.Table, m mutation.Mutation, err error) {
	if err != nil && e.err == nil {
		e.err = fmt.Errorf("write to %s: %w", t.QualifiedName(), err)
	}
	e.mutations = append(e.mutations, m)
}

// keep returns the entry that is equal to wanted, and creates it if there is none. If wanted has an
// id, the entry has that id.
func (e *edit) keep(wanted *entry) (*entry, error) {
	for _, known := range e.equalTo(wanted) {
		if wanted.id == 0 || wanted.id == known.id {
			return known, nil
		}
	}
	n := *wanted
	n.created = e.now
	switch {
	case e.entries[n.id] != nil || e.retired[n.id]:
		return nil, refuse(codeNotPermitted, "Overwrite new schema with id %d is not permitted.", n.id)
	case n.id == 0:
		n.id = e.nextID()
	}
	row, err := n.row()
	if err != nil {
		return nil, err
	}
	e.write(catalog.SystemSchemas, mutation.Insert, row)
	e.entries[n.id], e.last = &n, max(e.last, n.id)
	e.equal[n.key] = append(slices.Clip(e.equal[n.key]), &n)
	return &n, nil
}

// nextID returns the id after the highest one. If an import has taken the highest possible id, it
// returns the lowest one that was never used.
func (p *registryView) nextID() int32 {
	if p.last < math.MaxInt32 {
		return p.last + 1
	}
	id := int32(1)
	for p.entries[id] != nil || p.retired[id] {
		id++
	}
	return id
}

// addVersion makes v a version of s.
func (e *edit) addVersion(s subject, v *version) {
	if s.table != nil {
		v.owner = s.table.ID
	}
	v.created = e.now
	e.write(catalog.SystemSchemaVersions, mutation.Insert, v.row())
	e.subjects[v.subject] = append(e.subjects[v.subject], v)
}
