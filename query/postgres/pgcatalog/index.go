package pgcatalog

import (
	"cmp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
)

// index is a row of pg_index.
type index struct {
	of       *class
	parts    []catalog.KeyPart
	declared *catalog.Key
	key      *catalog.Key // nil unless the index is unique
}

func (l loader) addIndex(id uint32, name, comment string, ix *index) *class {
	c := ix.of
	oid := hashedOID("index", c.oid, id)
	added := l.addClass(&class{oid: oid, namespace: c.namespace, name: name, kind: "i", owner: c.owner, comment: comment, index: ix})
	c.indexes, c.reusable = append(c.indexes, added), c.reusable && added.oid == oid
	return added
}

func (l loader) loadIndexes(c *class) {
	for _, stored := range c.table.ListedIndexes() {
		k := c.table.Declaration(stored)
		ix := &index{of: c, parts: k.Parts, declared: k, key: when(stored.Unique, k)}
		if !stored.Primary {
			l.addIndex(stored.ID, stored.Name, stored.Comment, ix)
		}
	}
}

var indexMethods = map[string]int{"btree": btreeOID, "hash": 405, "gist": 783, "gin": 2742, "brin": 3580, "spgist": 4000}

func (ix *index) method() string { return cmp.Or(ix.declared.Method, "btree") }

// methodOID returns 0 if ix is nil.
func (ix *index) methodOID() int {
	if ix == nil {
		return 0
	}
	return indexMethods[ix.method()]
}

// allParts includes the columns of INCLUDE.
func (ix *index) allParts() []catalog.KeyPart {
	return slices.Concat(ix.parts, includedParts(ix.of.table, ix.declared))
}

// includedParts returns the columns of INCLUDE, except hidden ones, which pg_attribute lacks.
func includedParts(t *catalog.Table, k *catalog.Key) []catalog.KeyPart {
	return slices.DeleteFunc(columnParts(k.Include), func(p catalog.KeyPart) bool { return t.ColumnOf(p).Hidden })
}

func includeClause(t *catalog.Table, k *catalog.Key) string {
	parts := includedParts(t, k)
	return when(len(parts) > 0, " INCLUDE "+identifierList(partNames(t, parts)))
}

func optionsClause(k *catalog.Key) string {
	options := each(k.Options, func(option string) string {
		name, value, _ := strings.Cut(option, "=")
		return Identifier(name) + "=" + either(Identifier(value) == value, value, sqlquote.String(value))
	})
	return when(len(options) > 0, " WITH ("+strings.Join(options, ", ")+")")
}

func (ix *index) classOID(a Column) uint32 {
	oid, _ := opclass(a.Type)
	name := ix.parts[a.Number-1].Class
	return either(slices.Contains(specialClasses, name), hashedOID("opclass", name), oid)
}

func (ix *index) columns() (all []Column) {
	for i, p := range ix.allParts() {
		t, a := ix.of.table, pgvalue.Column{Name: "expr", Number: int16(i + 1)}
		if p.Column != 0 {
			a.Name, a.Type = t.ColumnOf(p).Name, columnType(t.ColumnOf(p))
		} else {
			a.Type = expressionType(t, t.PartNode(p))
		}
		if call, ok := t.PartNode(p).(expr.Call); ok && p.Column == 0 {
			a.Name = strings.TrimPrefix(call.Name, "pg_")
		}
		all = append(all, Column{Column: a})
	}
	return all
}

func expressionType(t *catalog.Table, n expr.Node) pgvalue.Type {
	program, err := expr.Compile(expr.Extend(n), t.Fields())
	if err != nil {
		return pgvalue.Builtin(pgvalue.Text)
	}
	return pgvalue.Of(program.Type())
}

// partNumbers returns the attnum of each part, which is 0 for an expression.
func partNumbers(t *catalog.Table, parts []catalog.KeyPart) []int16 {
	return each(parts, func(p catalog.KeyPart) int16 { return columnNumber(t.Schema(), p.Column) })
}

