package pgsource

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/define/rebind"
	"kalamlog.dev/kalam/query/policy"
)

// readersOf names the views, queues and policies that read some columns of t, whose table in Kalam is own.
func readersOf(c *catalog.Catalog, own *catalog.Table, t *table, chosen func(*column) bool) (names []string) {
	for i := range t.Columns {
		if !chosen(&t.Columns[i]) {
			continue
		}
		name := localName(t.Columns[i].Name)
		for _, v := range c.Dependents() {
			if use, ok := v.UseOf(own.QualifiedName()); ok && slices.Contains(use.Columns, name) {
				names = append(names, v.Noun()+" "+v.QualifiedName())
			}
		}
		for _, p := range policy.Reading(c, own, name) {
			names = append(names, "policy "+p.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// followRenamedLabels makes the views, queues and policies that name labels use their new names in the source.
func (d *definer) followRenamedLabels(ctx context.Context, old, next *table) error {
	for _, was := range old.Columns {
		now, names := next.columnNumbered(was.Number), map[string]string{}
		for oid, label := range was.Labels {
			if now != nil && now.Labels[oid] != "" && now.Labels[oid] != label {
				names[label] = now.Labels[oid]
			}
		}
		if len(names) == 0 || !d.has(next, now.Name) {
			continue
		}
		if err := d.x.Relabel(ctx, &rebind.Label{Table: d.x.Catalog().TableByID(next.Local), Column: localName(now.Name), Names: names}); err != nil {
			return err
		}
	}
	return nil
}
