package dump

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/parse"
)

// baseTables adds all tables and topics. Schemas that foreign keys connect must share a Raft group.
// Their first tables are therefore created in transactions, which place them with the catalog.
func (s *Script) baseTables() {
	unplaced := s.connectedSchemas()
	delete(unplaced, catalog.DefaultNamespace)
	for _, t := range s.tables() {
		if t.Derived != nil {
			continue
		}
		create := len(s.Statements)
		if s.baseTable(t); unplaced[t.Namespace] && t.Topic == nil {
			s.Statements[create] = "BEGIN;\n" + s.Statements[create] + ";\nCOMMIT"
			delete(unplaced, t.Namespace)
		}
	}
}

// connectedSchemas returns the schemas with a foreign key from or to another schema.
func (s *Script) connectedSchemas() map[string]bool {
	connected := map[string]bool{}
	for _, t := range s.tables() {
		for _, from := range s.Catalog.Referrers(t.ID) {
			if from.Table.Namespace != t.Namespace {
				connected[t.Namespace], connected[from.Table.Namespace] = true, true
			}
		}
	}
	return connected
}

// baseTable adds a table or a topic with its constraints.
func (s *Script) baseTable(t *catalog.Table) {
	if t.Topic != nil {
		s.createTopic(t)
	} else {
		s.createTable(t)
	}
	for _, c := range t.Checks {
		switch {
		case c.Guard != nil, c.Domain != nil: // belongs to a running statement or a domain
		case c.NotNull == "" && c.Unproven:
			s.addf("ALTER TABLE %s ADD %s NOT VALID", nameOf(t), s.check(t, c))
		case t.Topic == nil && s.written(c.Source) == "": // part of CREATE TABLE
		case c.NotNull != "":
			s.addf("ALTER TABLE %s ALTER COLUMN %s SET NOT NULL", nameOf(t), sqlquote.Ident(c.NotNull))
		default:
			s.addf("ALTER TABLE %s ADD %s", nameOf(t), s.check(t, c))
		}
	}
}

func (s *Script) createTable(t *catalog.Table) {
	if t.Abandoned {
		s.warnf("%s was dropped in its source, but the script creates an ordinary table, which policies and views will read", t.QualifiedName())
	}
	var lines []string
	for i, c := range t.Schema().Columns {
		if c.Hidden {
			continue
		}
		line := sqlquote.Ident(c.Name) + " " + parse.ExactType(c.Type) + when(t.IsNotNull(i), " NOT NULL")
		lines = append(lines, line+s.columnSource(t, c))
	}
	key, addsKey := visibleNames(t, t.Schema().Key), t.KeyAdded && s.Catalog.UsesHiddenKey(t) // only then does it get _key
	if key != nil && !addsKey {
		lines = append(lines, when(t.KeyName != "", "CONSTRAINT "+sqlquote.Ident(t.KeyName)+" ")+"PRIMARY KEY ("+sqlquote.Idents(key)+")")
	}
	for _, c := range t.Checks {
		if c.Guard == nil && c.Domain == nil && c.NotNull == "" && !c.Unproven && s.written(c.Source) == "" {
			lines = append(lines, s.check(t, c))
		}
	}
	with := tableOptions(t, s.optionsOf(t))
	s.addf("CREATE TABLE %s (\n  %s\n)%s", nameOf(t), strings.Join(lines, ",\n  "), with)
	if addsKey {
		s.addf("ALTER TABLE %s ADD CONSTRAINT %s PRIMARY KEY (%s)", nameOf(t), sqlquote.Ident(t.PrimaryKeyName()), sqlquote.Idents(key))
	}
}

func (s *Script) createTopic(t *catalog.Table) {
	with := new(options)
	with.number("partitions", int64(t.Topic.Partitions))
	for _, name := range slices.Sorted(maps.Keys(t.Topic.Config)) {
		if name == catalog.RemoteStorage && t.Options.Storage == "" { // it would choose a storage
			continue
		}
		if name != "retention.ms" && name != "retention.bytes" { // the table options have the values in effect
			*with = append(*with, sqlquote.Ident(name)+" = "+sqlquote.String(t.Topic.Config[name]))
		}
	}
	with.table(t.Options)
	s.addf("CREATE TOPIC %s%s", nameOf(t), with)
}

