package catalog

import (
	"regexp"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// StoredView is a named query, as defined by CREATE VIEW. It is unrelated to materializer.View,
// which is a read at a position. It is immutable, and is stored as JSON in the definition column of
// system.views.
type StoredView struct {
	Namespace string       `json:"namespace"`
	Name      string       `json:"name"`
	Query     string       `json:"query"` // the original text
	Home      string       `json:"home"`  // the namespace of unqualified names in Query
	Columns   []ViewColumn `json:"columns"`
	Uses      []ViewUse    `json:"uses,omitempty"`
	Owner     string       `json:"owner"`
	Comment   string       `json:"comment,omitempty"`
	Created   int64        `json:"created"` // microseconds

	Invoker bool `json:"invoker,omitempty"` // security_invoker: it reads with the rights of its reader
	Barrier bool `json:"barrier,omitempty"` // security_barrier, which every view has in effect

	Table *Table `json:"-"` // the derived table that the view stands for; see Catalog.Dependents
}

// ViewColumn is a column of a StoredView. A view keeps the columns with which it was created, even
// if a * in its query later expands to others.
type ViewColumn struct {
	Name   string `json:"name"`
	Source string `json:"source"`         // its name in the query's result
	Type   string `json:"type"`           // at the time the view was created
	Enum   string `json:"enum,omitempty"` // the qualified name of the enum that TEXT stands for

	// Char marks a bpchar. Width is its length if it has one, or 1 for a numeric without a scale.
	Char  bool   `json:"char,omitempty"`
	Width uint32 `json:"width,omitempty"`
	// Aliased is the type for which TEXT stands, if that has a datum.Alias.
	Aliased *datum.Type `json:"aliased,omitempty"`
}

// ViewUse is a table or view that a StoredView reads, together with the columns that it needs.
type ViewUse struct {
	Namespace string   `json:"namespace"`
	Name      string   `json:"name"`
	Columns   []string `json:"columns,omitempty"`
}

// QualifiedName returns "namespace.name".
func (v *StoredView) QualifiedName() string { return v.Namespace + "." + v.Name }

// String returns "namespace.name".
func (u ViewUse) String() string { return u.Namespace + "." + u.Name }

// NamesCaller reports whether the view's own query may call a function that depends on the caller.
func (v *StoredView) NamesCaller() bool { return callerFunction.MatchString(v.Query) }

var callerFunction = regexp.MustCompile(`(?i)\b((pg_)?current_user|current_user_id|current_role|(pg_)?session_user|pg_current_setting|jwt)\b|[^\w."']user\b`)

// Options returns the options that are set, as name=value.
func (v *StoredView) Options() (all []string) {
	if v.Invoker {
		all = append(all, "security_invoker=true")
	}
	if v.Barrier {
		all = append(all, "security_barrier=true")
	}
	return all
}

// UseOf returns what v reads of the table or view with a qualified name.
func (v *StoredView) UseOf(name string) (use ViewUse, found bool) {
	for _, u := range v.Uses {
		if u.String() == name {
			u.Columns = slices.Concat(use.Columns, u.Columns)
			use, found = u, true
		}
	}
	return use, found
}

// Noun returns "view", "materialized view" or "queue".
func (v *StoredView) Noun() string {
	if v.Table != nil {
		return v.Table.Noun()
	}
	return "view"
}

// ColumnNames returns the names of the view's columns, in order.
func (v *StoredView) ColumnNames() []string {
	names := make([]string, len(v.Columns))
	for i, c := range v.Columns {
		names[i] = c.Name
	}
	return names
}

// StoredView returns a view by name, or nil if there is none.
func (c *Catalog) StoredView(namespace, name string) *StoredView {
	v, _ := c.views.Get(nameKey(namespace, name))
	return v
}

// StoredViews returns all views, sorted by qualified name.
func (c *Catalog) StoredViews() []*StoredView { return c.views.Values() }
