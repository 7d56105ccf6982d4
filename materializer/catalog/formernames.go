package catalog

import (
	"cmp"
	"slices"
)

// FormerName is a name that a table had before a rename. Kafka clients identify a table by its
// name, so their topic ids and committed offsets depend on which table had a name at what time.
type FormerName struct {
	Name  string `json:"name"`
	From  int64  `json:"from"`  // microseconds
	Until int64  `json:"until"` // exclusive

	Namespace string `json:"namespace,omitempty"` // empty unless the table was moved later
}

// In returns the namespace that t had together with the name.
func (f FormerName) In(t *Table) string { return cmp.Or(f.Namespace, t.Namespace) }

// NamedAt returns the time at which t got its current name, in microseconds.
func (t *Table) NamedAt() int64 {
	if n := len(t.FormerNames); n > 0 {
		return t.FormerNames[n-1].Until
	}
	return t.Created
}

// HadNameAt reports whether t had its current name at the given time, in microseconds.
func (t *Table) HadNameAt(at int64) bool {
	return at >= t.NamedAt() || t.wasNamed(t.Namespace, t.Name, at)
}

func (t *Table) wasNamed(namespace, name string, at int64) bool {
	return slices.ContainsFunc(t.FormerNames, func(f FormerName) bool {
		return f.Name == name && f.In(t) == namespace && f.From <= at && at < f.Until
	})
}

// TableNamedAt returns the table that had a name at the given time, in microseconds, or nil.
func (topics TopicSet) TableNamedAt(namespace, name string, at int64) *Table {
	c := topics.catalog
	if t, err := c.Table(namespace, name); err == nil && t.HadNameAt(at) {
		return t
	}
	for _, t := range c.AllTables() {
		if t.wasNamed(namespace, name, at) {
			return t
		}
	}
	return nil
}
