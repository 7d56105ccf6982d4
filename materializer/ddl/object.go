package ddl

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// NewObjectID returns an unused ID. It is pseudorandom, so that a dropped object's ID is not reused.
func (e *Editor) NewObjectID(name string, now int64) uint32 {
	for attempt := len(e.mutations); ; attempt++ {
		hash := xxhash.Sum64(fmt.Appendln(nil, name, now, attempt))
		id := catalog.FirstObjectID + uint32(hash%catalog.FirstObjectID)&^(catalog.ObjectIDStep-1)
		if e.Catalog.Objects().ByID(id) == nil {
			return id
		}
	}
}

// PutObject creates an object, or replaces the one with its ID. It assigns the Revision, and an ID if o
// has none. definition replaces o.Definition unless it is nil. It requires feature.Routines.
func (e *Editor) PutObject(o catalog.Object, definition any, now int64) *Editor {
	if o.ID == 0 {
		o.ID = e.NewObjectID(o.String(), now)
	}
	o.Revision = cmp.Or(e.Catalog.Objects().ByID(o.ID), new(catalog.Object)).Revision + 1
	if definition != nil {
		o.Definition = json.RawMessage(e.encode(definition).Str())
	}
	switch {
	case o.Namespace == catalog.SystemNamespace:
		e.check(problem.New(problem.Forbidden, "the schema %q belongs to the server", o.Namespace))
	case e.Catalog.Objects().HasNamesake(&o):
		e.check(problem.New(problem.DuplicateObject, "%s %q already exists", o.Kind, o.Name))
	case o.Namespace != "":
		e.check(e.Catalog.CheckNamespace(o.Namespace))
	}
	return e.check(checkPermanent(e.Catalog, &o)).put(mutation.Upsert, catalog.SystemObjects, objectKey(&o), e.encode(&o))
}

// checkPermanent keeps permanent objects independent of temporary ones.
func checkPermanent(c *catalog.Catalog, o *catalog.Object) error {
	for _, u := range o.Uses {
		if namespace, _, _ := c.Used(u); identity.IsTemporary(namespace) && namespace != o.Namespace {
			return problem.New(problem.Unsupported, "%s cannot use temporary objects", o).WithHint("create it in the schema pg_temp")
		}
	}
	return nil
}

func objectKey(o *catalog.Object) datum.Value { return datum.IntOf(datum.BigInt, int64(o.ID)) }

// DropObject drops an object. Without cascade, it is an error if another depends on it.
func (e *Editor) DropObject(o *catalog.Object, cascade bool) *Editor {
	return e.DropUsers(catalog.Use{Object: o.ID}, cascade).removeObjects(o)
}

// DropUsers drops the objects that depend on u. Without cascade, it is an error if there are any that
// are not attached to u.
func (e *Editor) DropUsers(u catalog.Use, cascade bool) *Editor {
	users := Users(e.Catalog, u)
	for _, o := range users {
		if o.Feeds() { // its source would keep the slot, and the other tables would stop following
			_, name, _ := e.Catalog.Used(u)
			return e.check(problem.New(problem.DependentObjects, "%s writes to %s", o, name).WithHint("drop the %s first", o.Kind))
		}
		attached := u == catalog.Use{Table: o.Table} || u == catalog.Use{View: o.Namespace + "." + o.View}
		if !cascade && !attached {
			_, name, _ := e.Catalog.Used(u)
			return e.check(problem.New(problem.DependentObjects, "a %s depends on %s", o.Kind, name).WithHint("drop it first, or use CASCADE"))
		}
	}
	return e.removeObjects(users...)
}

// Users returns the objects that depend on u directly or indirectly, the direct ones first.
func Users(c *catalog.Catalog, u catalog.Use) []*catalog.Object {
	all := c.Objects().Using(u)
	for i := 0; i < len(all); i++ { // all grows during the loop
		for _, o := range c.Objects().Using(catalog.Use{Object: all[i].ID}) {
			if !slices.Contains(all, o) {
				all = append(all, o)
			}
		}
	}
	return all
}

// removeObjects removes objects, which one statement may reach in several ways.
func (e *Editor) removeObjects(all ...*catalog.Object) *Editor {
	for _, o := range all {
		e.remove(catalog.SystemObjects, objectKey(o)).ifExists().RemoveSecrets(o)
	}
	return e
}

// RemoveSecrets removes the secret options of o, if it is a connector.
func (e *Editor) RemoveSecrets(o *catalog.Object) *Editor {
	if o.IsConnector() {
		e.removeCredentials(o.SecretsName(), catalog.ConnectorSecrets)
	}
	return e
}

// ReplaceUse makes the objects that depend on old, or are attached to it, refer to next, which must exist.
func (e *Editor) ReplaceUse(old, next catalog.Use) *Editor {
	return e.redirectObjects(e.Catalog, old, next)
}

// redirectObjects is ReplaceUse for the objects of before. It restores those that have been removed.
func (e *Editor) redirectObjects(before *catalog.Catalog, old, next catalog.Use) *Editor {
	for _, stored := range before.Objects().All() {
		o := *cmp.Or(e.Catalog.Objects().ByID(stored.ID), stored)
		switch {
		case old == catalog.Use{Table: o.Table}:
			o.Table = next.Table
		case old == catalog.Use{View: o.Namespace + "." + o.View}:
			o.Namespace, o.View, _ = strings.Cut(next.View, ".")
		case !slices.ContainsFunc(o.Uses, old.Includes):
			continue
		}
		o.Uses = slices.Clone(o.Uses)
		for i, u := range o.Uses {
			if old.Includes(u) {
				o.Uses[i] = next
				o.Uses[i].Column, o.Uses[i].Outdated = u.Column, u.Outdated
			}
		}
		e.check(e.PutObject(o, nil, 0).Apply())
	}
	return e
}

// removeFromObjects removes the privileges of a role on objects.
func (e *Editor) removeFromObjects(role string) *Editor {
	for _, stored := range e.Catalog.Objects().Naming(role) {
		o := *stored
		o.Grantees = slices.DeleteFunc(slices.Clone(o.Grantees), func(name string) bool { return name == role })
		e.check(e.PutObject(o, nil, 0).Apply())
	}
	return e
}

// CheckRename returns an error if the definition of an object has the name of u.
func CheckRename(c *catalog.Catalog, u catalog.Use) error {
	for _, o := range c.Objects().Using(u) {
		if o.NamesUses {
			_, name, _ := c.Used(u)
			return problem.New(problem.DependentObjects, "the body of a %s depends on %s", o.Kind, name).
				WithHint("drop the %s first, and create it again with the new name", o.Kind)
		}
	}
	return nil
}

// checkColumnUsers returns an error if next drops a column of old on which an object depends.
func checkColumnUsers(c *catalog.Catalog, old, next *catalog.Table) error {
	for _, column := range old.Schema().Columns {
		if slices.ContainsFunc(next.Schema().Columns, func(c row.Column) bool { return c.Number() == column.Number() }) {
			continue
		}
		if users := c.Objects().Using(catalog.Use{Table: old.ID, Column: column.Number()}); len(users) > 0 {
			return problem.New(problem.DependentObjects, "%s depends on column %q of %s", users[0], column.Name, old.QualifiedName()).
				WithHint("drop the %s first", users[0].Kind)
		}
	}
	return nil
}
