package describe

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/describe/dump"
	"kalamlog.dev/kalam/query/duck"
)

// checksText lists the constraints that name a column, NULL if there are none.
func checksText(t *catalog.Table, column string) datum.Value {
	var all []string
	for _, c := range t.Checks {
		if c.NotNull != "" && !c.Unproven || c.Guard != nil || c.Domain != nil || !slices.Contains(c.Columns(t.Schema()), column) {
			continue
		}
		all = append(all, c.Name+": "+Condition(c)+either(c.Unproven, " NOT VALID", ""))
	}
	return nonEmpty(strings.Join(all, "; "))
}

// defaultText prints a column's default as SQL, NULL if it has none.
func defaultText(c row.Column) datum.Value {
	switch {
	case dump.Generated(c) != "":
		return datum.TextOf(dump.Generated(c))
	case c.Default == nil:
		return datum.Value{}
	case c.Default.Func == builtin.ClaimFunction, c.Default.Func == row.Expression:
		return datum.TextOf(expr.SQL(c.Default.Call()))
	case c.Default.Func != "":
		return datum.TextOf(c.Default.Func + "()")
	}
	v, _, err := datum.DecodeValue(c.Default.Literal)
	if err != nil {
		return datum.Value{}
	}
	return datum.TextOf(expr.SQL(expr.Literal{Value: v}))
}

// Condition prints the condition of a constraint as SQL.
func Condition(c catalog.Constraint) string {
	n, err := c.Node()
	if err != nil {
		return c.Name
	}
	return expr.SQL(n)
}

// constraintTables returns the computed tables that list constraints.
func constraintTables() []*duck.Computed {
	const schema, text = "information_schema", datum.Text
	ofTable := func(more ...any) []datum.Field {
		return append(fields("constraint_catalog", text, "constraint_schema", text, "constraint_name", text, "table_catalog", text,
			"table_schema", text, "table_name", text), fields(more...)...)
	}
	return []*duck.Computed{
		{Namespace: "system", Name: "constraints", Rows: systemConstraints, Shows: aboutTable(0, 1), Columns: fields(
			"namespace", text, "table", text, "name", text, "type", text, "definition", text, "validated", datum.Bool)},
		{Namespace: schema, Name: "table_constraints", Rows: tableConstraints, Shows: aboutTable(4, 5), Columns: ofTable(
			"constraint_type", text, "is_deferrable", text, "initially_deferred", text)},
		{Namespace: schema, Name: "key_column_usage", Rows: keyColumns, Shows: aboutTable(4, 5), Columns: ofTable(
			"column_name", text, "ordinal_position", datum.Integer, "position_in_unique_constraint", datum.Integer)},
		{Namespace: schema, Name: "constraint_column_usage", Rows: usedColumns, Shows: aboutTable(4, 5), Columns: ofTable("column_name", text)},
		{Namespace: schema, Name: "referential_constraints", Rows: references, Shows: aboutTable(4, 5), Columns: ofTable(
			"unique_constraint_catalog", text, "unique_constraint_schema", text, "unique_constraint_name", text, "match_option", text,
			"update_rule", text, "delete_rule", text)},
	}
}

// keyConstraints yields the keys of all tables, except unique indexes.
func keyConstraints(c *catalog.Catalog) iter.Seq2[*catalog.Table, *catalog.Key] {
	return func(yield func(*catalog.Table, *catalog.Key) bool) {
		for _, t := range c.Tables() {
			for _, k := range t.DeclaredKeys() {
				if !k.IsIndex && (k.IsUnique() || c.Target(t, k).Key != nil) && !yield(t, k) {
					return
				}
			}
		}
	}
}

func declaredChecks(t *catalog.Table) []catalog.Constraint {
	return slices.DeleteFunc(slices.Clone(t.Checks), func(k catalog.Constraint) bool { return k.Guard != nil || k.Domain != nil || k.NotNull != "" })
}

func constraintRow(t *catalog.Table, name string, more ...string) []datum.Value {
	return append(textsOf(duck.Catalog, t.Namespace, name, duck.Catalog, t.Namespace, t.Name), textsOf(more...)...)
}

