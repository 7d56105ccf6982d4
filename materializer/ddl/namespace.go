package ddl

import (
	"encoding/json"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/materializer/validate"
)

// CreateNamespace plans CREATE SCHEMA.
func (e *Editor) CreateNamespace(name string, now int64) *Editor {
	e.check(validate.Name("schema", name))
	if e.Catalog.HasNamespace(name) {
		return e.check(problem.New(problem.DuplicateNamespace, "schema %q already exists", name))
	}
	return e.put(mutation.Insert, catalog.SystemNamespaces, datum.TextOf(name), datum.IntOf(datum.TimestampTZ, now))
}

// DropNamespace plans DROP SCHEMA. With cascade, it also drops the contents of the namespace, and the
// views and foreign keys in other namespaces that depend on them.
func (e *Editor) DropNamespace(name string, cascade bool) *Editor {
	if name == catalog.SystemNamespace || name == catalog.DefaultNamespace {
		return e.check(problem.New(problem.Forbidden, "schema %q cannot be dropped", name))
	}
	return e.ClearNamespace(name, cascade).remove(catalog.SystemNamespaces, datum.TextOf(name))
}

// ClearNamespace is DropNamespace, except that the empty namespace remains.
func (e *Editor) ClearNamespace(name string, cascade bool) *Editor {
	c := e.Catalog
	contents := Edit(c).check(c.CheckNamespace(name)).dropContents(name, cascade)
	if cascade {
		contents.DropSequences(c.SequencesIn(name), true)
		for _, enum := range c.Types().EnumsIn(name) {
			contents.DropUsers(catalog.EnumUse(enum), true).DropEnum(enum)
		}
		for _, o := range c.Objects().In(name) {
			contents.DropObject(o, true)
		}
	}
	e.check(contents.err).DropForeignKeys(referrersOutside(c, name), cascade).Add(contents.Result())
	e.removeObjects(c.Objects().Named(catalog.SchemaObject, name, "")...)
	return e.removeRightsOn(rights.Object{Schema: name})
}

// dropContents drops the views and tables of a namespace, each view before its dependencies.
func (e *Editor) dropContents(namespace string, cascade bool) *Editor {
	c := e.Catalog
	var views []*catalog.StoredView
	for _, v := range c.Dependents() {
		if v.Namespace != namespace {
			continue
		}
		if !cascade {
			return e.check(problem.New(problem.DependentObjects, "schema %q still holds %s %q", namespace, v.Noun(), v.Name).WithHint("drop its views first, or use CASCADE"))
		}
		if views = c.DependentViews(v.QualifiedName(), views); !slices.Contains(views, v) {
			views = append(views, v)
		}
	}
	drops := Edit(c)
	for t := range c.TablesIn(namespace) {
		if t.Derived != nil {
			continue // it is among the views
		}
		if !cascade && t.FilledBy == 0 {
			return e.check(problem.New(problem.DependentObjects, "schema %q still holds table %q", namespace, t.Name).WithHint("drop its tables first, or use CASCADE"))
		}
		views = c.DependentViews(t.QualifiedName(), views)
		drops.DropUsers(catalog.Use{Table: t.ID}, true).removeTable(t)
		if namespace != catalog.TopicNamespace { // otherwise the topic is dropped too
			drops.sealDeadLetters(t)
		}
	}
	return e.dropViews(views...).Add(drops.Result())
}

// referrersOutside returns the foreign keys that reference a namespace from other namespaces.
func referrersOutside(c *catalog.Catalog, namespace string) (all []catalog.TableKey) {
	for t := range c.TablesIn(namespace) {
		all = append(all, c.Referrers(t.ID)...)
	}
	return slices.DeleteFunc(all, func(r catalog.TableKey) bool { return r.Table.Namespace == namespace })
}

// PlaceNamespace chooses the Raft group for the tables of a namespace that the same batch creates. It requires
// feature.Growth.
func (e *Editor) PlaceNamespace(name string, g log.GroupID, now int64) *Editor {
	o := catalog.Object{Kind: catalog.SchemaObject, Namespace: name, Revision: 1}
	o.ID, o.Definition = e.NewObjectID(o.String(), now), json.RawMessage(e.encode(catalog.SchemaDefinition{Group: g}).Str())
	return e.check(validate.Group(e.Catalog, g)).put(mutation.Upsert, catalog.SystemObjects, objectKey(&o), e.encode(&o))
}