func pgIndex(s *snapshot, r *rows) {
	for _, c := range r.indexes() {
		ix, columns := c.index, c.index.columns()[:len(c.index.parts)]
		r.add("indexrelid", c.oid, "indrelid", ix.of.oid, "indnatts", len(ix.allParts()), "indnkeyatts", len(columns), "indimmediate", true,
			"indisvalid", true, "indisready", true, "indislive", true, "indkey", partNumbers(ix.of.table, ix.allParts()),
			"indoption", each(ix.parts, func(p catalog.KeyPart) int { return when(p.Desc, 1) + when(p.NullsFirst, 2) }),
			"indcollation", each(columns, func(a Column) uint32 { return collation(a.Type.Definition()) }),
			"indclass", each(columns, ix.classOID))
		if k := ix.key; k != nil {
			r.set("indisunique", true, "indnullsnotdistinct", k.NullsEqual, "indisprimary", k.IsPrimary(), "indimmediate", !k.Deferrable,
				"indisreplident", ix.of.table.Tuning.ReplicaIdentity == "i" && ix.of.table.Tuning.ReplicaKey == k.ID)
		}
		if ix.declared.Where != nil {
			r.set("indpred", s.nodeTree(func(s *snapshot, pretty bool) string { return s.indexExpression(ix, ix.declared.Where, pretty) }, "predicate", c.oid))
		}
		if computed := slices.DeleteFunc(slices.Clone(ix.parts), func(p catalog.KeyPart) bool { return p.Column != 0 }); len(computed) > 0 {
			r.set("indexprs", s.nodeTree(func(s *snapshot, pretty bool) string {
				return strings.Join(each(computed, func(p catalog.KeyPart) string { return s.indexExpression(ix, p.Expr, pretty) }), ", ")
			}, "expressions", c.oid))
		}
	}
}

func pgIndexes(s *snapshot, r *rows) {
	for _, c := range r.indexes() {
		r.add("schemaname", s.Schema(c.namespace), "tablename", c.index.of.name, "indexname", c.name,
			"indexdef", lazy(func() (any, error) { return s.indexDefinition(c, 0, false), nil }))
	}
}

func indexStatistics(s *snapshot, r *rows) {
	for _, c := range r.indexes() {
		r.add("relid", c.index.of.oid, "indexrelid", c.oid, "schemaname", s.Schema(c.namespace), "relname", c.index.of.name, "indexrelname", c.name)
	}
}

// indexDefinition returns CREATE INDEX, or one part unless column is 0.
func (s *snapshot) indexDefinition(c *class, column int, pretty bool) string {
	ix := c.index
	parts := each(ix.allParts(), func(p catalog.KeyPart) string {
		if p.Column != 0 {
			return Identifier(ix.of.table.ColumnOf(p).Name)
		}
		sql := s.indexExpression(ix, p.Expr, pretty)
		return either(isCall(sql), sql, "("+sql+")")
	})
	if column < 0 || column > len(parts) {
		return ""
	} else if column > 0 {
		return parts[column-1]
	}
	for i, p := range ix.parts {
		p.Class = when(slices.Contains(specialClasses, p.Class), p.Class)
		if schema := s.ExtensionQualifier(when(isTrigramClass(p.Class), "pg_trgm")); schema != "" {
			p.Class = Identifier(schema) + "." + p.Class
		}
		parts[i] += p.Modifiers()
	}
	sql := "CREATE " + when(ix.key != nil, "UNIQUE ") + "INDEX " + Identifier(c.name) + " ON " + either(pretty, s.relationName, s.Qualified)(c.namespace, ix.of.name) +
		" USING " + ix.method() + " (" + strings.Join(parts[:len(ix.parts)], ", ") + ")" + includeClause(ix.of.table, ix.declared) +
		when(ix.key != nil && ix.key.NullsEqual, " NULLS NOT DISTINCT") + optionsClause(ix.declared)
	if ix.declared.Where != nil {
		sql += " WHERE " + s.indexExpression(ix, ix.declared.Where, pretty)
	}
	return sql
}

// indexExpression prints the condition or an expression of an index.
func (s *snapshot) indexExpression(ix *index, encoded []byte, pretty bool) string {
	return s.expression(ix.of, encoded, ix.declared.SourceOf(encoded), pretty)
}

// isCall reports whether an expression is a function call.
func isCall(sql string) bool {
	if dot := parse.TokenAt(sql, parse.TokenAt(sql, 0).End); dot.IsSymbol(".") {
		sql = sql[dot.End:]
	}
	depth, outer := 0, 0
	for t := range parse.Tokens(sql) {
		outer += when(depth == 0, 1)
		depth += when(t.IsSymbol("("), 1) - when(t.IsSymbol(")"), 1)
	}
	first := parse.TokenAt(sql, 0)
	return outer == 2 && first.Name() != "" && strings.HasPrefix(sql[first.End:], "(")
}

// IndexPart returns a column or an expression of an index of t, as PostgreSQL prints it in an error.
func IndexPart(t *catalog.Table, p catalog.KeyPart, restate func(Definition) string) string {
	if p.Column != 0 {
		return Identifier(t.ColumnOf(p).Name)
	}
	n := t.PartNode(p)
	result := []pgvalue.Column{{Type: expressionType(t, n)}}
	d := Definition{Kind: Expression, SQL: expr.SQL(n), Namespace: t.Namespace, Name: t.Name, Columns: result, Pretty: true}
	for _, k := range t.Keys {
		d.Source = cmp.Or(d.Source, k.SourceOf(p.Expr))
	}
	sql := restate(d)
	return either(isCall(sql), sql, "("+sql+")")
}