func systemConstraints(c *catalog.Catalog) (rows [][]datum.Value) {
	for _, t := range c.Tables() {
		for _, k := range t.DeclaredKeys() {
			rows = append(rows, append(textsOf(t.Namespace, t.Name, k.Name, dump.KeyKind(k), dump.KeyDefinition(c, t, k)), datum.BoolOf(!k.Unproven)))
		}
		for _, k := range declaredChecks(t) {
			definition := "CHECK (" + Condition(k) + either(k.Unproven, ") NOT VALID", ")")
			rows = append(rows, append(textsOf(t.Namespace, t.Name, k.Name, "CHECK", definition), datum.BoolOf(!k.Unproven)))
		}
	}
	return rows
}

func tableConstraints(c *catalog.Catalog) (rows [][]datum.Value) {
	for t, k := range keyConstraints(c) {
		rows = append(rows, constraintRow(t, k.Name, dump.KeyKind(k), yesNo(k.Deferrable), yesNo(k.Deferred)))
	}
	for _, t := range c.Tables() {
		for _, k := range declaredChecks(t) {
			rows = append(rows, constraintRow(t, k.Name, "CHECK", "NO", "NO"))
		}
	}
	return rows
}

func keyColumns(c *catalog.Catalog) (rows [][]datum.Value) {
	for t, k := range keyConstraints(c) {
		for i, place := range t.ShownParts(k) {
			var referenced datum.Value
			if !k.IsUnique() {
				referenced = integer(place + 1 - slices.Min(k.References.Order))
			}
			rows = append(rows, append(constraintRow(t, k.Name, t.ColumnOf(k.Parts[place]).Name), integer(i+1), referenced))
		}
	}
	return rows
}

// usedColumns lists the columns of unique keys, and those that foreign keys reference.
func usedColumns(c *catalog.Catalog) (rows [][]datum.Value) {
	for t, k := range keyConstraints(c) {
		used := catalog.TableKey{Table: t, Key: k}
		if !k.IsUnique() {
			used = c.Target(t, k)
		}
		for _, name := range used.Table.PartNames(used.Key, t.ShownParts(k)) {
			rows = append(rows, textsOf(duck.Catalog, t.Namespace, k.Name, duck.Catalog, used.Table.Namespace, used.Table.Name, name))
		}
	}
	return rows
}

func references(c *catalog.Catalog) (rows [][]datum.Value) {
	for t, k := range keyConstraints(c) {
		if r := k.References; r != nil {
			to := c.Target(t, k)
			rows = append(rows, constraintRow(t, k.Name, duck.Catalog, to.Table.Namespace, to.Key.Name, either(r.MatchFull, "FULL", "NONE"),
				cmp.Or(string(r.OnUpdate), "NO ACTION"), cmp.Or(string(r.OnDelete), "NO ACTION")))
		}
	}
	return rows
}

// uniqueIndexes returns the rows of system.indexes for the unique keys of t.
func uniqueIndexes(t *catalog.Table) (rows [][]datum.Value) {
	for _, k := range t.Keys {
		if k.IsUnique() && t.Index(k.Name) == nil {
			columns, state := strings.Join(t.PartNames(k, t.ShownParts(k)), ", "), either(k.Guard == nil, "ready", "building")
			rows = append(rows, append(textsOf(t.Namespace, t.Name, k.Label(), columns, state), datum.IntOf(datum.TimestampTZ, k.Created)))
		}
	}
	return rows
}

// keyText returns the column "key" of DESCRIBE: the strongest kind of key that uses a column.
func keyText(t *catalog.Table, place int) (text datum.Value) {
	for _, k := range t.DeclaredKeys() {
		switch {
		case !k.HasOnlyColumns() || !k.Uses(t.Schema(), place):
		case k.IsUnique():
			return datum.TextOf(either(k.IsPrimary(), "PRI", "UNI"))
		default:
			text = datum.TextOf("REF")
		}
	}
	return text
}
