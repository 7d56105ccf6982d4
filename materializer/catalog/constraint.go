package catalog

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/row"
)

// Constraint is a CHECK constraint: a condition that must not be false for any written row. It is
// evaluated during apply, so it covers all write paths. Its expression depends only on the row.
type Constraint struct {
	Name    string `json:"name"`
	Comment string `json:"comment,omitempty"`

	// Expr is the output of expr.Encode. It refers to columns of the newest schema by name.
	Expr   []byte       `json:"expr"`
	Source *expr.Source `json:"source,omitempty"`

	// NotNull is the column that was set NOT NULL after the table had rows. Expr then tests that it
	// is not null.
	NotNull string `json:"not_null,omitempty"`

	Unproven bool `json:"unproven,omitempty"` // older rows may violate the constraint

	Guard *Guard `json:"guard,omitempty"` // not nil if it exists only while a statement runs

	Domain *DomainRule `json:"domain,omitempty"` // not nil if it belongs to the domain of a column
}

// DomainRule identifies a constraint of a domain in messages. Name is empty for NOT NULL.
type DomainRule struct {
	Domain string `json:"domain"`
	Name   string `json:"name,omitempty"`
}

// Guard marks a temporary constraint that rejects new rows while ALTER TABLE checks the existing
// ones. It represents a constraint that the table will have if the statement succeeds.
type Guard struct {
	Node      log.NodeID `json:"node"`      // the node that runs the statement
	Statement string     `json:"statement"` // identifies the statement on that node

	// These fields belong to the constraint that the guard represents.
	Name    string `json:"name"`
	NotNull string `json:"not_null,omitempty"`

	// Seals makes apply reject every write, including deletes. It needs feature.Recovery.
	Seals bool `json:"seals,omitempty"`
}

// IsSealed reports whether t has a guard that rejects every write.
func (t *Table) IsSealed() bool {
	for i := range t.Checks {
		if g := t.Checks[i].Guard; g != nil && g.Seals {
			return true
		}
	}
	return false
}

// unlimited is the budget for expressions that are already stored. They must keep their meaning,
// even if an earlier release accepted them without a limit.
var unlimited *meter.Budget

// Node returns the condition.
func (c Constraint) Node() (expr.Node, error) { return expr.Decode(c.Expr) }

// Columns returns the columns that the condition refers to.
func (c Constraint) Columns(s *row.Schema) []string {
	n, err := c.Node()
	if err != nil {
		return nil
	}
	p, err := expr.CompileFilterWithin(unlimited, n, s.Fields())
	if err != nil {
		return nil
	}
	var names []string
	for _, i := range p.Columns() {
		names = append(names, s.Columns[i].Name)
	}
	return names
}

// IsNotNull reports whether a column rejects NULL, either by its definition or by a constraint that
// was added later.
func (t *Table) IsNotNull(column int) bool {
	c := t.Schema().Columns[column]
	return c.NotNull || slices.ContainsFunc(t.Checks, func(k Constraint) bool { return k.NotNull == c.Name })
}
