package catalog

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/concurrent/cow"
	"kalamlog.dev/kalam/log"
)

// ObjectSet indexes the objects of a catalog.
type ObjectSet struct {
	byID    cow.IntMap[uint32, *Object]
	byName  cow.Map[string, *Object]           // by Object.key
	byTable cow.IntMap[log.TableID, []*Object] // sorted by name
	feeders cow.IntMap[log.TableID, *Object]

	outdated cow.IntMap[log.TableID, Outdated] // only the tables that have a mark
}

func (all *ObjectSet) clone() ObjectSet {
	return ObjectSet{all.byID.Clone(), all.byName.Clone(), all.byTable.Clone(), all.feeders.Clone(), all.outdated.Clone()}
}

// key is unique in a catalog.
func (o *Object) key() string {
	return string(o.Kind) + "\x00" + nameKey(o.Namespace, o.Name) + nameKey(o.Detail, o.View) + strconv.Itoa(int(o.Table))
}

func (all *ObjectSet) withPrefix(prefix string) (found []*Object) {
	all.byName.Ascend(prefix, func(key string, o *Object) bool {
		if !strings.HasPrefix(key, prefix) {
			return false
		}
		found = append(found, o)
		return true
	})
	return found
}

// PutObject adds or replaces an object, and takes ownership of it.
func (b Builder) PutObject(o *Object) {
	b.RemoveObject(o.ID)
	o.decoded = &decodedDefinition{of: o}
	b.c.objects.byID.Set(o.ID, o)
	b.c.objects.byName.Set(o.key(), o)
	for i := 0; o.Feeds() && i < len(o.Uses); i++ {
		b.c.objects.feeders.Set(o.Uses[i].Table, o)
		if mark := o.Uses[i].Outdated; mark != "" {
			b.c.objects.outdated.Set(o.Uses[i].Table, mark)
		}
	}
	if o.Table != 0 {
		attached := append(slices.Clone(b.c.Objects().On(o.Table)), o)
		slices.SortFunc(attached, func(x, y *Object) int { return cmp.Compare(x.key(), y.key()) })
		b.c.objects.byTable.Set(o.Table, attached)
	}
}

// RemoveObject removes an object if it exists.
func (b Builder) RemoveObject(id uint32) {
	all := &b.c.objects
	o, ok := all.byID.Delete(id)
	if !ok {
		return
	}
	all.byName.Delete(o.key())
	for i := 0; o.Feeds() && i < len(o.Uses); i++ {
		all.feeders.Delete(o.Uses[i].Table)
		all.outdated.Delete(o.Uses[i].Table)
	}
	if attached, _ := all.byTable.Delete(o.Table); len(attached) > 1 {
		all.byTable.Set(o.Table, slices.DeleteFunc(slices.Clone(attached), func(other *Object) bool { return other == o }))
	}
}

// Objects returns the objects of c.
func (c *Catalog) Objects() *ObjectSet { return &c.objects }

// Any reports whether the set has any Object.
func (all *ObjectSet) Any() bool { return all.byID.Len() > 0 }

// ByID returns an object, or nil.
func (all *ObjectSet) ByID(id uint32) *Object {
	o, _ := all.byID.Get(id)
	return o
}

// Find returns the first of Named, or nil.
func (all *ObjectSet) Find(kind ObjectKind, namespace, name string) *Object {
	return cmp.Or(all.Named(kind, namespace, name)...)
}

// Named returns the objects of a kind that have a name.
func (all *ObjectSet) Named(kind ObjectKind, namespace, name string) []*Object {
	if !all.Any() {
		return nil
	}
	return all.withPrefix(string(kind) + "\x00" + nameKey(namespace, name))
}

// OfKind returns the objects of a kind, sorted by qualified name.
func (all *ObjectSet) OfKind(kind ObjectKind) []*Object {
	return all.withPrefix(string(kind) + "\x00")
}

// All returns all objects, sorted by kind and qualified name.
func (all *ObjectSet) All() []*Object { return all.byName.Values() }

// On returns the objects that are attached to a table, sorted by name. The result is shared.
func (all *ObjectSet) On(table log.TableID) []*Object {
	attached, _ := all.byTable.Get(table)
	return slices.Clip(attached)
}

// OnView returns the objects that are attached to a view, sorted by name.
func (all *ObjectSet) OnView(v *StoredView) []*Object {
	return slices.DeleteFunc(all.All(), func(o *Object) bool { return o.Parent() != v.Object() })
}

// In returns the objects of a namespace.
func (all *ObjectSet) In(namespace string) []*Object {
	return slices.DeleteFunc(all.All(), func(o *Object) bool { return o.Namespace != namespace })
}

// Using returns the objects that depend directly on u or on a part of it.
func (all *ObjectSet) Using(u Use) []*Object {
	return slices.DeleteFunc(all.All(), func(o *Object) bool { return !slices.ContainsFunc(o.Uses, u.Includes) })
}

// Naming returns the objects that a role owns or may execute.
func (all *ObjectSet) Naming(role string) []*Object {
	return slices.DeleteFunc(all.All(), func(o *Object) bool { return !slices.Contains(o.Roles(), role) })
}

// HasNamesake reports whether another object has the kind, name, detail and parent of o.
func (all *ObjectSet) HasNamesake(o *Object) bool {
	other, ok := all.byName.Get(o.key())
	return ok && other.ID != o.ID
}

// Used returns the present name of what u refers to. For a column, that is its table.
func (c *Catalog) Used(u Use) (namespace, name string, exists bool) {
	if o := c.Objects().ByID(u.Object); o != nil {
		return o.Namespace, o.Name, true
	}
	if t := c.TableByID(u.Table); t != nil {
		return t.Namespace, t.Name, true
	}
	namespace, name, _ = strings.Cut(u.View+u.Enum, ".")
	return namespace, name, c.StoredView(namespace, name) != nil || c.Enum(namespace, name) != nil
}

// UseNamed returns the dependency on the type or relation with a name, or zero if there is none.
func (c *Catalog) UseNamed(namespace, name string) Use {
	if o := cmp.Or(c.Objects().Find(DomainObject, namespace, name), c.Objects().Find(CompositeObject, namespace, name)); o != nil {
		return Use{Object: o.ID}
	}
	if e := c.Enum(namespace, name); e != nil {
		return EnumUse(e)
	}
	if v := c.StoredView(namespace, name); v != nil {
		return Use{View: v.QualifiedName()}
	}
	return Use{Table: cmp.Or(c.TableNamed(namespace, name), new(Table)).ID}
}