// visibleNames returns the names of the columns at the given positions, except hidden ones.
func visibleNames(t *catalog.Table, places []int) (names []string) {
	for _, i := range places {
		if c := t.Schema().Columns[i]; !c.Hidden {
			names = append(names, c.Name)
		}
	}
	return names
}

// columnDefault returns the default of c, and warns unless a constant parses to the stored value.
func (s *Script) columnDefault(t *catalog.Table, c row.Column) string {
	if c.Default.Func == "now" && c.Default.Source.NamesZone() {
		return "CAST(now() AS TIMESTAMP)" // a plain now() would follow the session's time zone
	}
	if c.Default.Func != "" {
		return expr.SQL(c.Default.Call())
	}
	v, _, err := datum.DecodeValue(c.Default.Literal)
	sql := expr.SQL(expr.Literal{Value: v})
	if err != nil || !isDefaultOf(c, sql) {
		s.warnf("the default of column %q of %s has no exact form in SQL", c.Name, t.QualifiedName())
	}
	return sql
}

func isDefaultOf(c row.Column, sql string) bool {
	n, err := parse.Expr(sql)
	if err != nil {
		return false
	}
	v, err := expr.Input(meter.DefaultBudget(), expr.ForColumn(n, c.Type))
	if err == nil {
		v, err = datum.CastInput(v, c.Type)
	}
	return err == nil && bytes.Equal(datum.AppendValue(nil, v), c.Default.Literal)
}

// check returns the clause of a constraint, and warns unless it parses to the stored condition.
func (s *Script) check(t *catalog.Table, c catalog.Constraint) string {
	n, err := c.Node()
	sql := conditionSQL(n)
	if again, parseErr := parse.Expr(sql); err != nil || parseErr != nil || conditionSQL(again) != sql {
		s.warnf("constraint %q of %s has no exact form in SQL", c.Name, t.QualifiedName())
	}
	if !strings.HasPrefix(sql, "(") { // an operator has its own parentheses
		sql = "(" + sql + ")"
	}
	if c.Source.HasFunctions() {
		sql = "(" + cmp.Or(s.written(c.Source), withFunctions(sql, c.Source)) + ")"
	}
	return "CONSTRAINT " + sqlquote.Ident(c.Name) + " CHECK " + sql
}

// conditionSQL prints n with a canonical grouping of AND and OR, because the parser regroups them.
func conditionSQL(n expr.Node) string {
	return expr.SQL(expr.Rewrite(n, func(n expr.Node) expr.Node {
		if b, ok := n.(expr.Binary); ok && (b.Op == "AND" || b.Op == "OR") {
			return parse.Balanced(b.Op, operands(b.Op, n))
		}
		return n
	}))
}

func operands(op string, n expr.Node) []expr.Node {
	if b, ok := n.(expr.Binary); ok && b.Op == op {
		return append(operands(op, b.L), operands(op, b.R)...)
	}
	return []expr.Node{n}
}

func (s *Script) indexes(t *catalog.Table) {
	s.keys(t, true)
	for _, ix := range t.ListedIndexes() {
		if !ix.Primary {
			s.Index(t, ix)
		}
	}
}

// Index adds an index of t.
func (s *Script) Index(t *catalog.Table, ix *catalog.Index) {
	k := t.Declaration(ix)
	places := make([]int, len(k.Parts))
	for i := range places {
		places[i] = i
	}
	s.addf("CREATE %sINDEX %s ON %s %s", when(ix.Unique, "UNIQUE "), sqlquote.Ident(ix.Name), nameOf(t), indexDefinition(t, k, places, s.spellingOf(k)))
}

// withFunctions adds the source to an expression that depends on users' functions. source may be nil.
func withFunctions(sql string, source *expr.Source) string {
	if source == nil || len(source.Functions) == 0 {
		return sql
	}
	return withSource(sql, source)
}

func withSource(sql string, source *expr.Source) string {
	text, _ := json.Marshal(source) // it has only plain fields
	return parse.SourceFunction + "(" + sql + ", " + sqlquote.String(string(text)) + ")"
}
