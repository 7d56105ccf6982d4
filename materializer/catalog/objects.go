package catalog

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/concurrent/cow"
	"kalamlog.dev/kalam/log"
)

// objects indexes the objects of a catalog.
type objects struct {
	byID    cow.Map[uint32, *Object]
	byName  cow.Map[string, *Object]        // by Object.key
	byTable cow.Map[log.TableID, []*Object] // sorted by name
}

func (all *objects) clone() objects {
	return objects{all.byID.Clone(), all.byName.Clone(), all.byTable.Clone()}
}

// key is unique in a catalog.
func (o *Object) key() string {
	return string(o.Kind) + "\x00" + nameKey(o.Namespace, o.Name) + nameKey(o.Detail, o.View) + strconv.Itoa(int(o.Table))
}

func (all *objects) withPrefix(prefix string) (found []*Object) {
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
	if o.Table != 0 {
		attached := append(slices.Clone(b.c.ObjectsOn(o.Table)), o)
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
	if attached, _ := all.byTable.Delete(o.Table); len(attached) > 1 {
		all.byTable.Set(o.Table, slices.DeleteFunc(slices.Clone(attached), func(other *Object) bool { return other == o }))
	}
}

// HasObjects reports whether c has any Object.
func (c *Catalog) HasObjects() bool { return c.objects.byID.Len() > 0 }

// ObjectByID returns an object, or nil.
func (c *Catalog) ObjectByID(id uint32) *Object {
	o, _ := c.objects.byID.Get(id)
	return o
}

// Object returns the first of ObjectsNamed, or nil.
func (c *Catalog) Object(kind ObjectKind, namespace, name string) *Object {
	return cmp.Or(c.ObjectsNamed(kind, namespace, name)...)
}

// ObjectsNamed returns the objects of a kind that have a name.
func (c *Catalog) ObjectsNamed(kind ObjectKind, namespace, name string) []*Object {
	if !c.HasObjects() {
		return nil
	}
	return c.objects.withPrefix(string(kind) + "\x00" + nameKey(namespace, name))
}

// Objects returns the objects of a kind, sorted by qualified name.
func (c *Catalog) Objects(kind ObjectKind) []*Object {
	return c.objects.withPrefix(string(kind) + "\x00")
}

// AllObjects returns all objects, sorted by kind and qualified name.
func (c *Catalog) AllObjects() []*Object { return c.objects.byName.Values() }

// ObjectsOn returns the objects that are attached to a table, sorted by name. The result is shared.
func (c *Catalog) ObjectsOn(table log.TableID) []*Object {
	attached, _ := c.objects.byTable.Get(table)
	return slices.Clip(attached)
}

// ObjectsOnView returns the objects that are attached to a view, sorted by name.
func (c *Catalog) ObjectsOnView(v *StoredView) []*Object {
	return slices.DeleteFunc(c.AllObjects(), func(o *Object) bool { return o.Parent() != v.Object() })
}

// ObjectsIn returns the objects of a namespace.
func (c *Catalog) ObjectsIn(namespace string) []*Object {
	return slices.DeleteFunc(c.AllObjects(), func(o *Object) bool { return o.Namespace != namespace })
}

// ObjectsUsing returns the objects that depend directly on u or on a part of it.
func (c *Catalog) ObjectsUsing(u Use) []*Object {
	return slices.DeleteFunc(c.AllObjects(), func(o *Object) bool { return !slices.ContainsFunc(o.Uses, u.Includes) })
}

// ObjectsNaming returns the objects that a role owns or may execute.
func (c *Catalog) ObjectsNaming(role string) []*Object {
	return slices.DeleteFunc(c.AllObjects(), func(o *Object) bool { return !slices.Contains(o.Roles(), role) })
}

// HasNamesake reports whether another object has the kind, name, detail and parent of o.
func (c *Catalog) HasNamesake(o *Object) bool {
	other, ok := c.objects.byName.Get(o.key())
	return ok && other.ID != o.ID
}

// Used returns the present name of what u refers to. For a column, that is its table.
func (c *Catalog) Used(u Use) (namespace, name string, exists bool) {
	if o := c.ObjectByID(u.Object); o != nil {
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
	if o := cmp.Or(c.Object(DomainObject, namespace, name), c.Object(CompositeObject, namespace, name)); o != nil {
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
