package pgcatalog

import (
	"cmp"
	"slices"
	"strconv"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/routine/routinedef"
)

// Objects returns the objects with a name that the caller may know, in the order of search_path. schema
// may be empty. As in PostgreSQL, a temporary routine is found only by its qualified name.
func (v *View) Objects(kind catalog.ObjectKind, schema, name string) []*catalog.Object {
	return slices.DeleteFunc(v.named(kind, schema, name), v.hides)
}

// named is Objects with the hidden ones.
func (v *View) named(kind catalog.ObjectKind, schema, name string) (all []*catalog.Object) {
	if !v.Catalog.Objects().Any() {
		return nil
	}
	for _, n := range v.searched(schema) {
		if n != v.Temporary || schema != "" || kind != catalog.RoutineObject {
			all = append(all, v.Catalog.Objects().Named(kind, n, name)...)
		}
	}
	return all
}

func (v *View) hides(o *catalog.Object) bool {
	return !authorize.For(v.Catalog, v.Caller).SeesObject(o)
}

// visibleObjects returns the objects of a kind that the caller may know.
func (v *View) visibleObjects(kind catalog.ObjectKind) []*catalog.Object {
	return slices.DeleteFunc(v.Catalog.Objects().OfKind(kind), func(o *catalog.Object) bool { return !authorize.For(v.Catalog, v.Caller).ListsObject(o) })
}

// Routines returns the overloads of a name, except for those that an earlier schema shadows.
func (v *View) Routines(schema, name string) ([]*routinedef.Routine, error) {
	return v.unshadowed(v.Objects(catalog.RoutineObject, schema, name))
}

// Candidates is like Routines, but includes the hidden overloads if any is visible. A missing privilege
// must not make a call choose another one.
func (v *View) Candidates(schema, name string) ([]*routinedef.Routine, error) {
	if len(v.Objects(catalog.RoutineObject, schema, name)) == 0 {
		return nil, nil
	}
	return v.unshadowed(v.named(catalog.RoutineObject, schema, name))
}

func (v *View) unshadowed(objects []*catalog.Object) (all []*routinedef.Routine, _ error) {
	for _, o := range objects {
		r, err := Routine(v.Catalog, o)
		if err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(all, r.HasInputsOf) {
			all = append(all, r)
		}
	}
	return all, nil
}

// Routine decodes a routine of c and resolves its types. It checks no privileges.
func Routine(c *catalog.Catalog, o *catalog.Object) (*routinedef.Routine, error) {
	r, err := routinedef.Decode(o)
	if err != nil {
		return nil, err
	}
	v := &View{Catalog: c, Caller: identity.Root, Computed: func(string, string) *duck.Computed { return nil }}
	v.Caller.Login.Temporary = when(identity.IsTemporary(o.Namespace), o.Namespace)
	err = v.resolveType(o, &r.Result)
	for i := range r.Params {
		err = cmp.Or(err, v.resolveType(o, &r.Params[i].Type))
	}
	if outputs := r.Outputs(); len(outputs) > 1 || r.Procedure {
		for i, p := range outputs {
			r.Result.Fields = append(r.Result.Fields, pgvalue.Column{Name: cmp.Or(p.Name, "column"+strconv.Itoa(i+1)), Type: p.Type.Type})
		}
	}
	return r, err
}

func (v *View) resolveType(o *catalog.Object, t *routinedef.Type) (err error) {
	if t.Builtin == "" {
		namespace, name, _ := v.Catalog.Used(o.Uses[t.Use])
		t.Type, err = v.Type(namespace, name)
	} else {
		t.Type = pgvalue.Named(t.Builtin)
		t.OID = cmp.Or(t.OID, routinedef.PseudoTypes[t.Builtin])
	}
	if t.List {
		t.Type = t.Array()
	}
	return err
}
