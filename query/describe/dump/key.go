package dump

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
)

// KeyKind returns PRIMARY KEY, UNIQUE, UNIQUE INDEX or FOREIGN KEY.
func KeyKind(k *catalog.Key) string {
	switch {
	case k.IsPrimary():
		return "PRIMARY KEY"
	case k.IsIndex:
		return "UNIQUE INDEX"
	case k.IsUnique():
		return "UNIQUE"
	}
	return "FOREIGN KEY"
}

// KeyDefinition returns the clause that defines a key of t, without its name.
func KeyDefinition(c *catalog.Catalog, t *catalog.Table, k *catalog.Key) string {
	if k.IsIndex {
		return KeyKind(k) + " " + indexDefinition(t, k, t.ShownParts(k), asStored)
	}
	sql := KeyKind(k) + when(k.NullsEqual, " NULLS NOT DISTINCT") + " " + partList(t, k, t.ShownParts(k), asStored) + included(t, k)
	if r := k.References; r != nil {
		if to := c.Target(t, k); to.Key != nil {
			sql += " REFERENCES " + nameOf(to.Table) + " (" + sqlquote.Idents(to.Table.PartNames(to.Key, r.Order)) + ")"
		}
		var sets []string
		for _, id := range r.Sets {
			sets = append(sets, t.ColumnOf(catalog.KeyPart{Column: id}).Name)
		}
		sql += when(r.MatchFull, " MATCH FULL") + when(r.OnUpdate != catalog.NoAction, " ON UPDATE "+string(r.OnUpdate)) +
			when(r.OnDelete != catalog.NoAction, " ON DELETE "+string(r.OnDelete)) + when(sets != nil, " ("+sqlquote.Idents(sets)+")")
	}
	return sql + when(k.Deferrable, " DEFERRABLE") + when(k.Deferred, " INITIALLY DEFERRED") + when(k.Unproven, " NOT VALID")
}

func included(t *catalog.Table, k *catalog.Key) string {
	var names []string
	for _, id := range k.Include {
		names = append(names, t.ColumnOf(catalog.KeyPart{Column: id}).Name)
	}
	return when(names != nil, " INCLUDE ("+sqlquote.Idents(names)+")")
}

func indexDefinition(t *catalog.Table, k *catalog.Key, places []int, spell spelling) string {
	sql := when(k.Method != "", "USING "+k.Method+" ") + partList(t, k, places, spell) + included(t, k) + when(k.NullsEqual, " NULLS NOT DISTINCT")
	if k.Where != nil {
		sql += " WHERE " + spell(conditionSQL(t.PartNode(catalog.KeyPart{Expr: k.Where})), k.SourceOf(k.Where))
	}
	return sql
}

func partList(t *catalog.Table, k *catalog.Key, places []int, spell spelling) string {
	if len(places) == 0 { // one row for each user
		places = []int{0}
	}
	list := t.PartNames(k, places)
	for i, place := range places {
		if k.Parts[place].Column != 0 {
			list[i] = sqlquote.Ident(list[i])
		} else {
			list[i] = "(" + spell(list[i], k.SourceOf(k.Parts[place].Expr)) + ")"
		}
		list[i] += k.Parts[place].Modifiers()
	}
	return "(" + strings.Join(list, ", ") + ")"
}

func when(condition bool, sql string) string {
	if condition {
		return sql
	}
	return ""
}

// keys adds the unique keys of t, or its foreign keys.
func (s *Script) keys(t *catalog.Table, unique bool) {
	for _, k := range t.Keys {
		if k.Guard == nil && k.IsUnique() == unique {
			s.Key(t, k)
		}
	}
}

// Key adds an element of t.Keys.
func (s *Script) Key(t *catalog.Table, k *catalog.Key) {
	if place, _ := t.Schema().Column(catalog.KeyColumn); k.Primary && s.Catalog.UsesHiddenKey(t) && !k.Mentions(t.Schema(), place) {
		k = new(*k) // the statement must keep the hidden key for later definitions
		k.Include = append(slices.Clip(k.Include), t.Schema().Columns[place].ID)
	}
	if k.IsIndex {
		s.addf("CREATE UNIQUE INDEX %s ON %s %s", sqlquote.Ident(k.Name), nameOf(t), indexDefinition(t, k, t.ShownParts(k), s.spellingOf(k)))
	} else {
		s.addf("ALTER TABLE %s ADD CONSTRAINT %s %s", nameOf(t), sqlquote.Ident(k.Name), KeyDefinition(s.Catalog, t, k))
	}
}
