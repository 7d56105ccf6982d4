package pgcatalog

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
)

const (
	pgCatalog         = "pg_catalog"
	informationSchema = "information_schema"
	public            = "public"
	pgTemp            = "pg_temp"
)

// Namespace returns the namespace of a schema. public is "default", unless a namespace has that name.
func (v *View) Namespace(schema string) string {
	switch {
	case schema == public && !v.Catalog.HasNamespace(public):
		return catalog.DefaultNamespace
	case schema == pgTemp:
		return cmp.Or(v.Temporary, pgTemp)
	}
	return schema
}

// Schema is the inverse of Namespace.
func (v *View) Schema(namespace string) string {
	if namespace == v.Namespace(public) {
		return public
	}
	return namespace
}

func isBuiltin(namespace string) bool {
	return namespace == pgCatalog || namespace == informationSchema
}

// knows reports whether a namespace exists for the caller.
func (v *View) knows(namespace string) bool {
	return isBuiltin(namespace) ||
		v.Catalog.HasNamespace(namespace) && (namespace == catalog.DefaultNamespace || authorize.For(v.Catalog, v.Caller).SeesPartOf(namespace))
}

// explicitPath returns the namespaces of search_path that exist for the caller.
func (v *View) explicitPath() (all []string) {
	for _, schema := range v.Path {
		if schema == "$user" {
			schema = v.Caller.Name
		}
		if n := v.Namespace(schema); (v.knows(n) || n == v.Temporary && n != "") && !slices.Contains(all, n) {
			all = append(all, n)
		}
	}
	return all
}

// searched returns the namespaces in which a name is looked up. schema may be empty.
func (v *View) searched(schema string) []string {
	if schema != "" {
		return []string{v.Namespace(schema)}
	}
	all := v.explicitPath()
	for _, n := range []string{pgCatalog, v.Temporary} {
		if v.knows(n) && !slices.Contains(all, n) {
			all = slices.Insert(all, 0, n)
		}
	}
	return all
}

// Find returns the namespace of a table, view, index, sequence or enum. schema may be empty. For a
// missing object, it returns a namespace that does not have it.
func (v *View) Find(schema, name string) string {
	for _, n := range v.searched(schema) {
		if schema != "" || authorize.For(v.Catalog, v.Caller).SeesName(n, name) && v.Catalog.HasName(n, name) || v.Catalog.Enum(n, name) != nil || v.hasIndex(n, name) {
			return n
		}
	}
	return append(v.explicitPath(), pgCatalog)[0]
}

func (v *View) hasIndex(namespace, name string) bool {
	return slices.ContainsFunc(v.Catalog.Tables(), func(t *catalog.Table) bool {
		return t.Namespace == namespace && (t.Index(name) != nil || t.KeyNamed(name) != nil) && authorize.For(v.Catalog, v.Caller).Sees(t)
	})
}

// Target returns the namespace in which an object is created. schema may be empty.
func (v *View) Target(schema string) (string, error) {
	namespace := v.Namespace(schema)
	if schema == "" {
		namespace = append(v.explicitPath(), "")[0]
	}
	switch {
	case namespace == "":
		return "", problem.New(problem.UnknownNamespace, "no schema has been selected to create in")
	case namespace == pgTemp:
		return "", problem.New(problem.Unsupported, "temporary objects require a session")
	case isBuiltin(namespace):
		return "", problem.New(problem.Forbidden, "permission denied for schema %s", namespace)
	}
	return namespace, nil
}
