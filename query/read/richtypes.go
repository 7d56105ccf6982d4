package read

import (
	"maps"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
)

// nameEnums replaces the names of enums in casts. DuckDB reports those that do not exist.
func (p *planner) nameEnums(name func(*datum.Enum) string) {
	for _, use := range parse.TypeUses(p.Text) {
		e := authorize.For(p.catalog, p.caller).ResolveEnum(p.namespace, use.Name)
		p.plan.unknownType = p.plan.unknownType || e == nil
		if e != nil {
			p.plan.enums = append(p.plan.enums, e)
			p.plan.edits = append(p.plan.edits, edit{at: use.Start, end: use.End, with: name(e)})
		}
	}
}

// richTypes adapts a query that may use JSONB or enums.
func (p *planner) richTypes() {
	p.nameEnums(func(e *datum.Enum) string { return sqlquote.Ident(e.DuckName()) })
	names := p.richNames()
	if len(names.JSONB)+len(names.Enum)+len(names.Interval)+len(names.Char) == 0 && !strings.Contains(strings.ToLower(p.Text), "jsonb") && !strings.Contains(p.Text, "@/") {
		return
	}
	for _, c := range p.Columns {
		if len(c.Names) == 1 {
			names.Bare[strings.ToLower(c.Names[0])] = true
		}
	}
	var edits []edit
	schemas := p.schemaBounds()
	for _, e := range parse.RichEdits(p.Text, names) {
		if !schemas[e.Start] {
			edits = append(edits, edit{at: e.Start, end: e.End, with: e.With})
		}
	}
	p.plan.edits = slices.Concat(edits, p.plan.edits) // an insertion precedes a replacement at its offset
}

// schemaBounds returns the offsets at which the schemas of tables begin and end. parse.RichEdits takes a schema
// that has the name of a JSONB value for that value.
func (p *planner) schemaBounds() map[int]bool {
	bounds := map[int]bool{}
	for _, r := range p.Tables {
		if names, starts, _ := p.tableName(r); len(names) > 1 {
			bounds[starts[0]], bounds[parse.TokenAt(p.Text, starts[0]).End] = true, true
		}
	}
	return bounds
}

func (p *planner) richNames() parse.RichNames {
	n := parse.RichNames{
		JSON: map[string]bool{}, JSONB: map[string]bool{}, Enum: map[string]bool{}, Text: map[string]bool{},
		Interval: map[string]bool{}, Bare: map[string]bool{}, Sources: p.SourceNames(), Char: p.charNames(),
	}
	add := func(c catalog.ViewColumn) {
		switch name := strings.ToLower(c.Name); {
		case c.Enum != "":
			n.Enum[name] = true
		case c.Type == "INTERVAL" && len(n.Interval) > 0: // older views must keep the names of their columns
			n.Interval[name] = true
		case c.Type == "TEXT" || strings.Contains(c.Type, "CHAR"):
			n.Text[name] = true
		case strings.Contains(c.Type, "JSONB"):
			n.JSONB[name] = true
		case strings.Contains(c.Type, "JSON"):
			n.JSON[name] = true
		}
	}
	for _, t := range p.plan.Tables {
		for _, c := range t.Schema().Columns {
			if add(catalog.ViewColumn{Name: c.Name, Type: c.Type.String()}); c.Type.Enum != nil {
				n.Enum[strings.ToLower(c.Name)] = true
			} else if c.Type.Kind == datum.Interval {
				n.Interval[strings.ToLower(c.Name)] = true
			}
		}
	}
	for _, v := range p.plan.Views {
		for _, c := range v.Columns {
			add(c)
		}
	}
	return n
}

// charNames returns the names of the query's char(n) columns, except those that another column also has.
func (p *planner) charNames() map[string]bool {
	names := map[string]bool{}
	for _, t := range p.plan.Tables {
		for _, c := range t.Schema().Columns {
			name := strings.ToLower(c.Name)
			earlier, known := names[name]
			names[name] = c.Trimmed && (earlier || !known)
		}
	}
	maps.DeleteFunc(names, func(_ string, trimmed bool) bool { return !trimmed })
	return names
}
