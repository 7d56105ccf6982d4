package define

import (
	"cmp"
	"fmt"

	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/policy"
)

// Notices returns what IF EXISTS and IF NOT EXISTS skip and the policies that CASCADE drops,
// provided that a statement succeeds with c.
func Notices(c *catalog.Catalog, of call.Statement, st parse.Statement) []string {
	n := notices{Statement: of, catalog: c}
	if of.Translated {
		n.add(st)
	}
	return n.all
}

type notices struct {
	call.Statement
	catalog *catalog.Catalog
	all     []string
}

func (n *notices) missing(skips bool, noun, name string) {
	if skips {
		n.all = append(n.all, fmt.Sprintf("%s %q does not exist, skipping", noun, name))
	}
}

func (n *notices) existing(skips bool, noun, name string) {
	if skips {
		n.all = append(n.all, fmt.Sprintf("%s %q already exists, skipping", noun, name))
	}
}

func (n *notices) cascaded(policies []*rights.Policy) {
	for _, p := range policies {
		n.all = append(n.all, fmt.Sprintf("drop cascades to policy %s on table %s", p.Name, n.catalog.TableByID(p.Table).Name))
	}
}

// has reports whether the caller knows a relation or an index in the schema of a table.
func (n *notices) has(in parse.TableName, name string) bool {
	c, namespace := n.catalog, n.NamespaceOf(in)
	t, _ := c.Index(namespace, name)
	return t != nil && authorize.For(c, n.Caller).Sees(t) || c.HasName(namespace, name) && authorize.For(c, n.Caller).SeesName(namespace, name)
}

func (n *notices) dropped(noun string, name parse.TableName) {
	n.missing(!n.has(name, name.Name), noun, name.Name)
}

func (n *notices) created(in parse.TableName, name string) {
	n.existing(n.has(in, name), "relation", name)
}

func (n *notices) add(st parse.Statement) {
	switch x := st.(type) {
	case parse.CreateSchema:
		n.existing(n.catalog.HasNamespace(x.Name), "schema", x.Name)
	case parse.CreateTable:
		n.created(x.Table, x.Table.Name)
	case parse.CreateTableAs:
		n.add(x.Table)
	case parse.CreateSequence:
		n.created(x.Sequence, x.Sequence.Name)
	case parse.CreateIndex:
		n.created(x.Table, x.Name)
	case parse.DropSchema:
		n.missing(!n.catalog.HasNamespace(x.Name), "schema", x.Name)
		if x.Cascade {
			n.cascaded(policy.Dependents(n.catalog, tablesOfSchema(n.catalog, x.Name)...))
		}
	case parse.DropTable:
		n.dropped(cmp.Or(x.Noun, "table"), x.Table)
		if t := n.catalog.TableNamed(n.NamespaceOf(x.Table), x.Table.Name); t != nil && x.Cascade {
			n.cascaded(policy.Dependents(n.catalog, t.ID))
		}
	case parse.DropView:
		n.dropped("view", x.View)
	case parse.DropIndex:
		n.dropped("index", x.Index)
	case parse.DropType:
		n.missing(authorize.For(n.catalog, n.Caller).ResolveEnum(n.Namespace, x.Type) == nil, "type", x.Type.Name)
	case parse.DropSequence:
		for _, name := range x.Sequences {
			n.dropped("sequence", name)
		}
	case parse.DropSeveral:
		for _, one := range x.Drops {
			n.add(one)
		}
	case parse.AlterTable:
		n.altered(x)
	}
}

func (n *notices) altered(st parse.AlterTable) {
	t, err := n.Known(n.catalog, st.Table)
	if err != nil {
		n.missing(st.IfExists && !n.has(st.Table, st.Table.Name), "relation", st.Table.Name)
		return
	}
	for _, a := range st.Actions {
		switch _, exists := t.Schema().Column(a.Name); {
		case a.Kind == parse.DropColumn && a.Cascade && exists:
			n.cascaded(policy.Reading(n.catalog, t, a.Name))
		case !a.Lenient:
		case a.Kind == parse.AddKey:
			n.created(st.Table, a.Keys[0].Name)
		case a.Kind == parse.AddColumn:
			n.existing(exists, fmt.Sprintf("column %q of relation", a.Name), t.Name)
		case a.Kind == parse.DropColumn:
			n.missing(!exists, fmt.Sprintf("column %q of relation", a.Name), t.Name)
		case a.Kind == parse.DropConstraint:
			_, err := ddl.Alter(t).FindCheck(a.Name)
			n.missing(err != nil && t.KeyNamed(a.Name) == nil && !dropsStoredKey(t, a), fmt.Sprintf("constraint %q of relation", a.Name), t.Name)
		}
	}
}
