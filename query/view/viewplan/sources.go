package viewplan

import (
	"slices"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

const maxSources = 32

// maxUnits bounds the copies of subqueries that read no table, as maxSources does for the others.
const maxUnits = 256

// sourceList numbers the leaves of a plan, and thereby limits its size.
type sourceList struct {
	tables []catalog.Source
	units  int
}

// add returns the number of a new reference to t.
func (l *sourceList) add(t *catalog.Table) int {
	if t.Namespace == catalog.SystemNamespace {
		refuse("%s is a system table", t.QualifiedName())
	} else if len(l.tables) == maxSources {
		refuse("it reads tables more than %d times", maxSources)
	}
	l.tables = append(l.tables, catalog.Source{Table: t.ID})
	return len(l.tables) - 1
}

// unit returns one row without columns.
func (l *sourceList) unit() *relation {
	l.units++
	if l.units > maxUnits {
		refuse("it is too large")
	}
	return &relation{Node: flowplan.Node{Op: flowplan.Unit}}
}

// copyOf returns a copy of r with sources of its own. It has the same symbols, which the caller must hide.
func (l *sourceList) copyOf(r *relation) *relation {
	if r.Op == flowplan.Unit {
		return l.unit()
	}
	c := *r
	c.inputs, c.conditions, c.Bounds = nil, slices.Clone(r.conditions), slices.Clone(r.Bounds)
	if r.table != nil {
		c.Source = l.add(r.table)
	}
	for _, in := range r.inputs {
		c.inputs = append(c.inputs, l.copyOf(in))
	}
	return &c
}
