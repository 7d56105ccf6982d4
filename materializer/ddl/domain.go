package ddl

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/validate"
)

// InheritChecks gives the table exactly those constraints of domains that its columns need. It returns
// the names of those that the existing rows have yet to satisfy.
func (a *Alteration) InheritChecks(c *catalog.Catalog) (unproven []string, _ error) {
	var wanted []catalog.Constraint
	for _, column := range a.schema.Columns {
		if column.Type.HasAlias() && column.Type.Contains(c.Types().Lacks) {
			return nil, validate.ConcurrentChange("the type of column %q was changed at the same time", column.Name)
		}
		for _, domain := range slices.Backward(column.Type.Domains()) {
			wanted = append(wanted, domainChecks(c, domain, &column)...)
		}
	}
	for _, k := range wanted {
		old, _ := a.FindCheck(k.Name) // nil if it is new
		if !k.Unproven && (old == nil || old.Unproven || !bytes.Equal(old.Expr, k.Expr)) {
			unproven = append(unproven, k.Name)
		}
	}
	a.table.Checks = append(wanted, slices.DeleteFunc(a.table.Checks, func(k catalog.Constraint) bool { return k.Domain != nil })...)
	if wanted == nil {
		return nil, nil
	}
	return unproven, validate.CostOfChecks(&a.table)
}

func domainChecks(c *catalog.Catalog, domain *datum.Alias, column *row.Column) (all []catalog.Constraint) {
	o, u := c.Types().UserType(domain.Namespace, domain.Name)
	add := func(name string, n expr.Node, unproven bool) {
		all = append(all, catalog.Constraint{
			Name: fmt.Sprintf("_domain_%d_%x_%x", column.ID, o.ID, xxhash.Sum64String(name)), Unproven: unproven,
			Expr: expr.Encode(expr.Rename(n, catalog.DomainValue, column.Name)), Domain: &catalog.DomainRule{Domain: column.Type.Alias.Name, Name: name},
		})
	}
	if u.NotNull {
		add("", expr.Unary{Op: "IS NOT NULL", X: expr.Column{Name: catalog.DomainValue}}, false)
	}
	for _, k := range u.Checks {
		n, _ := expr.Decode(k.Expr) // the server has encoded it
		add(k.Name, n, k.NotValid)
	}
	return all
}

// dropDomainChecks removes the constraints that a column has from its domain.
func (a *Alteration) dropDomainChecks(column string) {
	a.table.Checks = slices.DeleteFunc(a.table.Checks, func(k catalog.Constraint) bool {
		return k.Domain != nil && slices.Contains(k.Columns(a.schema), column)
	})
}

// forgetDroppedTypes gives columns the types that hold their values, if their own have been dropped. The
// constraints and defaults of domains become those of the table.
func (a *Alteration) forgetDroppedTypes(c *catalog.Catalog) {
	for i := range a.schema.Columns {
		column := &a.schema.Columns[i]
		if !column.Type.Contains(c.Types().Lacks) {
			continue
		}
		column.Type, a.columns = column.Type.WithoutDomain(), true
		if column.Type.Contains(c.Types().Lacks) {
			column.Type = column.Type.Plain()
		}
		if column.Default != nil {
			column.Default = new(*column.Default)
			column.Default.OfDomain = false
		}
		for j, k := range a.table.Checks {
			if slices.Contains(k.Columns(a.schema), column.Name) {
				a.table.Checks[j].Domain = nil
			}
		}
	}
}
