package pgsource

import (
	"context"
	"maps"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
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
		l := &rebind.Label{Table: d.x.Catalog().TableByID(next.Local), Column: localName(now.Name), Names: names}
		if action := relabeling(d.x.Catalog(), l); action != "" {
			l.Convert = func() error { return d.run(ctx, next, action) }
		}
		if err := d.x.Relabel(ctx, l); err != nil {
			return err
		}
	}
	return nil
}

// relabeling returns the action that converts a column to its new labels. It returns "" if no queue or stream
// needs that, and for a key or an array.
func relabeling(c *catalog.Catalog, l *rebind.Label) string {
	s := l.Table.Schema()
	place, _ := s.Column(l.Column)
	typ, name := s.Columns[place].Type, sqlquote.Ident(l.Column)
	if s.IsKey(place) || typ.Elem != nil || s.Columns[place].Generated != nil || !slices.ContainsFunc(c.DerivedFrom(l.Table), (*catalog.Table).AppendsResults) {
		return ""
	}
	var cases strings.Builder
	for _, old := range slices.Sorted(maps.Keys(l.Names)) {
		cases.WriteString(" WHEN " + sqlquote.String(old) + " THEN " + sqlquote.String(l.Names[old]))
	}
	return "ALTER COLUMN " + name + " TYPE " + typ.Declared() + " USING (CASE " + name + "::text" + cases.String() + " ELSE " + name + "::text END)::" + typ.Declared()
}
